{{- /*
These policies close every port that is not needed. They leave two things open that differ
between clusters: the addresses from which nodes reach volumes (hostsFrom narrows them), and
egress to the API server. Probes need no rule, because a node always reaches its own pods.
*/}}
{{- if (.Values.networkPolicy).enabled }}
---
# All pods but cask-attach. It uses the host network, where the effect of a policy is undefined.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: cask
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: NotIn
        values: [cask-attach]
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 8080 # metrics of the operator
          protocol: TCP
        - port: 9500 # metrics of volumes and pools
          protocol: TCP
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
---
# Hosts connect to targets.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-targets
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-targets") | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: cask.storage/role
        operator: In
        values: [target]
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 4420 # NVMe/TCP
          protocol: TCP
        - port: 3260 # iSCSI
          protocol: TCP
      {{- with .Values.networkPolicy.hostsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
---
# Nodes connect to shares. Plain NFS and SMB are opt-in, and check their clients themselves.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-shares
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-shares") | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: cask.storage/role
        operator: In
        values: [share]
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 4503
          protocol: TCP
      {{- with .Values.networkPolicy.hostsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - port: 2049 # NFS
          protocol: TCP
        - port: 445 # SMB
          protocol: TCP
{{- $cilium := toString .Values.networkPolicy.cilium }}
{{- $detected := and (ne $cilium "false") (.Capabilities.APIVersions.Has "cilium.io/v2/CiliumNetworkPolicy") }}
{{- if and .Values.networkPolicy.hostsFrom (or (eq $cilium "true") $detected) }}
---
# Cilium does not match nodes by an ipBlock.
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: cask-targets
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-targets") | nindent 4 }}
spec:
  endpointSelector:
    matchLabels:
      cask.storage/role: target
  ingress:
    - fromEntities: [host, remote-node]
      toPorts:
        - ports:
            - port: "4420" # NVMe/TCP
              protocol: TCP
            - port: "3260" # iSCSI
              protocol: TCP
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: cask-shares
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-shares") | nindent 4 }}
spec:
  endpointSelector:
    matchLabels:
      cask.storage/role: share
  ingress:
    - fromEntities: [host, remote-node]
      toPorts:
        - ports:
            - port: "4503"
              protocol: TCP
{{- end }}
---
# Targets, movers and the CSI controller read snapshots from targets, and backups from movers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-snapshots
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-snapshots") | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: cask.storage/role
        operator: In
        values: [target, mover]
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 4501
          protocol: TCP
      from:
        - podSelector:
            matchExpressions:
              - key: cask.storage/role
                operator: In
                values: [target, mover]
        - podSelector:
            matchLabels:
              {{- include "cask.selectorLabels" "cask-csi-controller" | nindent 14 }}
---
# The operator reads the status of movers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-movers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-movers") | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: cask.storage/role
        operator: In
        values: [mover]
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 9500
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              {{- include "cask.selectorLabels" "cask-operator" | nindent 14 }}
---
# The mover of a Replication takes orders from the operator, and serves points to standby volumes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-replication
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-replication") | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: cask.storage/role
        operator: In
        values: [mover]
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 4502
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              {{- include "cask.selectorLabels" "cask-operator" | nindent 14 }}
    - ports: {{- /* Not every network plugin supports endPort. */}}
        {{- range untilStep 4510 4542 1 }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      from:
        - podSelector:
            matchExpressions:
              - key: cask.storage/role
                operator: In
                values: [target]
---
# Replicas accept targets and replicas, and connect only to replicas.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cask-replicas
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-replicas") | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: cask.storage/role
        operator: In
        values: [replica]
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: 4500
          protocol: TCP
      from:
        - podSelector:
            matchExpressions:
              - key: cask.storage/role
                operator: In
                values: [target, replica]
  egress:
    - ports:
        - port: 4500
          protocol: TCP
      to:
        - podSelector:
            matchExpressions:
              - key: cask.storage/role
                operator: In
                values: [replica]
{{- end }}
