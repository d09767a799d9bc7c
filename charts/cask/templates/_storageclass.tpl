{{/* Settings of the StorageClass that the value storageClass names. They equal deploy/examples/storageclass.yaml, with keepDeleted. */}}
{{- define "cask.storageClassSettings" -}}
provisioner: csi.cask.storage
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: true
parameters:
  replicas: "3"
  consistency: quorum
  durability: flush
  keepDeleted: 24h
  authentication: nodes
  csi.storage.k8s.io/fstype: ext4
  csi.storage.k8s.io/node-stage-secret-name: ${pv.name}-auth
  csi.storage.k8s.io/node-stage-secret-namespace: {{ .Release.Namespace | quote }}
  csi.storage.k8s.io/node-publish-secret-name: ${pv.name}-auth
  csi.storage.k8s.io/node-publish-secret-namespace: {{ .Release.Namespace | quote }}
{{- end }}
