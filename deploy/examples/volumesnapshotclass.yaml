# For VolumeSnapshots of Cask's volumes. With the parameter freeze: "false", mounted file
# systems are not frozen.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: cask
driver: csi.cask.storage
deletionPolicy: Delete
