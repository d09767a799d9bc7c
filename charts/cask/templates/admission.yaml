{{- /*
These policies confine the rights of rbac.yaml where RBAC cannot: to one volume, one node, or
Cask's objects. They apply only to Cask's service accounts. docs/security.md describes them.

A wrong refusal stops a volume or a failover. So every write of v0.1.0 and later must pass:
their pods run under these policies during an upgrade, and after a step back. Kubernetes 1.30
must be able to compile each expression.
*/}}
{{- if ne (toString (.Values.admissionPolicies).enabled) "false" }}
---
{{ include "cask.policy" (list . "cask-confine-targets") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [UPDATE], apiGroups: [cask.storage], apiVersions: ["*"], resources: [volumes/status, snapshots/status]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-target") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    - name: pod
      expression: {{ include "cask.cel.claim" "pod-name" }}
    - name: volume
      expression: "variables.resource == 'volumes' ? request.name : dyn(oldObject).spec.volume"
    - name: replicas
      expression: variables.status.?replicas.orValue([])
    - name: oldReplicas
      expression: variables.oldStatus.?replicas.orValue([])
    - name: operatorConditions
      expression: "['Placed', 'PodsReady', 'SecretReady', 'PeersAuthenticated', 'Updated', 'Deleting', 'Drainable', 'Restored', 'ExtentsListed', 'Reachable', 'Growable', 'ShareReady', 'EncryptedAtRest']"
  validations:
    {{- /* The pod is VOLUME-ctrl-SUFFIX. Kubernetes shortens a long name, but only in the suffix. */}}
    - expression: variables.pod.contains('-ctrl-') && variables.pod.substring(0, variables.pod.lastIndexOf('-ctrl-')) == variables.volume
      messageExpression: >-
        'only the target of volume ' + variables.volume + ' may write this status, and the token is ' +
        (variables.pod == '' ? 'not bound to a pod' : 'that of pod ' + variables.pod)
      reason: Forbidden
    - expression: >-
        variables.resource != 'volumes' ||
        variables.replicas.map(r, r.id) == variables.oldReplicas.map(r, r.id) &&
        variables.replicas.all(r, variables.oldReplicas.all(old, r.id != old.id ||
        {{ include "cask.cel.keeps" (list "r" "old" "['node', 'pool', 'zone', 'address', 'leaving', 'releasing', 'released']") }} &&
        {{ include "cask.cel.keepsOrDrops" (list "r" "old" "['disk', 'reservedBytes']") }}))
      message: in status.replicas a target may write only state, reason, message and keyID
      reason: Forbidden
    - expression: >-
        variables.resource != 'volumes' ||
        {{ include "cask.cel.keeps" (list "variables.status" "variables.oldStatus" "['nextReplica']") }} &&
        {{ include "cask.cel.keepsOrDrops" (list "variables.status" "variables.oldStatus" "['provisioning', 'sleep', 'locality', 'move', 'share']") }} &&
        variables.status.?target.?address.orValue('') == variables.oldStatus.?target.?address.orValue('')
      message: a target may not write status.nextReplica, status.provisioning, status.sleep, status.locality, status.move, status.share or status.target.address
      reason: Forbidden
    {{- range $part, $fields := dict
      "target" (list "zone" "keys")
      "source" (list "volume" "seq" "address" "urgent")
      "rollback" (list "snapshot" "uid" "startDeadline")
      "repair" (list "request" "from" "oldCopiesFrom" "dryRun") }}
    - expression: >-
        !has(variables.status.{{ $part }}) ||
        {{ include "cask.cel.keepsOrDrops" (list (print "variables.status." $part) (printf "variables.oldStatus.?%s.orValue({})" $part) (printf "['%s']" (join "', '" $fields))) }}
      message: in status.{{ $part }} a target may not write {{ join ", " $fields }}
      reason: Forbidden
    {{- end }}
    - expression: >-
        variables.status.?conditions.orValue([]).filter(c, c.type in variables.operatorConditions).map(c, [c.type, c.status, c.reason]) ==
        variables.oldStatus.?conditions.orValue([]).filter(c, c.type in variables.operatorConditions).map(c, [c.type, c.status, c.reason])
      message: a target may not write the conditions of the operator
      reason: Forbidden
    - expression: >-
        variables.resource != 'snapshots' ||
        {{ include "cask.cel.keeps" (list "variables.status" "variables.oldStatus" "['usedBy', 'releasing', 'frozen']") }}
      message: a target may not write status.usedBy, status.releasing or status.frozen
      reason: Forbidden
---
{{ include "cask.policy" (list . "cask-confine-shares") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [UPDATE], apiGroups: [cask.storage], apiVersions: ["*"], resources: [volumes/status]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-share") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    - name: pod
      expression: {{ include "cask.cel.claim" "pod-name" }}
    - name: replicas
      expression: variables.status.?replicas.orValue([])
    - name: oldReplicas
      expression: variables.oldStatus.?replicas.orValue([])
    {{- /* The other parts of the status, each as [new, old]. */}}
    - name: others
      expression: >-
        (variables.status.map(f, f) + variables.oldStatus.map(f, f)).filter(f, !(f in ['share', 'replicas', 'conditions'])).map(f,
        [variables.status[?f].orValue(dyn({})), variables.oldStatus[?f].orValue(dyn({}))])
  validations:
    - expression: variables.pod.contains('-share-') && variables.pod.substring(0, variables.pod.lastIndexOf('-share-')) == request.name
      messageExpression: >-
        'only the share of volume ' + request.name + ' may write this status, and the token is ' +
        (variables.pod == '' ? 'not bound to a pod' : 'that of pod ' + variables.pod)
      reason: Forbidden
    {{- /* An update by a Go client omits empty values, and writes times in UTC. */}}
    - expression: >-
        {{ include "cask.cel.keeps" (list "variables.status.?share.orValue({})" "variables.oldStatus.?share.orValue({})" "['address']") }} &&
        variables.others.all(pair, pair[0] == pair[1] || pair.all(part, part in variables.empty) || pair.all(part, type(part) == map) &&
        {{ include "cask.cel.changesOnly" (list "pair[0]" "pair[1]" "['']") }}) &&
        variables.replicas.map(r, r.id) == variables.oldReplicas.map(r, r.id) &&
        variables.replicas.all(r, variables.oldReplicas.all(old, r.id != old.id || r == old ||
        {{ include "cask.cel.changesOnly" (list "r" "old" "['id']") }})) &&
        variables.status.?conditions.orValue([]).map(c, [c.type, c.status, c.reason, c.message]) ==
        variables.oldStatus.?conditions.orValue([]).map(c, [c.type, c.status, c.reason, c.message])
      message: a share may write only pod, node and clients in status.share
      reason: Forbidden
---
{{ include "cask.policy" (list . "cask-confine-nodes") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [UPDATE], apiGroups: [cask.storage], apiVersions: ["*"], resources: [volumes/status, storagepools/status, snapshots/status]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-ioc" "cask-csi-node") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    {{- /* A token lacks its node if the feature gate ServiceAccountTokenPodNodeInfo is off. It then counts for every node. */}}
    - name: node
      expression: {{ include "cask.cel.claim" "node-name" }}
    - name: replicas
      expression: variables.status.?replicas.orValue([])
    - name: oldReplicas
      expression: variables.oldStatus.?replicas.orValue([])
  validations:
    - expression: {{ include "cask.cel.claim" "pod-name" }} != ''
      message: the token is not bound to a pod, so it belongs to no node
      reason: Forbidden
    {{- /* Server-side apply can change the order of the replicas. */}}
    - expression: >-
        variables.resource != 'volumes' ||
        {{ include "cask.cel.changesOnly" (list "variables.status" "variables.oldStatus" "['replicas']") }} &&
        size(variables.replicas) == size(variables.oldReplicas) &&
        variables.oldReplicas.all(old, variables.replicas.exists(r, r == old || r.id == old.id && variables.node in ['', string(old.node)] &&
        {{ include "cask.cel.changesOnly" (list "r" "old" "['released', 'reservedBytes']") }}))
      messageExpression: "'node ' + variables.node + ' may write only released and reservedBytes of its own entries in status.replicas'"
      reason: Forbidden
    - expression: >-
        variables.resource != 'storagepools' ||
        {{ include "cask.cel.changesOnly" (list "variables.status" "variables.oldStatus" "['nodes']") }} &&
        (variables.node == '' ||
        variables.status.?nodes.orValue([]).filter(n, n.name != variables.node) == variables.oldStatus.?nodes.orValue([]).filter(n, n.name != variables.node))
      messageExpression: "'node ' + variables.node + ' may write only its own entry in status.nodes'"
      reason: Forbidden
    {{- /* CEL cannot compute the hash in the label. Snapshots that v0.2.0 created lack the annotation. */}}
    - expression: >-
        variables.resource != 'snapshots' ||
        oldObject.metadata.?labels[?'cask.storage/freeze'].hasValue() &&
        variables.node in ['', string(oldObject.metadata.?annotations[?'cask.storage/freeze-node'].orValue(variables.node))]
      messageExpression: "'node ' + variables.node + ' was not asked to freeze a file system for this snapshot'"
      reason: Forbidden
    - expression: >-
        variables.resource != 'snapshots' ||
        {{ include "cask.cel.changesOnly" (list "variables.status" "variables.oldStatus" "['step', 'frozen']") }} &&
        (variables.status.?step == variables.oldStatus.?step ||
        variables.oldStatus.?step.orValue('') == 'Freezing' && variables.status.?step.orValue('') == 'Quiet')
      message: a node may only write status.frozen, and change status.step from Freezing to Quiet
      reason: Forbidden
---
{{- /* The operator deletes an outdated attach pod by the report of its node, which is an Event (internal/rules/attachments). */}}
{{ include "cask.policy" (list . "cask-confine-reports") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact {{- /* No role has events.k8s.io. */}}
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - {operations: [CREATE, UPDATE], apiGroups: [""], apiVersions: [v1], resources: [events]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-target" "cask-ioc" "cask-csi-node") }}
  variables:
    - name: node
      expression: {{ include "cask.cel.claim" "node-name" }}
    - name: reports
      expression: "[dyn(object), dyn(oldObject)].filter(o, o != null && o.metadata.?annotations[?'cask.storage/attachments'].hasValue())"
  validations:
    - expression: >-
        size(variables.reports) == 0 ||
        {{ include "cask.cel.from" (list . "cask-csi-node") }} && {{ include "cask.cel.claim" "pod-name" }} != ''
      message: only a CSI node pod may report attachments
      reason: Forbidden
    {{- /* CEL cannot compute the hash in the name. Readers check that the name and the content agree with source.host. */}}
    - expression: variables.reports.all(o, variables.node in ['', string(o.?source.?host.orValue(''))])
      messageExpression: "'node ' + variables.node + ' may report only its own attachments'"
      reason: Forbidden
---
{{ include "cask.policy" (list . "cask-confine-operator") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [CREATE, UPDATE, DELETE], apiGroups: [""], apiVersions: [v1], resources: [nodes, nodes/status]}
      - {operations: [DELETE], apiGroups: [""], apiVersions: [v1], resources: [pods]}
      - {operations: [UPDATE], apiGroups: [""], apiVersions: [v1], resources: [pods/status]}
      - {operations: [DELETE], apiGroups: [storage.k8s.io], apiVersions: [v1], resources: [volumeattachments]}
      - {operations: [CREATE, DELETE], apiGroups: [snapshot.storage.k8s.io], apiVersions: ["*"], resources: [volumesnapshots]}
      - {operations: [CREATE, DELETE], apiGroups: [groupsnapshot.storage.k8s.io], apiVersions: ["*"], resources: [volumegroupsnapshots]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-operator") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    - name: subject
      expression: "dyn(request.operation == 'CREATE' ? object : oldObject)"
    - name: updatesNode
      expression: variables.resource == 'nodes' && request.operation == 'UPDATE'
    - name: metadata
      expression: dyn(object).metadata
    - name: oldMetadata
      expression: dyn(oldObject).metadata
    - name: spec
      expression: dyn(object).?spec.orValue({})
    - name: oldSpec
      expression: dyn(oldObject).?spec.orValue({})
    - name: annotations
      expression: variables.metadata.?annotations.orValue({})
    - name: oldAnnotations
      expression: variables.oldMetadata.?annotations.orValue({})
    - name: taints
      expression: variables.spec.?taints.orValue([])
    - name: oldTaints
      expression: variables.oldSpec.?taints.orValue([])
    - name: outOfService
      expression: "'node.kubernetes.io/out-of-service'"
    - name: mark
      expression: "'cask.storage/out-of-service'"
    - name: caskVolume
      expression: "'kubernetes.io/csi/csi.cask.storage^'"
  validations:
    {{- /* A kubelet that takes a placeholder over gives it the hostname label. */}}
    - expression: >-
        variables.resource != 'nodes' || request.operation == 'UPDATE' ||
        variables.subject.metadata.?annotations[?'cask.storage/removed-node'].hasValue() &&
        !variables.subject.metadata.?labels[?'kubernetes.io/hostname'].hasValue() &&
        (request.operation == 'DELETE' || !has(variables.metadata.ownerReferences) && !has(variables.spec.providerID) &&
        !['capacity', 'allocatable', 'addresses', 'conditions'].exists(f, f in variables.status))
      message: the operator may create and delete only the empty placeholder of a removed Node
      reason: Forbidden
    - expression: >-
        !variables.updatesNode ||
        {{ include "cask.cel.changesOnly" (list "variables.metadata" "variables.oldMetadata" "['annotations', 'managedFields', 'resourceVersion', 'generation']") }} &&
        variables.annotations.all(k, k == variables.mark || variables.oldAnnotations[?k] == variables.annotations[?k]) &&
        variables.oldAnnotations.all(k, k == variables.mark || k in variables.annotations) &&
        {{ include "cask.cel.changesOnly" (list "variables.spec" "variables.oldSpec" "['taints']") }} &&
        variables.taints.filter(t, t.key != variables.outOfService) == variables.oldTaints.filter(t, t.key != variables.outOfService) &&
        {{ include "cask.cel.changesOnly" (list "variables.status" "variables.oldStatus" "['volumesInUse']") }} &&
        variables.status.?volumesInUse.orValue([]).filter(v, !v.startsWith(variables.caskVolume)) ==
        variables.oldStatus.?volumesInUse.orValue([]).filter(v, !v.startsWith(variables.caskVolume))
      message: on a Node the operator may change only its own out-of-service taint, and Cask's volumes in status.volumesInUse
      reason: Forbidden
    {{- /* Only v0.1.0 adds the taint. It marks it with the annotation, and later releases remove both. */}}
    - expression: >-
        !variables.updatesNode ||
        variables.taints == variables.oldTaints && variables.annotations == variables.oldAnnotations ||
        (variables.mark in variables.annotations
        ? !variables.oldStatus.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
        : variables.mark in variables.oldAnnotations && !variables.taints.exists(t, t.key == variables.outOfService))
      message: the operator may not take a ready Node out of service, or change a taint that it did not set
      reason: Forbidden
    {{- /* CEL sees neither the driver of a claim nor the state of the pod's node. v0.1.0 deletes each terminating pod of a lost node. */}}
    - expression: >-
        variables.resource != 'pods' || request.namespace == '{{ .Release.Namespace }}' ||
        has(variables.oldMetadata.deletionTimestamp) ||
        variables.oldSpec.?volumes.orValue([]).exists(v, has(v.persistentVolumeClaim) || has(v.ephemeral)) &&
        variables.oldMetadata.?ownerReferences.orValue([]).exists(o, o.?controller.orValue(false) && !(o.kind in ['DaemonSet', 'Node']))
      message: outside its namespace the operator may end only a pod that is terminating, or that has a claim and a controller that replaces it
      reason: Forbidden
    - expression: >-
        variables.resource != 'pods' || request.operation == 'DELETE' ||
        variables.status.?phase.orValue('') == 'Failed' &&
        {{ include "cask.cel.keeps" (list "variables.metadata" "variables.oldMetadata" "['labels', 'annotations', 'finalizers']") }}
      message: the operator may only mark a pod as Failed
      reason: Forbidden
    - expression: variables.resource != 'volumeattachments' || variables.oldSpec.attacher == 'csi.cask.storage'
      message: the operator may delete only the VolumeAttachments of the driver csi.cask.storage
      reason: Forbidden
    - expression: >-
        variables.resource in ['nodes', 'pods', 'volumeattachments'] || variables.subject.metadata.?labels[?'cask.storage/policy'].hasValue() ||
        request.operation == 'CREATE' && variables.subject.metadata.?labels[?'cask.storage/replication'].hasValue()
      message: the operator may create and delete only the snapshots of ProtectionPolicies, which have the label cask.storage/policy, and create those of Replications
      reason: Forbidden
---
{{- /* The operator expands claims whose file systems fill up (internal/rules/growth), and provisions those of standbys. */}}
{{ include "cask.policy" (list . "cask-confine-claims") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [CREATE, UPDATE], apiGroups: [""], apiVersions: [v1], resources: [persistentvolumeclaims]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-operator") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    - name: claim
      expression: dyn(object)
    - name: old
      expression: dyn(oldObject)
    - name: selectedNode
      expression: "'volume.kubernetes.io/selected-node'"
    - name: annotations
      expression: variables.claim.metadata.?annotations.orValue({})
    - name: oldAnnotations
      expression: variables.old.metadata.?annotations.orValue({})
    - name: selectsNode
      expression: >-
        request.operation == 'UPDATE' && variables.claim.spec == variables.old.spec && !has(variables.old.spec.volumeName) &&
        variables.selectedNode in variables.annotations && !(variables.selectedNode in variables.oldAnnotations) &&
        {{ include "cask.cel.changesOnly" (list "variables.claim.metadata" "variables.old.metadata" "['annotations', 'managedFields', 'resourceVersion']") }} &&
        variables.annotations.all(k, k == variables.selectedNode || variables.oldAnnotations[?k] == variables.annotations[?k]) &&
        variables.oldAnnotations.all(k, k in variables.annotations)
    - name: ofShare
      expression: {{ include "cask.cel.ofShare" "variables.claim" }}
    - name: expands
      expression: request.operation == 'UPDATE' && !variables.selectsNode
  validations:
    {{- /* cask-confine-drills checks the claims of drills and shares. */}}
    - expression: >-
        request.operation != 'CREATE' || string(variables.claim.metadata.?labels[?'cask.storage/drill'].orValue('')) in ['claim', 'alias'] ||
        variables.ofShare ||
        'cask.storage/standby-of' in variables.annotations &&
        !['volumeName', 'selector', 'dataSource', 'dataSourceRef'].exists(f, f in variables.claim.spec)
      message: the operator may create only the empty claims of a standby, and those of drills and shares
      reason: Forbidden
    {{- /* CEL does not see the driver of a claim. One that was bound by hand has no provisioner. */}}
    - expression: >-
        !variables.expands ||
        variables.old.metadata.?annotations[?'volume.kubernetes.io/storage-provisioner'].orValue('') == 'csi.cask.storage' ||
        variables.old.metadata.?annotations[?'cask.storage/grow-to'].hasValue()
      message: the operator may expand only a claim that Cask has provisioned, or that has the annotation cask.storage/grow-to
      reason: Forbidden
    - expression: >-
        !variables.expands ||
        {{ include "cask.cel.changesOnly" (list "variables.claim.metadata" "variables.old.metadata" "['managedFields', 'resourceVersion', 'generation']") }} &&
        {{ include "cask.cel.changesOnly" (list "variables.claim.spec" "variables.old.spec" "['resources']") }} &&
        {{ include "cask.cel.changesOnly" (list "variables.claim.spec.resources" "variables.old.spec.resources" "['requests']") }} &&
        {{ include "cask.cel.changesOnly" (list "variables.claim.spec.resources.requests" "variables.old.spec.resources.requests" "['storage']") }} &&
        !quantity(string(variables.claim.spec.resources.requests.storage)).isLessThan(quantity(string(variables.old.spec.resources.requests.storage)))
      message: on a claim the operator may only raise spec.resources.requests.storage
      reason: Forbidden
---
{{- /* The operator creates and removes the temporary objects of drills (controllers/internal/drill), and the disks of shares. */}}
{{ include "cask.policy" (list . "cask-confine-drills") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [CREATE, DELETE], apiGroups: [""], apiVersions: [v1], resources: [persistentvolumeclaims]}
      - {operations: [CREATE, UPDATE, DELETE], apiGroups: [""], apiVersions: [v1], resources: [persistentvolumes]}
      - {operations: [CREATE, DELETE], apiGroups: [batch], apiVersions: [v1], resources: [jobs]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-operator") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    - name: subject
      expression: "dyn(request.operation == 'CREATE' ? object : oldObject)"
    - name: role
      expression: string(variables.subject.metadata.?labels[?'cask.storage/drill'].orValue(''))
    - name: hasOwnName
      expression: request.name.startsWith('cask-drill-')
    - name: ofShare
      expression: request.operation != 'UPDATE' && {{ include "cask.cel.ofShare" "variables.subject" }}
  validations:
    - expression: >-
        !variables.ofShare || variables.resource != 'persistentvolumeclaims' ||
        request.namespace == '{{ .Release.Namespace }}' && variables.subject.spec.?volumeName.orValue('') == request.name
      message: the claim of a share must be in Cask's namespace, and name the share's PersistentVolume
      reason: Forbidden
    - expression: >-
        !variables.ofShare || variables.resource != 'persistentvolumes' ||
        variables.subject.spec.?csi.?driver.orValue('') == 'csi.cask.storage' &&
        variables.subject.spec.csi.volumeHandle == string(variables.subject.metadata.labels['cask.storage/volume']) + '.xfs' &&
        variables.subject.spec.persistentVolumeReclaimPolicy == 'Retain' &&
        (request.operation == 'DELETE' || variables.subject.spec.?claimRef[?'namespace'].orValue('') == '{{ .Release.Namespace }}' &&
        variables.subject.spec.claimRef.?name.orValue('') == request.name)
      message: the PersistentVolume of a share must be the retained disk of its Volume, reserved for the share's claim
      reason: Forbidden
    - expression: variables.resource != 'jobs' || variables.role == 'job' && variables.hasOwnName
      message: the operator may create and delete only the Jobs of drills
      reason: Forbidden
    {{- /* cask-confine-claims decides about the creation of claims without the label. */}}
    - expression: >-
        variables.resource != 'persistentvolumeclaims' || variables.ofShare || variables.role == '' && request.operation == 'CREATE' ||
        variables.role == 'claim' && request.name.contains('-drill-') &&
        (request.operation == 'DELETE' || !has(variables.subject.spec.volumeName) && variables.subject.spec.?dataSource.?kind.orValue('') == 'VolumeSnapshot') ||
        variables.role == 'alias' && variables.hasOwnName && request.namespace == '{{ .Release.Namespace }}' &&
        variables.subject.spec.?volumeName.orValue('') == request.name
      message: the operator may delete only the temporary claims of drills, and create those only as a restore or an alias
      reason: Forbidden
    - expression: >-
        variables.resource != 'persistentvolumes' || request.operation == 'UPDATE' || variables.ofShare ||
        variables.role == 'alias' && variables.hasOwnName && variables.subject.spec.?csi.?driver.orValue('') == 'csi.cask.storage' &&
        (request.operation == 'DELETE' || variables.subject.spec.persistentVolumeReclaimPolicy == 'Retain' &&
        variables.subject.spec.?claimRef[?'namespace'].orValue('') == '{{ .Release.Namespace }}')
      message: the operator may create and delete only the PersistentVolumes with which drills reach their volumes from Cask's namespace
      reason: Forbidden
    - expression: >-
        request.operation != 'UPDATE' ||
        variables.subject.spec.?csi.?driver.orValue('') == 'csi.cask.storage' && variables.subject.spec.?claimRef.?name.orValue('').contains('-drill-') &&
        variables.role == '' &&
        {{ include "cask.cel.changesOnly" (list "dyn(object).metadata" "dyn(oldObject).metadata" "['managedFields', 'resourceVersion', 'generation']") }} &&
        {{ include "cask.cel.changesOnly" (list "dyn(object).spec" "dyn(oldObject).spec" "['persistentVolumeReclaimPolicy']") }}
      message: on a PersistentVolume the operator may change only the reclaim policy, for the temporary claim of a drill
      reason: Forbidden
---
{{ include "cask.policy" (list . "cask-confine-csi-controller") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {operations: [CREATE, UPDATE, DELETE], apiGroups: [""], apiVersions: [v1], resources: [persistentvolumes]}
      - {operations: [UPDATE], apiGroups: [""], apiVersions: [v1], resources: [persistentvolumeclaims, persistentvolumeclaims/status]}
      - {operations: [UPDATE], apiGroups: [storage.k8s.io], apiVersions: [v1], resources: [volumeattachments, volumeattachments/status]}
      - {operations: [UPDATE], apiGroups: [snapshot.storage.k8s.io], apiVersions: ["*"], resources: [volumesnapshots, volumesnapshotcontents, volumesnapshotcontents/status]}
      - {operations: [UPDATE], apiGroups: [groupsnapshot.storage.k8s.io], apiVersions: ["*"], resources: [volumegroupsnapshotcontents, volumegroupsnapshotcontents/status]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-csi-controller") }}
  variables:
    {{- include "cask.policyVariables" . | nindent 4 }}
    - name: namespaced
      expression: variables.resource in ['persistentvolumeclaims', 'volumesnapshots']
  validations:
    - expression: >-
        variables.namespaced || [dyn(object), dyn(oldObject)].all(o, o == null ||
        o.spec.?csi.?driver.or(o.spec.?attacher).or(o.spec.?driver).orValue('') == 'csi.cask.storage')
      message: the CSI controller may write only objects of the driver csi.cask.storage
      reason: Forbidden
    {{- /* These objects name no driver, and csi-provisioner removes its finalizers from those of any driver. */}}
    - expression: >-
        !variables.namespaced ||
        {{ include "cask.cel.keepsOrDrops" (list "dyn(object).spec" "dyn(oldObject).spec" "dyn(object).spec.map(f, f)") }} &&
        {{ include "cask.cel.keeps" (list "dyn(object).metadata" "dyn(oldObject).metadata" "['ownerReferences']") }} &&
        dyn(object).metadata.?finalizers.orValue([]).filter(f, !f.startsWith('provisioner.storage.kubernetes.io/')) ==
        dyn(oldObject).metadata.?finalizers.orValue([]).filter(f, !f.startsWith('provisioner.storage.kubernetes.io/'))
      message: the CSI controller may not change the spec or the owners of a claim or a VolumeSnapshot, or finalizers other than those of csi-provisioner
      reason: Forbidden
---
{{- /* An account that may create and read any Secret can get the token of each service account in the namespace. */}}
{{ include "cask.policy" (list . "cask-confine-secrets") }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - {operations: [CREATE, UPDATE], apiGroups: [""], apiVersions: [v1], resources: [secrets]}
  matchConditions:
    - name: account
      expression: {{ include "cask.cel.from" (list . "cask-operator" "cask-csi-controller") }}
  validations:
    - expression: >-
        (request.operation == 'UPDATE' || object.type == 'Opaque') &&
        object.metadata.name.matches({{ include "cask.cel.from" (list . "cask-operator") }} ? '-(auth|peers|reader)$|^cask-(backup|disk)-key$' : '^cask-node-key$') &&
        (request.operation == 'CREATE' || object.metadata.name != 'cask-disk-key')
      message: the operator may write only the Secrets VOLUME-auth, VOLUME-peers, VOLUME-reader, cask-backup-key and a new cask-disk-key, and the CSI controller only cask-node-key, all of type Opaque
      reason: Forbidden
---
{{- /*
Earlier releases would attach a standby volume, which may be half written. They keep its label, and
this policy outlasts a step back: kubectl apply removes nothing, and Helm keeps it like the CRDs.
*/}}
{{- $keep := ne (toString (.Values.crds).keep) "false" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cask-confine-standbys
  labels:
    {{- include "cask.labels" (list . "cask-confine") | nindent 4 }}
  {{- if $keep }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
spec:
  policyName: cask-confine-standbys
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cask-confine-standbys
  labels:
    {{- include "cask.labels" (list . "cask-confine") | nindent 4 }}
  {{- if $keep }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - {key: cask.storage/standby, operator: In, values: [Standby, Superseded]}
    resourceRules:
      - {operations: [UPDATE], apiGroups: [cask.storage], apiVersions: ["*"], resources: [volumes]}
  validations:
    - expression: >-
        (!has(dyn(object).spec.attachment) || dyn(object).spec.?attachment == dyn(oldObject).spec.?attachment) &&
        ['writers', 'clients'].all(f, dyn(object).spec[?f].orValue([]).all(host,
        host in dyn(oldObject).spec[?f].orValue([]) || has(host.fence)))
      message: the volume is withheld by a Replication, and may be half written; run kubectl cask promote with a release that has replication
      reason: Forbidden
{{- end }}
