---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: snapshots.cask.storage
spec:
  group: cask.storage
  names:
    kind: Snapshot
    listKind: SnapshotList
    plural: snapshots
    shortNames:
    - csnap
    singular: snapshot
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.volume
      name: Volume
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .status.takenAt
      name: Taken
      type: date
    - jsonPath: .status.seq
      name: Seq
      priority: 1
      type: integer
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          Snapshot is the content of a Volume at one point in time. It survives the deletion of
          the PVC. The condition Ready says whether it was taken, and if not, why.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: Source of the snapshot.
            properties:
              group:
                description: Group of snapshots of several volumes that are taken
                  at the same point in time.
                properties:
                  attempt:
                    description: |-
                      Identifier of this attempt to take the group. After an interruption all snapshots are
                      deleted, and new ones have another identifier.
                    maxLength: 63
                    type: string
                  members:
                    description: Number of snapshots in the group.
                    format: int32
                    maximum: 32
                    minimum: 1
                    type: integer
                required:
                - attempt
                - members
                type: object
              pull:
                description: |-
                  Point of a Replication that a standby volume gets before the snapshot is taken. Set by the
                  operator.
                properties:
                  address:
                    description: |-
                      Address at which the mover serves the point, as host:port. When empty, the volume gets the
                      content of base.
                    maxLength: 300
                    type: string
                  base:
                    description: Name in the replicas of a snapshot that has an earlier
                      point. Only differences are fetched.
                    maxLength: 253
                    type: string
                  bytes:
                    description: Size of the claim in that point.
                    format: int64
                    minimum: 0
                    type: integer
                  point:
                    description: Number of the point.
                    format: int64
                    minimum: 1
                    type: integer
                  since:
                    description: Number of the point that base has.
                    format: int64
                    minimum: 0
                    type: integer
                required:
                - bytes
                - point
                type: object
              volume:
                description: Name of the Volume.
                maxLength: 50
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: the volume of a snapshot cannot change
                  rule: self == oldSelf
            required:
            - volume
            type: object
            x-kubernetes-validations:
            - message: the group of a snapshot cannot change
              rule: has(self.group) == has(oldSelf.group) && (!has(self.group) ||
                self.group == oldSelf.group)
            - message: pull cannot change
              rule: '!has(self.pull) || has(oldSelf.pull) && self.pull == oldSelf.pull'
          status:
            description: Observed state of the snapshot. Written by the target and
              the operator.
            properties:
              conditions:
                description: Conditions of the snapshot.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              difference:
                description: Result of the comparison requested by the annotation
                  cask.storage/compare.
                properties:
                  bytes:
                    description: Size of the records that changed between the two
                      snapshots.
                    format: int64
                    type: integer
                  since:
                    description: Sequence number of the earlier snapshot in the history
                      of the volume.
                    format: int64
                    type: integer
                required:
                - bytes
                - since
                type: object
              epoch:
                description: Epoch of the target that recorded the snapshot. With
                  seq it identifies the content.
                format: int64
                type: integer
              frozen:
                description: |-
                  Whether the file system was frozen while the snapshot was taken. Written by its node,
                  a moment after the snapshot is ready.
                type: boolean
              pulledBytes:
                description: Bytes that were fetched for spec.pull. Absent until the
                  snapshot has that point.
                format: int64
                type: integer
              released:
                description: Whether the volume no longer has the snapshot. Set by
                  the target while releasing.
                type: boolean
              releasing:
                description: |-
                  Whether the target may drop the snapshot: the object is deleted, and nothing needs it.
                  Set by the operator.
                type: boolean
              seq:
                description: Sequence number of the snapshot in the history of the
                  volume.
                format: int64
                type: integer
              size:
                anyOf:
                - type: integer
                - type: string
                description: Size of the volume when the snapshot was taken.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              step:
                description: |-
                  Progress of a snapshot that involves the node or other volumes: Prepared, Freezing,
                  Quiet, Holding or Ended.
                type: string
              storedAs:
                description: |-
                  Name of the snapshot in the replicas, if that is not the UID of this object: the object
                  was restored from a backup.
                type: string
              takenAt:
                description: When the snapshot was taken.
                format: date-time
                type: string
              usedBy:
                description: |-
                  Clones and restored volumes that still read data from the snapshot. It is dropped only
                  after the last of them has copied everything. Written by the operator.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: set
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
