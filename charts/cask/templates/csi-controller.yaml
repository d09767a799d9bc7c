{{- $debug := eq (include "cask.logLevel" .) "debug" -}}
{{- $groups := or (.Values.snapshotController).enabled (.Values.groupSnapshots).enabled -}}
{{- $snapshotterImage := .Values.snapshotterImage | default (replace "csi-provisioner" "csi-snapshotter" .Values.provisionerImage) -}}
# Group snapshots are off by default: without their CRDs, csi-snapshotter takes no snapshots
# at all. `kubectl set env` can override the variable, and that survives `kubectl apply`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cask-snapshotter
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-snapshotter") | nindent 4 }}
data:
  GROUP_SNAPSHOTS: "false"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cask-csi-controller
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cask.labels" (list . "cask-csi-controller") | nindent 4 }}
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "cask.selectorLabels" "cask-csi-controller" | nindent 6 }}
  template:
    metadata:
      {{- include "cask.podMetadata" (list . "cask-csi-controller") | nindent 6 }}
    spec:
      serviceAccountName: cask-csi-controller
      {{- include "cask.controllerPodSpec" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: controller
          {{- include "cask.programImage" (list . "csi") | nindent 10 }}
          args:
            - controller
            - --endpoint=/csi/csi.sock
            - --namespace={{ .Release.Namespace }}
            {{- with include "cask.logLevel" . }}
            - --log-level={{ . }}
            {{- end }}
          ports:
            - name: health
              containerPort: 9808
              protocol: TCP
          livenessProbe:
            {{- include "cask.probe" "/healthz" | nindent 12 }}
          resources:
            {{- include "cask.resources" (list . "csiController") | nindent 12 }}
          securityContext:
            {{- include "cask.restrictedContext" . | nindent 12 }}
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: csi-provisioner
          {{- include "cask.sidecarImage" (list . .Values.provisionerImage) | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --extra-create-metadata=true
            - --feature-gates=Topology=true
            - --timeout=30s
            - --default-fstype=ext4
            # The default of 5 requests per second would make claims wait for each other.
            - --kube-api-qps=50
            - --kube-api-burst=100
            {{- if $debug }}
            - --v=5
            {{- end }}
            {{- if (.Values.storageCapacity).enabled }}
            - --enable-capacity=true
            - --capacity-ownerref-level=2 # the Deployment, so that the objects outlive a pod
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- end }}
          {{- include "cask.sidecarSettings" . | nindent 10 }}
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: csi-attacher
          {{- include "cask.sidecarImage" (list . .Values.attacherImage) | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=30s
            {{- if $debug }}
            - --v=5
            {{- end }}
          {{- include "cask.sidecarSettings" . | nindent 10 }}
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: csi-snapshotter
          {{- include "cask.sidecarImage" (list . $snapshotterImage) | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            # At the default of 5 requests per second, a group of two snapshots takes six seconds.
            - --kube-api-qps=50
            - --kube-api-burst=100
            # The sidecar asks this often, at least, whether a backup is uploaded.
            - --retry-interval-max=1m
            # A BackupStore allows namespaces, so the driver must know that of a snapshot.
            - --extra-create-metadata
            - --feature-gates=CSIVolumeGroupSnapshot={{ if $groups }}true{{ else }}$(GROUP_SNAPSHOTS){{ end }}
            {{- if $debug }}
            - --v=5
            {{- end }}
          envFrom:
            - configMapRef:
                name: cask-snapshotter
          {{- include "cask.sidecarSettings" . | nindent 10 }}
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: csi-resizer
          {{- include "cask.sidecarImage" (list . .Values.resizerImage) | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            - --handle-volume-inuse-error=false
            {{- if $debug }}
            - --v=5
            {{- end }}
          {{- include "cask.sidecarSettings" . | nindent 10 }}
          volumeMounts:
            - name: socket
              mountPath: /csi
        {{- if (.Values.changedBlocks).image }}
        - name: csi-snapshot-metadata
          {{- include "cask.sidecarImage" (list . .Values.changedBlocks.image) | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --port=50051
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            {{- if $debug }}
            - --v=5
            {{- end }}
          {{- include "cask.sidecarSettings" . | nindent 10 }}
          volumeMounts:
            - name: socket
              mountPath: /csi
            - name: tls
              mountPath: /tls
              readOnly: true
        {{- end }}
      volumes:
        - name: socket
          emptyDir: {}
        {{- if (.Values.changedBlocks).image }}
        - name: tls
          secret:
            secretName: {{ .Values.changedBlocks.tlsSecret | default "cask-changed-blocks" | quote }}
            optional: true # a missing Secret must not stop the other containers
        {{- end }}
