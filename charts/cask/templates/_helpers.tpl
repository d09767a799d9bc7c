{{- /*
Parts that several templates use. Any value can be missing: with --reuse-values, Helm has
only the values of the release before.
*/}}

{{- /* The tag of the images. */}}
{{- define "cask.tag" -}}
{{ .Values.imageTag | default .Chart.AppVersion }}
{{- end }}

{{- /* An image reference with global.imageRegistry, if that is set: (list $ REFERENCE). */}}
{{- define "cask.registry" -}}
{{- $reference := index . 1 -}}
{{- with ((index . 0).Values.global).imageRegistry -}}
{{ trimSuffix "/" . }}/{{ regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $reference "" }}
{{- else -}}
{{ $reference }}
{{- end -}}
{{- end }}

{{- /* The image of a program: (list $ NAME). */}}
{{- define "cask.image" -}}
{{- $root := index . 0 -}}
{{- $name := index . 1 -}}
{{- $usual := printf "%s%s:%s" $root.Values.imagePrefix $name (include "cask.tag" $root) -}}
{{- include "cask.registry" (list $root (get ($root.Values.images | default dict) $name | default $usual)) -}}
{{- end }}

{{- /* Optional flags of the operator. Without them the pods of volumes do not change. */}}
{{- define "cask.operatorFlags" }}
{{- range $name := list "target" "replica" "ioc" }}
{{- if get ($.Values.images | default dict) $name }}
        - --{{ $name }}-image={{ include "cask.image" (list $ $name) }}
{{- end }}
{{- end }}
{{- with .Values.imagePullPolicy }}
        - --image-pull-policy={{ . }}
{{- end }}
{{- with .Values.imagePullSecrets }}
        - --image-pull-secrets={{ range $i, $secret := . }}{{ if $i }},{{ end }}{{ $secret.name }}{{ end }}
{{- end }}
{{- with .Values.volumeUpdates }}
{{- if ne (int .atOnce) 10 }}
        - --volume-updates-at-once={{ int .atOnce }}
{{- end }}
{{- end }}
{{- with (.Values.storagePool).directory }}
        - --storage-pool-directory={{ . }}
{{- end }}
{{- range $name := list "target" "replica" "ioc" }}
{{- $of := get ($.Values.resources | default dict) $name | default dict }}
{{- with ($of.requests).cpu }}
        - --{{ $name }}-cpu={{ . }}
{{- end }}
{{- with ($of.requests).memory }}
        - --{{ $name }}-memory={{ . }}
{{- end }}
{{- with ($of.limits).memory }}
        - --{{ $name }}-memory-limit={{ . }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Additional labels of an object. */}}
{{- define "cask.commonLabels" }}
{{- range $key, $value := .Values.commonLabels }}
    {{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}

{{- /* Additional labels of a pod. podLabels override commonLabels. */}}
{{- define "cask.podLabels" }}
{{- $own := .Values.podLabels | default dict }}
{{- range $key, $value := .Values.commonLabels }}
{{- if not (hasKey $own $key) }}
        {{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- range $key, $value := $own }}
        {{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}

{{- /* The sidecar for changed blocks, in the pod of the CSI controller. */}}
{{- define "cask.changedBlocksContainer" }}
{{- with (.Values.changedBlocks).image }}
      - name: csi-snapshot-metadata
        image: {{ include "cask.registry" (list $ .) | quote }}
        {{- with $.Values.imagePullPolicy }}
        imagePullPolicy: {{ . }}
        {{- end }}
        args: [--csi-address=/csi/csi.sock, --port=50051, --tls-cert=/tls/tls.crt, --tls-key=/tls/tls.key]
        resources: {{ toJson ($.Values.resources).csiSidecars }}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: socket, mountPath: /csi}, {name: tls, mountPath: /tls, readOnly: true}]
{{- end }}
{{- end }}

{{- /* Optional, so that a missing Secret does not stop the other containers. */}}
{{- define "cask.changedBlocksVolume" }}
{{- if (.Values.changedBlocks).image }}
      - name: tls
        secret: {secretName: {{ .Values.changedBlocks.tlsSecret | default "cask-changed-blocks" | quote }}, optional: true}
{{- end }}
{{- end }}
