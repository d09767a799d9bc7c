# A bucket for backups, the class that uses it, and a schedule. docs/backups.md says how to
# create the two Secrets. Replace endpoint, bucket and recipient.
apiVersion: cask.storage/v1alpha1
kind: BackupStore
metadata:
  name: offsite
spec:
  endpoint: s3.example.com
  bucket: backups
  prefix: cluster-1
  secret: offsite-credentials
  recipients:
    - age1replace-this-with-the-output-of-kubectl-cask-keygen
  identitySecret: offsite-key
  namespaces: ["*"]
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: offsite
driver: csi.cask.storage
deletionPolicy: Delete
parameters:
  store: offsite
---
apiVersion: cask.storage/v1alpha1
kind: ProtectionPolicy
metadata:
  name: offsite
  namespace: default
spec:
  selector: {}
  schedule: "0 2 * * *"
  className: offsite
  keep: {daily: 7, weekly: 4}
