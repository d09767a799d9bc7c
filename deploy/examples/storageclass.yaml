# Volumes of three replicas; a write is acknowledged when two of them have it,
# and a flush when two of them have it on disk. Only the node that has a volume
# is let in, and it proves that it is that node by the keys of the volume: the
# operator puts them into the Secret that the four parameters with "secret" name.
#
# With keepDeleted, kubectl cask undelete brings a deleted claim back for a day.
# Kubernetes cannot add it to a class that exists: delete that class first.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: cask
provisioner: csi.cask.storage
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: true
parameters:
  replicas: "3"
  consistency: quorum
  durability: flush
  # keepDeleted: 24h
  authentication: nodes
  csi.storage.k8s.io/node-stage-secret-name: ${pv.name}-auth
  csi.storage.k8s.io/node-stage-secret-namespace: cask-system
  csi.storage.k8s.io/node-publish-secret-name: ${pv.name}-auth
  csi.storage.k8s.io/node-publish-secret-namespace: cask-system
  csi.storage.k8s.io/fstype: ext4
