{{/*
Any value that is newer than v0.1.0 can be missing, because `helm upgrade --reuse-values`
ignores the defaults of the new chart. So templates read nested values as (.Values.a).b and
repeat the default. A test compares these defaults with values.yaml.
*/}}

{{/* Labels that select a component. Kubernetes cannot change selectors. Argument: COMPONENT. */}}
{{- define "cask.selectorLabels" -}}
app.kubernetes.io/name: cask
app.kubernetes.io/component: {{ . }}
{{- end }}

{{/* Labels of an object. Argument: (list $ COMPONENT). */}}
{{- define "cask.labels" -}}
{{ include "cask.selectorLabels" (last .) }}
{{- with (first .).Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Labels and annotations of a pod. podLabels override commonLabels. Argument: (list $ COMPONENT). */}}
{{- define "cask.podMetadata" -}}
{{- $values := (first .).Values -}}
labels:
  {{- include "cask.selectorLabels" (last .) | nindent 2 }}
  {{- with mergeOverwrite (dict) ($values.commonLabels | default dict) ($values.podLabels | default dict) }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The tag of Cask's images. */}}
{{- define "cask.tag" -}}
{{ .Values.imageTag | default .Chart.AppVersion }}
{{- end }}

{{/* An image reference, moved to global.imageRegistry if that is set. Argument: (list $ REFERENCE). */}}
{{- define "cask.withRegistry" -}}
{{- $reference := last . -}}
{{- with ((first .).Values.global).imageRegistry -}}
{{ trimSuffix "/" . }}/{{ regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $reference "" }}
{{- else -}}
{{ $reference }}
{{- end -}}
{{- end }}

{{/* The image of one of Cask's programs. Argument: (list $ NAME). */}}
{{- define "cask.image" -}}
{{- $root := first . -}}
{{- $default := printf "%s%s:%s" $root.Values.imagePrefix (last .) (include "cask.tag" $root) -}}
{{- include "cask.withRegistry" (list $root (get ($root.Values.images | default dict) (last .) | default $default)) -}}
{{- end }}

{{/* The image and imagePullPolicy of a container. Argument: (list $ REFERENCE). */}}
{{- define "cask.containerImage" -}}
image: {{ last . | quote }}
{{- with (first .).Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{/* The same for one of Cask's programs. Argument: (list $ NAME). */}}
{{- define "cask.programImage" -}}
{{ include "cask.containerImage" (list (first .) (include "cask.image" .)) }}
{{- end }}

{{/* The same for a Kubernetes sidecar. Argument: (list $ REFERENCE). */}}
{{- define "cask.sidecarImage" -}}
{{ include "cask.containerImage" (list (first .) (include "cask.withRegistry" .)) }}
{{- end }}

{{/* Requests and limits of a container. Argument: (list $ KEY), with a key of .Values.resources. */}}
{{- define "cask.resources" -}}
{{- $defaults := include "cask.defaultResources" . | fromYaml -}}
{{- get ((first .).Values.resources | default dict) (last .) | default (get $defaults (last .)) | toYaml -}}
{{- end }}

{{- define "cask.defaultResources" -}}
operator: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}
csiController: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 256Mi}}
csiSidecars: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}
csiNode: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 256Mi}}
attach: {requests: {cpu: 50m, memory: 64Mi}}
{{- end }}

{{/* logLevel in lower case. It is empty for the default, so that pods get no flag and do not restart. */}}
{{- define "cask.logLevel" -}}
{{- $level := .Values.logLevel | default "" | trim | lower -}}
{{- if not (has $level (list "" "debug" "info" "warn" "error")) -}}
{{- fail (printf "logLevel: %q is not a log level. Use debug, info, warn or error" .Values.logLevel) -}}
{{- end -}}
{{- if ne $level "info" }}{{ $level }}{{ end -}}
{{- end }}

{{- define "cask.kubeletDir" -}}
{{ .Values.kubeletDir | default "/var/lib/kubelet" }}
{{- end }}

{{- define "cask.nodePriorityClass" -}}
{{ (.Values.priorityClasses).node | default "system-node-critical" }}
{{- end }}

{{/* Pod settings of the operator, the CSI controller and the snapshot controller. */}}
{{- define "cask.controllerPodSpec" -}}
priorityClassName: {{ (.Values.priorityClasses).control | default "cask-control" | quote }}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
nodeSelector:
  {{- merge (dict) (.Values.nodeSelector | default dict) (dict "kubernetes.io/os" "linux") | toYaml | nindent 2 }}
tolerations:
  {{- /* These pods handle node failures, so they leave a failed node at once. */}}
  - key: node.kubernetes.io/not-ready
    operator: Exists
    effect: NoExecute
    tolerationSeconds: 0
  - key: node.kubernetes.io/unreachable
    operator: Exists
    effect: NoExecute
    tolerationSeconds: 0
  {{- with .Values.tolerations }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* Pod settings of the DaemonSets. They run on every node where a pod can use a volume. */}}
{{- define "cask.nodePodSpec" -}}
priorityClassName: {{ include "cask.nodePriorityClass" . | quote }}
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- /* A pod that can never start would stop the updates of its DaemonSet. */}}
nodeSelector:
  kubernetes.io/os: linux
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - key: eks.amazonaws.com/compute-type
              operator: NotIn
              values: [fargate]
tolerations:
  - operator: Exists
{{- end }}

{{/* The security context of an unprivileged container. */}}
{{- define "cask.restrictedContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{/* An HTTP probe of the port named health. Argument: PATH. */}}
{{- define "cask.probe" -}}
httpGet:
  path: {{ . }}
  port: health
periodSeconds: 10
timeoutSeconds: 5
failureThreshold: 6
{{- end }}

{{/* Settings that all sidecars of the CSI controller share. */}}
{{- define "cask.sidecarSettings" -}}
resources:
  {{- include "cask.resources" (list . "csiSidecars") | nindent 2 }}
securityContext:
  {{- include "cask.restrictedContext" . | nindent 2 }}
{{- end }}

{{/* Binds a role to service accounts, by default the one of the same name. Argument: (list $ NAME NAMESPACE ACCOUNT…); a ClusterRole has the namespace "". */}}
{{- define "cask.binding" -}}
{{- $root := first . -}}
{{- $name := index . 1 -}}
{{- $namespace := index . 2 -}}
{{- $kind := empty $namespace | ternary "ClusterRole" "Role" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- include "cask.labels" (list $root $name) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name }}
subjects:
  {{- range slice . 3 | default (list $name) }}
  - kind: ServiceAccount
    name: {{ . }}
    namespace: {{ $root.Release.Namespace | quote }}
  {{- end }}
{{- end }}

{{/* CRDs with commonLabels. With KEEP, `helm uninstall` leaves them. Argument: (list $ YAML KEEP). */}}
{{- define "cask.crds" -}}
{{- $root := first . }}
{{- $keep := last . }}
{{- range index . 1 | splitList "\n---\n" }}
{{- with fromYaml . }}
{{- if $keep }}
{{- $_ := set .metadata "annotations" (merge (dict "helm.sh/resource-policy" "keep") (.metadata.annotations | default dict)) }}
{{- end }}
{{- if $root.Values.commonLabels }}
{{- $_ := set .metadata "labels" (merge (dict) (.metadata.labels | default dict) $root.Values.commonLabels) }}
{{- end }}
---
{{ omit . "status" | toYaml }}
{{- end }}
{{- end }}
{{- end }}
