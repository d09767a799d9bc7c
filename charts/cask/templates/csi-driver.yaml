apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.cask.storage
  labels:
    {{- include "cask.labels" (list . "csi.cask.storage") | nindent 4 }}
spec:
  attachRequired: true
  podInfoOnMount: false
  storageCapacity: {{ (.Values.storageCapacity).enabled | default false }}
  seLinuxMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
