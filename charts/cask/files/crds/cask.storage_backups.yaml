---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: backups.cask.storage
spec:
  group: cask.storage
  names:
    kind: Backup
    listKind: BackupList
    plural: backups
    shortNames:
    - cbackup
    singular: backup
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.claim
      name: Claim
      type: string
    - jsonPath: .spec.store
      name: Store
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.conditions[?(@.type=="Intact")].status
      name: Intact
      type: string
    - jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .status.takenAt
      name: Taken
      type: date
    - jsonPath: .status.sentBytes
      name: Sent
      priority: 1
      type: integer
    - jsonPath: .spec.series
      name: Series
      priority: 1
      type: string
    - jsonPath: .spec.point
      name: Point
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          Backup is the content of a volume at one point in time, in a BackupStore. The CSI controller
          creates it for a VolumeSnapshot. After the upload it needs neither the Volume nor its pools.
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
            description: Where the backup is, and what it is taken from.
            properties:
              member:
                description: Name of the volume in a point that has several.
                maxLength: 63
                type: string
              point:
                description: Name of the point in the series.
                maxLength: 63
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              series:
                description: 'Name of the series in the store: the backups of one
                  volume, or of one Replication.'
                maxLength: 63
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              source:
                description: |-
                  The snapshot to upload. Without it the backup is imported: the object only describes what
                  the bucket has, and deleting it deletes nothing there.
                properties:
                  claim:
                    description: The claim of the volume at that time.
                    properties:
                      accessModes:
                        description: Its access modes.
                        items:
                          type: string
                        type: array
                        x-kubernetes-list-type: atomic
                      fsType:
                        description: Type of its file system.
                        type: string
                      labels:
                        additionalProperties:
                          type: string
                        description: Its labels.
                        type: object
                      name:
                        description: Name of the PersistentVolumeClaim.
                        type: string
                      namespace:
                        description: Namespace of the PersistentVolumeClaim.
                        type: string
                      storageClass:
                        description: Its StorageClass.
                        type: string
                      volumeMode:
                        description: 'Its volume mode: Filesystem or Block.'
                        type: string
                    type: object
                  epoch:
                    description: Epoch of the snapshot. With seq it identifies the
                      content.
                    format: int64
                    type: integer
                  full:
                    description: Whether the whole snapshot is read, and not only
                      what has changed since the last backup.
                    type: boolean
                  groupSize:
                    description: Number of backups in its group, whose name is in
                      the label cask.storage/group.
                    format: int32
                    type: integer
                  seq:
                    description: Sequence number of the snapshot in the history of
                      the volume.
                    format: int64
                    type: integer
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of the volume when the snapshot was taken.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  snapshot:
                    description: Name of the Snapshot. It is deleted after the upload.
                    maxLength: 253
                    type: string
                  takenAt:
                    description: When the snapshot was taken.
                    format: date-time
                    type: string
                  volume:
                    description: Name of the Volume.
                    maxLength: 50
                    type: string
                required:
                - epoch
                - seq
                - size
                - snapshot
                - takenAt
                - volume
                type: object
              store:
                description: Name of the BackupStore.
                maxLength: 32
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
            required:
            - point
            - series
            - store
            type: object
            x-kubernetes-validations:
            - message: the spec of a backup cannot change
              rule: self == oldSelf
          status:
            description: Observed state of the backup. Written by the operator.
            properties:
              claim:
                description: The claim that was backed up, as <namespace>/<name>.
                type: string
              conditions:
                description: 'Conditions of the backup: Ready, Intact and Maintained.'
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
              failures:
                description: Number of attempts at the upload that have failed.
                format: int32
                type: integer
              lostBytes:
                description: Bytes that no replica could read. The backup lacks them,
                  and a restore reports them.
                format: int64
                type: integer
              maintainAt:
                description: |-
                  When the series is maintained next: expired backups are removed, and locks renewed. The
                  newest Backup of the series has it.
                format: date-time
                type: string
              maintenanceFailures:
                description: Number of attempts at that, or at a deletion, that have
                  failed in a row.
                format: int32
                type: integer
              progressAt:
                description: When the upload last made progress.
                format: date-time
                type: string
              readBytes:
                description: Bytes that the upload has read from the snapshot.
                format: int64
                type: integer
              sentBytes:
                description: Bytes that the upload has sent to the bucket.
                format: int64
                type: integer
              size:
                anyOf:
                - type: integer
                - type: string
                description: Size of the volume.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              takenAt:
                description: When the snapshot was taken.
                format: date-time
                type: string
              verification:
                description: How far the verification of the series is. The newest
                  Backup of the series has it.
                properties:
                  coveredAt:
                    description: When the last complete round began. It has read all
                      parts that existed then.
                    format: date-time
                    type: string
                  dueAt:
                    description: When the present round should be complete. Absent
                      while verification is off.
                    format: date-time
                    type: string
                  mover:
                    description: UID of the last mover pod whose report is recorded.
                    type: string
                  permille:
                    description: How much of the present round is done, in thousandths.
                    format: int32
                    type: integer
                  problem:
                    description: Why the last attempt has failed.
                    type: string
                  readAt:
                    description: When the last share began that was read to its end.
                    format: date-time
                    type: string
                  request:
                    description: Value of the store's annotation cask.storage/verify
                      that was last carried out.
                    type: string
                  retryAt:
                    description: When the next attempt starts after a failure.
                    format: date-time
                    type: string
                  revision:
                    description: Number of updates. Of the Backups of a series, the
                      one with the highest has the present state.
                    format: int64
                    type: integer
                  roundStartedAt:
                    description: When the present round began.
                    format: date-time
                    type: string
                required:
                - revision
                - roundStartedAt
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
