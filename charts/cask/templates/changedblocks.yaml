{{- if (.Values.changedBlocks).image }}
---
apiVersion: v1
kind: Service
metadata:
  name: cask-changed-blocks
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson .Values.commonLabels }}
spec:
  selector: {app.kubernetes.io/name: cask, app.kubernetes.io/component: cask-csi-controller}
  ports: [{name: grpc, port: 50051}]
---
# The sidecar checks the token and the rights of each caller.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cask-changed-blocks
  labels: {{ toJson .Values.commonLabels }}
rules:
- {apiGroups: [cbt.storage.k8s.io], resources: [snapshotmetadataservices], verbs: [get, list]}
- {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
- {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cask-changed-blocks
  labels: {{ toJson .Values.commonLabels }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cask-changed-blocks}
subjects: [{kind: ServiceAccount, name: cask-csi-controller, namespace: {{ .Release.Namespace | quote }}}]
{{- if (.Values.networkPolicy).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-changed-blocks
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson .Values.commonLabels }}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: cask, app.kubernetes.io/component: cask-csi-controller}}
  ingress: [{ports: [{port: 50051}]}]
{{- end }}
{{- end }}
