{{- /*
These policies stop `kubectl delete -f cask-operator.yaml` from deleting data. Deleting the
CRDs would delete every Volume and StoragePool. Deleting the namespace would delete the pods,
addresses and keys of volumes. So both stay while a Volume or a StoragePool exists.
Only the manifest needs this: the chart has no namespace, and Helm keeps the CRDs.

Each policy always denies. Its binding applies it once for each object of the kind, so not at
all when there is none. The API server uses a list that can be a second old, and denies the
request when it has no list.
*/}}
{{- range $kind := list "Volume" "StoragePool" }}
{{- $name := printf "cask-keeps-%ss" (lower $kind) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "cask.labels" (list $ $name) | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: cask.storage/v1alpha1
    kind: {{ $kind }}
  matchConstraints:
    resourceRules:
      - operations: [DELETE]
        apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames:
          - {{ $.Release.Namespace | quote }}
      - operations: [DELETE]
        apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames:
          - volumes.cask.storage
          - storagepools.cask.storage
          - snapshots.cask.storage
          - protectionpolicies.cask.storage
          - replications.cask.storage
          - backupstores.cask.storage
          - backups.cask.storage
  validations:
    - expression: "false"
      messageExpression: >-
        'it stays, and no data is deleted, for there is {{ $kind }} ' + params.metadata.name + '.
        To remove Cask for good, delete the claims and then the StoragePools while it runs, and this after them'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "cask.labels" (list $ $name) | nindent 4 }}
spec:
  policyName: {{ $name }}
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
{{- end }}
