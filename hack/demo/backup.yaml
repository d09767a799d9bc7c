# The demo's store. demo.sh creates its Secrets, and fills in the values that are in capitals.
apiVersion: cask.storage/v1alpha1
kind: BackupStore
metadata:
  name: demo
spec:
  endpoint: ENDPOINT
  bucket: BUCKET
  prefix: PREFIX
  secret: demo-credentials
  recipients: [RECIPIENT]
  identitySecret: demo-key
  namespaces: [cask-example]
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: demo
driver: csi.cask.storage
deletionPolicy: Delete
parameters:
  store: demo
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: backup
  namespace: cask-example
spec:
  volumeSnapshotClassName: demo
  source: {persistentVolumeClaimName: postgres}
