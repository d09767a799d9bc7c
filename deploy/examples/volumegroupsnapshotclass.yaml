# For VolumeGroupSnapshots of Cask's volumes. It has the parameters of a VolumeSnapshotClass.
apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshotClass
metadata:
  name: cask
driver: csi.cask.storage
deletionPolicy: Delete
