{{- $runDir := printf "%s/plugins/csi.cask.storage/attach" (include "cask.kubeletDir" .) -}}
{{- $path := (.Values.attach).path | default "auto" | trim | lower -}}
{{- if not (has $path (list "auto" "kernel" "user-space" "user")) -}}
{{- fail (printf "attach.path: %q is not a path. Use auto, kernel or user-space" .Values.attach.path) -}}
{{- end -}}
# The attach pod is privileged: it mounts FUSE, configures loop devices and connects the
# kernel's NVMe controllers. The I/O of the node's volumes goes through it. So Kubernetes does
# not replace it: the operator starts the next pod next to it (csi/DESIGN.md). It has a long grace
# period, and no memory limit.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cask-attach
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-attach") | nindent 4 }}
spec:
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{- include "cask.selectorLabels" "cask-attach" | nindent 6 }}
  template:
    metadata:
      {{- include "cask.podMetadata" (list . "cask-attach") | nindent 6 }}
    spec:
      serviceAccountName: cask-attach
      automountServiceAccountToken: false
      hostNetwork: true # the kernel's NVMe connections outlive a pod's network
      terminationGracePeriodSeconds: 600
      {{- include "cask.nodePodSpec" . | nindent 6 }}
      containers:
        - name: attach
          {{- include "cask.programImage" (list . "csi") | nindent 10 }}
          args:
            - attach
            - --run-dir={{ $runDir }}
            {{- if ne $path "auto" }}
            - --path={{ trimSuffix "-space" $path }}
            {{- end }}
            {{- with include "cask.logLevel" . }}
            - --log-level={{ . }}
            {{- end }}
          # With these, the agent takes over from the one in an older pod.
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.name
            - name: POD_GENERATION
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.labels['pod-template-generation']
          # There is no liveness probe, because a restart would end every attachment.
          # A supervisor in the container restarts the agent.
          readinessProbe:
            exec:
              command:
                - /cask-csi
                - attachments
                - --run-dir={{ $runDir }}
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 10
          resources:
            {{- include "cask.resources" (list . "attach") | nindent 12 }}
          securityContext:
            privileged: true
          volumeMounts:
            - name: attach
              mountPath: {{ $runDir | quote }}
            - name: dev
              mountPath: /dev
      volumes:
        - name: attach
          hostPath:
            path: {{ $runDir | quote }}
            type: DirectoryOrCreate
        - name: dev
          hostPath:
            path: /dev
            type: Directory
