{{- $kubeletDir := include "cask.kubeletDir" . -}}
# The node plugin is privileged: it formats block devices, and mounts file systems where the
# kubelet and other pods see them.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cask-csi-node
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-csi-node") | nindent 4 }}
spec:
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 10%
  selector:
    matchLabels:
      {{- include "cask.selectorLabels" "cask-csi-node" | nindent 6 }}
  template:
    metadata:
      {{- include "cask.podMetadata" (list . "cask-csi-node") | nindent 6 }}
    spec:
      serviceAccountName: cask-csi-node
      {{- include "cask.nodePodSpec" . | nindent 6 }}
      containers:
        - name: node
          {{- include "cask.programImage" (list . "csi") | nindent 10 }}
          args:
            - node
            - --kubelet-dir={{ $kubeletDir }}
            - --namespace={{ .Release.Namespace }}
            - --memory-limit=$(MEMORY_LIMIT)
            {{- /* `default` would also replace 0, which turns trimming off. */}}
            - --trim-interval={{ kindIs "invalid" .Values.trimInterval | ternary "24h" .Values.trimInterval }}
            {{- with include "cask.logLevel" . }}
            - --log-level={{ . }}
            {{- end }}
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: spec.nodeName
            - name: MEMORY_LIMIT
              valueFrom:
                resourceFieldRef:
                  resource: limits.memory
                  divisor: "1"
          ports:
            - name: health
              containerPort: 9809
              protocol: TCP
          livenessProbe:
            {{- include "cask.probe" "/healthz" | nindent 12 }}
          resources:
            {{- include "cask.resources" (list . "csiNode") | nindent 12 }}
          securityContext:
            privileged: true
          volumeMounts:
            - name: kubelet
              mountPath: {{ $kubeletDir | quote }}
              mountPropagation: Bidirectional
            - name: dev
              mountPath: /dev
      volumes:
        - name: kubelet
          hostPath:
            path: {{ $kubeletDir | quote }}
            type: Directory
        - name: dev
          hostPath:
            path: /dev
            type: Directory
