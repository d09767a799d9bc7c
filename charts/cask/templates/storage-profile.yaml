{{- /*
KubeVirt's CDI knows no access modes of this driver. It creates an empty StorageProfile for each
StorageClass, which Helm cannot take over. So one that exists and is not the release's is left alone.
*/}}
{{- $wanted := toString (.Values.kubevirt).storageProfiles }}
{{- $detected := .Capabilities.APIVersions.Has "cdi.kubevirt.io/v1beta1/StorageProfile" }}
{{- if or (eq $wanted "true") (and $detected (ne $wanted "false")) }}
{{- $names := list }}
{{- range .Values.storageClasses }}{{ $names = append $names .name }}{{ end }}
{{- range $name := $names | default (list .Values.storageClass) | compact }}
{{- $existing := dict }}
{{- if $detected }}{{ $existing = lookup "cdi.kubevirt.io/v1beta1" "StorageProfile" "" $name }}{{ end }}
{{- $owner := ($existing.metadata).annotations | default dict }}
{{- if or (not $existing) (eq (get $owner "meta.helm.sh/release-name") $.Release.Name) }}
---
apiVersion: cdi.kubevirt.io/v1beta1
kind: StorageProfile
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "cask.labels" (list $ "cask") | nindent 4 }}
spec:
  cloneStrategy: csi-clone
  claimPropertySets:
    - {accessModes: [ReadWriteMany], volumeMode: Block}
    - {accessModes: [ReadWriteMany], volumeMode: Filesystem}
{{- end }}
{{- end }}
{{- end }}
