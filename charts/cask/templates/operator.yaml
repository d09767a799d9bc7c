apiVersion: apps/v1
kind: Deployment
metadata:
  name: cask-operator
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-operator") | nindent 4 }}
spec:
  replicas: {{ .Values.operatorReplicas }}
  selector:
    matchLabels:
      {{- include "cask.selectorLabels" "cask-operator" | nindent 6 }}
  template:
    metadata:
      {{- include "cask.podMetadata" (list . "cask-operator") | nindent 6 }}
    spec:
      serviceAccountName: cask-operator
      {{- include "cask.controllerPodSpec" . | nindent 6 }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        # The standby operator must survive the failure of the leader's node.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "cask.selectorLabels" "cask-operator" | nindent 20 }}
        {{- end }}
      containers:
        - name: operator
          {{- include "cask.programImage" (list . "operator") | nindent 10 }}
          args:
            - --namespace={{ .Release.Namespace }}
            - --image-prefix={{ include "cask.withRegistry" (list . .Values.imagePrefix) }}
            - --image-tag={{ include "cask.tag" . }}
            - --node-failure-grace={{ .Values.nodeFailureGrace }}
            - --node-priority-class={{ include "cask.nodePriorityClass" . }}
            - --volume-priority-class={{ (.Values.priorityClasses).volume | default "system-node-critical" }}
            - {{ (.Values.volumePods).tolerations | default list | toJson | printf "--volume-tolerations=%s" | quote }}
            {{- range $name := list "target" "replica" "ioc" "mover" "csi" "nfs" "smb" }}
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
            {{- with .Values.volumeStarts }}
            {{- if ne (int .perNode) 6 }}
            - --volume-starts-per-node={{ int .perNode }}
            {{- end }}
            {{- end }}
            {{- with .Values.backups }}
            {{- if ne (int (.atOnce | default 4)) 4 }}
            - --backups-at-once={{ int .atOnce }}
            {{- end }}
            {{- end }}
            {{- with .Values.seLinuxType | default (.Capabilities.APIVersions.Has "security.openshift.io/v1" | ternary "spc_t" "") }}
            - --pool-selinux-type={{ . }}
            {{- end }}
            {{- with (.Values.storagePool).directory }}
            - {{ printf "--storage-pool-directory=%s" . | quote }}
            {{- end }}
            {{- range $name := list "target" "replica" "ioc" "mover" "share" }}
            {{- $resources := get ($.Values.resources | default dict) $name | default dict }}
            {{- with ($resources.requests).cpu }}
            - --{{ $name }}-cpu={{ . }}
            {{- end }}
            {{- with ($resources.requests).memory }}
            - --{{ $name }}-memory={{ . }}
            {{- end }}
            {{- with ($resources.limits).memory }}
            - --{{ $name }}-memory-limit={{ . }}
            {{- end }}
            {{- end }}
            {{- with include "cask.logLevel" . }}
            - --log-level={{ . }}
            - --volume-log-level={{ . }}
            {{- end }}
          ports:
            - name: metrics
              containerPort: 8080
              protocol: TCP
            - name: health
              containerPort: 8081
              protocol: TCP
          livenessProbe:
            {{- include "cask.probe" "/healthz" | nindent 12 }}
          readinessProbe:
            {{- include "cask.probe" "/readyz" | nindent 12 }}
          resources:
            {{- include "cask.resources" (list . "operator") | nindent 12 }}
          securityContext:
            {{- include "cask.restrictedContext" . | nindent 12 }}
