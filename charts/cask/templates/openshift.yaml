{{- /*
OpenShift admits a pod only if its service account may use SecurityContextConstraints that allow
it. The default ones allow neither a fixed user ID nor a hostPath. Other clusters ignore these roles.
Replicas are not privileged, but have a hostPath. Drain guards use their account.
Shares are not privileged either, but are root with capabilities that only these constraints allow.
*/}}
{{- $accounts := dict
  "nonroot-v2" (list "cask-operator" "cask-csi-controller" "cask-target" "cask-mover" "snapshot-controller")
  "privileged" (list "cask-csi-node" "cask-attach" "cask-ioc" "cask-replica" "cask-share") }}
{{- range $constraints, $users := $accounts }}
{{- $name := printf "cask-scc-%s" $constraints }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list $ $name) | nindent 4 }}
rules:
  - apiGroups: [security.openshift.io]
    resources: [securitycontextconstraints]
    resourceNames: [{{ $constraints }}]
    verbs: [use]
---
{{ include "cask.binding" (concat (list $ $name $.Release.Namespace) $users) }}
{{- end }}
