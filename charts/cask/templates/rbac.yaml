{{- /* admission.yaml confines these rights further. */}}
{{- /* cask-replica, cask-attach and cask-mover have no role: they never call the API server. */}}
{{- range list "cask-operator" "cask-target" "cask-replica" "cask-ioc" "cask-csi-controller" "cask-csi-node" "cask-attach" "cask-mover" "cask-share" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list $ .) | nindent 4 }}
{{- end }}

{{- /*
The roles of the operator and the target come from +kubebuilder:rbac markers in the Go code.
In these markers, cask-system stands for the namespace of the release.
*/}}
{{- range include "cask.files.roles" . | splitList "\n---\n" }}
{{- with fromYaml . }}
{{- $namespace := .metadata.namespace | default "" }}
{{- if eq $namespace "cask-system" }}{{ $namespace = $.Release.Namespace }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}
metadata:
  name: {{ .metadata.name }}
  {{- with $namespace }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- include "cask.labels" (list $ .metadata.name) | nindent 4 }}
rules:
  {{- toYaml .rules | nindent 2 }}
---
{{ include "cask.binding" (list $ .metadata.name $namespace) }}
{{- end }}
{{- end }}
---
# The IO container reports its node's part of a StoragePool, and the extents that it has released.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cask-ioc
  labels:
    {{- include "cask.labels" (list . "cask-ioc") | nindent 4 }}
rules:
  - apiGroups: [cask.storage]
    resources: [volumes, storagepools]
    verbs: [get, list, watch]
  - apiGroups: [cask.storage]
    resources: [volumes/status, storagepools/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
{{ include "cask.binding" (list . "cask-ioc" "") }}
---
# A share follows the clients of its Volume, and confirms which of them it admits.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cask-share
  labels:
    {{- include "cask.labels" (list . "cask-share") | nindent 4 }}
rules:
  - apiGroups: [cask.storage]
    resources: [volumes]
    verbs: [get, list, watch]
  - apiGroups: [cask.storage]
    resources: [volumes/status]
    verbs: [update, patch]
---
{{ include "cask.binding" (list . "cask-share" "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cask-csi-controller
  labels:
    {{- include "cask.labels" (list . "cask-csi-controller") | nindent 4 }}
rules:
  # The driver.
  - apiGroups: [cask.storage]
    resources: [volumes]
    verbs: [get, list, create, update, delete]
  - apiGroups: [cask.storage]
    resources: [snapshots, backups]
    verbs: [get, list, create, delete]
  - apiGroups: [cask.storage]
    resources: [backupstores]
    verbs: [get]
  - apiGroups: [cask.storage]
    resources: [storagepools, replications]
    verbs: [list]
  # csi-provisioner, csi-attacher and csi-resizer.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [update, patch]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch, create, update, patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, volumeattributesclasses]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [get, list, watch, patch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments/status]
    verbs: [patch]
  # csi-provisioner puts a finalizer on a snapshot while it is restored.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots]
    verbs: [get, list, watch, update]
  # csi-snapshotter.
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotclasses]
    verbs: [get, list, watch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents/status]
    verbs: [update, patch]
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotclasses, volumegroupsnapshotcontents]
    verbs: [get, list, watch]
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotcontents, volumegroupsnapshotcontents/status]
    verbs: [update, patch]
---
{{ include "cask.binding" (list . "cask-csi-controller" "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cask-csi-node
  labels:
    {{- include "cask.labels" (list . "cask-csi-node") | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # The node plugin checks which node has a Volume before it discards writes that failed.
  - apiGroups: [cask.storage]
    resources: [volumes]
    verbs: [get]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  # It freezes file systems for Snapshots.
  - apiGroups: [cask.storage]
    resources: [snapshots]
    verbs: [watch]
  - apiGroups: [cask.storage]
    resources: [snapshots/status]
    verbs: [update, patch]
---
{{ include "cask.binding" (list . "cask-csi-node" "") }}
---
# The CSI controller sends a volume's keys to the node that attaches it, sealed with a key that it creates.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cask-csi-controller
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-csi-controller") | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create]
---
{{ include "cask.binding" (list . "cask-csi-controller" .Release.Namespace) }}
---
# The node plugin reads that key, and no other Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cask-csi-node
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-csi-node") | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [cask-node-key]
    verbs: [get]
---
{{ include "cask.binding" (list . "cask-csi-node" .Release.Namespace) }}
