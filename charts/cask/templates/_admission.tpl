{{/* A policy's beginning, up to its spec. Argument: (list $ NAME). */}}
{{- define "cask.policy" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ last . }}
  labels:
    {{- include "cask.labels" (list (first .) "cask-confine") | nindent 4 }}
spec:
  policyName: {{ last . }}
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ last . }}
  labels:
    {{- include "cask.labels" (list (first .) "cask-confine") | nindent 4 }}
{{- end }}

{{/* CEL: the request is from one of these service accounts. Argument: (list $ ACCOUNT…). */}}
{{- define "cask.cel.from" -}}
request.userInfo.username in [
{{- range $i, $account := rest . }}{{ if $i }}, {{ end }}'system:serviceaccount:{{ (first $).Release.Namespace }}:{{ $account }}'{{ end -}}
]
{{- end }}

{{/* CEL: a claim of the request's token, or ''. Argument: pod-name or node-name. */}}
{{- define "cask.cel.claim" -}}
request.userInfo.?extra[?'authentication.kubernetes.io/{{ . }}'].orValue([''])[0]
{{- end }}

{{/* Variables of the policies that compare two versions of an object. The templates below need `empty`. */}}
{{- define "cask.policyVariables" -}}
- name: resource
  expression: request.resource.resource
- name: status
  expression: dyn(object).?status.orValue({})
- name: oldStatus
  expression: dyn(oldObject).?status.orValue({})
- name: empty
  expression: "[dyn(''), dyn(0), dyn(false), dyn([]), dyn({})]"
{{- end }}

{{/*
CEL: two objects agree in the listed fields. An empty value equals a missing one, because
Go clients omit it when they write an object back. Argument: (list NEW OLD FIELDS).
*/}}
{{- define "cask.cel.keeps" -}}
{{- $new := printf "%s[?f].orValue(dyn(''))" (index . 0) -}}
{{- $old := printf "%s[?f].orValue(dyn(''))" (index . 1) -}}
{{ last . }}.all(f, {{ $new }} == {{ $old }} || [{{ $new }}, {{ $old }}].all(value, value in variables.empty))
{{- end }}

{{/* CEL: the same, but NEW may lack a field: an older release drops what it does not know. */}}
{{- define "cask.cel.keepsOrDrops" -}}
{{ include "cask.cel.keeps" (list (index . 0) (index . 1) (printf "%s.filter(f, f in %s)" (last .) (index . 0))) }}
{{- end }}

{{/* CEL: two objects agree in all fields but the listed ones. Argument: (list NEW OLD FIELDS). */}}
{{- define "cask.cel.changesOnly" -}}
{{- $others := printf "(%s.map(f, f) + %s.map(f, f)).filter(f, !(f in %s))" (index . 0) (index . 1) (last .) -}}
{{ include "cask.cel.keeps" (list (index . 0) (index . 1) $others) }}
{{- end }}

{{/* CEL: the object has the labels and the name of a share's PersistentVolume or claim. Argument: the object. */}}
{{- define "cask.cel.ofShare" -}}
{{ . }}.metadata.?labels[?'cask.storage/role'].orValue('') == 'share' && request.name == string({{ . }}.metadata.labels[?'cask.storage/volume'].orValue('')) + '-share'
{{- end }}
