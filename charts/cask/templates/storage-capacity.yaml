{{- if (.Values.storageCapacity).enabled }}
# csi-provisioner publishes CSIStorageCapacity objects. It reads its pod and ReplicaSet to find their owner.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cask-storage-capacity
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-storage-capacity") | nindent 4 }}
rules:
  - apiGroups: [storage.k8s.io]
    resources: [csistoragecapacities]
    verbs: [list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
  - apiGroups: [apps]
    resources: [replicasets]
    verbs: [get]
---
{{ include "cask.binding" (list . "cask-storage-capacity" .Release.Namespace "cask-csi-controller") }}
{{- end }}
