# Replicates the claims of the example database through the store of backupstore.yaml. Apply it in
# both clusters, with role: standby in the second one. See docs/replication.md.
apiVersion: cask.storage/v1alpha1
kind: Replication
metadata:
  name: postgres
  namespace: cask-example
spec:
  selector: {}
  store: offsite
  role: primary
  interval: 1m
