---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: protectionpolicies.cask.storage
spec:
  group: cask.storage
  names:
    kind: ProtectionPolicy
    listKind: ProtectionPolicyList
    plural: protectionpolicies
    shortNames:
    - cpp
    singular: protectionpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .status.conditions[?(@.type=="Protected")].status
      name: Protected
      type: string
    - jsonPath: .status.conditions[?(@.type=="Protected")].reason
      name: Reason
      type: string
    - jsonPath: .status.conditions[?(@.type=="Proven")].status
      name: Proven
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          ProtectionPolicy takes snapshots of PVCs on a schedule. Deleting the policy does not
          delete its snapshots.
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
            description: Which PVCs get snapshots, when, and how many are retained.
            properties:
              className:
                default: cask
                description: Name of the VolumeSnapshotClass, or of the VolumeGroupSnapshotClass
                  if together is set.
                maxLength: 253
                type: string
              drill:
                description: When the newest backups are restored into temporary claims
                  and checked.
                properties:
                  cronJob:
                    description: |-
                      Name of a suspended CronJob in the policy's namespace, whose Job checks the restored data.
                      It must have the annotation cask.storage/drill with the policy's name, and may mount only
                      temporary claims. These have the name CLAIM-drill-POLICY.
                    maxLength: 52
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  schedule:
                    description: 'When drills start, in cron format and in the policy''s
                      time zone: "0 3 * * sun" or "@weekly".'
                    maxLength: 256
                    type: string
                  storageClassName:
                    description: StorageClass of the temporary claims. Defaults to
                      that of each live claim.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  timeout:
                    description: How long one drill may take, from 1m to 7d. Defaults
                      to 6h.
                    maxLength: 32
                    type: string
                required:
                - schedule
                type: object
              keep:
                description: |-
                  Retention rules. A snapshot is retained if any rule keeps it. The last good snapshot is
                  always retained.
                minProperties: 1
                properties:
                  daily:
                    description: 'Number of daily snapshots to keep: the newest of
                      each day.'
                    format: int32
                    maximum: 200
                    minimum: 0
                    type: integer
                  hourly:
                    description: 'Number of hourly snapshots to keep: the newest of
                      each hour.'
                    format: int32
                    maximum: 200
                    minimum: 0
                    type: integer
                  last:
                    description: Number of most recent snapshots to keep.
                    format: int32
                    maximum: 200
                    minimum: 0
                    type: integer
                  monthly:
                    description: 'Number of monthly snapshots to keep: the newest
                      of each month.'
                    format: int32
                    maximum: 200
                    minimum: 0
                    type: integer
                  weekly:
                    description: 'Number of weekly snapshots to keep: the newest of
                      each week.'
                    format: int32
                    maximum: 200
                    minimum: 0
                    type: integer
                type: object
              paused:
                description: 'Whether the policy is paused: it takes no snapshots
                  and deletes none.'
                type: boolean
              schedule:
                description: 'When snapshots are taken, in cron format, as in a CronJob:
                  "0 * * * *" or "@daily".'
                maxLength: 256
                type: string
              selector:
                description: |-
                  Label selector for the PVCs in the policy's namespace. An empty selector matches all of
                  them.
                properties:
                  matchExpressions:
                    description: matchExpressions is a list of label selector requirements.
                      The requirements are ANDed.
                    items:
                      description: |-
                        A label selector requirement is a selector that contains values, a key, and an operator that
                        relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies
                            to.
                          type: string
                        operator:
                          description: |-
                            operator represents a key's relationship to a set of values.
                            Valid operators are In, NotIn, Exists and DoesNotExist.
                          type: string
                        values:
                          description: |-
                            values is an array of string values. If the operator is In or NotIn,
                            the values array must be non-empty. If the operator is Exists or DoesNotExist,
                            the values array must be empty. This array is replaced during a strategic
                            merge patch.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: |-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                      map is equivalent to an element of matchExpressions, whose key field is "key", the
                      operator is "In", and the values array contains only "value". The requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              timeZone:
                description: Time zone of the schedule and of keep, such as Europe/Berlin.
                  Defaults to UTC.
                maxLength: 64
                type: string
              together:
                description: |-
                  Whether the snapshots of all PVCs are taken at the same point in time, as a
                  VolumeGroupSnapshot.
                type: boolean
            required:
            - keep
            - schedule
            - selector
            type: object
          status:
            description: Observed state of the policy. Written by the operator.
            properties:
              claims:
                description: The PVCs that the policy selects.
                items:
                  description: ProtectedClaim is the state of one PVC that a policy
                    selects.
                  properties:
                    lastGood:
                      description: Name of its newest VolumeSnapshot or VolumeGroupSnapshot
                        that is ready.
                      type: string
                    lastGoodAt:
                      description: When that snapshot was requested.
                      format: date-time
                      type: string
                    late:
                      description: Whether two scheduled times have passed without
                        a good snapshot, or the schedule is invalid.
                      type: boolean
                    name:
                      description: Name of the PersistentVolumeClaim.
                      type: string
                    next:
                      description: When the next snapshot is due. Absent while the
                        volume is unused and has not changed since the last one.
                      format: date-time
                      type: string
                    whyNot:
                      description: Why the next snapshot cannot be taken.
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              conditions:
                description: Conditions of the policy.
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
              lastEarlyDeletion:
                description: When a snapshot was last deleted early, because a pool
                  was low on space.
                format: date-time
                type: string
              proof:
                description: What verification and drills have found about the claims'
                  backups.
                properties:
                  claims:
                    description: The claims that have backups, or get drills.
                    items:
                      description: ClaimProof is what is known about the backups of
                        one claim.
                      properties:
                        damaged:
                          description: Number of its backups that are damaged.
                          format: int32
                          type: integer
                        failure:
                          description: Why a drill has failed. It stays until a later
                            one passes.
                          type: string
                        lastBackupAt:
                          description: When its newest backup was taken.
                          format: date-time
                          type: string
                        lastDrill:
                          description: How its last drill has ended.
                          properties:
                            backup:
                              description: ID of the backup.
                              type: string
                            message:
                              description: What it has checked, or what is wrong.
                              type: string
                            outcome:
                              description: Passed, Failed or NotRun.
                              type: string
                            reason:
                              description: Why it has not passed, as one word.
                              type: string
                            request:
                              description: Value of the policy's annotation cask.storage/drill-now
                                at that time.
                              type: string
                            startedAt:
                              description: When it began.
                              format: date-time
                              type: string
                            steps:
                              description: How long each step took.
                              items:
                                description: DrillStep is a step of a drill that has
                                  ended.
                                properties:
                                  name:
                                    description: Provision, Restore, Compare, Check,
                                      Replay, Recheck, Job or Cleanup.
                                    type: string
                                  seconds:
                                    description: How long it took.
                                    format: int64
                                    type: integer
                                required:
                                - name
                                - seconds
                                type: object
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - outcome
                          - startedAt
                          type: object
                        name:
                          description: Name of the PersistentVolumeClaim.
                          type: string
                        newestDamaged:
                          description: Whether its newest backup is damaged.
                          type: boolean
                        nextDrill:
                          description: When its next drill is due.
                          format: date-time
                          type: string
                        overdueAt:
                          description: |-
                            When it is overdue unless a drill passes: two scheduled times after the last one that has,
                            plus the timeout.
                          format: date-time
                          type: string
                        provenBackupAt:
                          description: When the newest backup was taken that has passed
                            a drill.
                          format: date-time
                          type: string
                        verifiedAt:
                          description: When the last complete round of verification
                            began. All that was stored before has been read since.
                          format: date-time
                          type: string
                        volume:
                          description: Name of its Volume. A claim that gets another
                            one begins without proof.
                          type: string
                      required:
                      - name
                      - volume
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  running:
                    description: The drill in progress.
                    properties:
                      cronJob:
                        description: Name of the CronJob whose Job it runs.
                        type: string
                      members:
                        description: The claims that it restores.
                        items:
                          description: DrillMember is one claim of a drill in progress.
                          properties:
                            backup:
                              description: ID of its backup.
                              type: string
                            block:
                              description: Whether the claim's volume mode is Block.
                              type: boolean
                            claim:
                              description: Name of the live claim.
                              type: string
                            keeps:
                              description: Name of the VolumeSnapshot or VolumeGroupSnapshot.
                                The policy keeps it until the drill ends.
                              type: string
                            needsReplay:
                              description: Whether its file system must be mounted
                                before it can be checked.
                              type: boolean
                            node:
                              description: Node that the temporary claim is provisioned
                                for, if its class waits for a consumer.
                              type: string
                            restored:
                              description: Name of the temporary claim's Volume.
                              type: string
                            size:
                              description: Size of the backup, in bytes.
                              format: int64
                              type: integer
                            snapshot:
                              description: Name of the VolumeSnapshot that is restored.
                              type: string
                            storageClass:
                              description: StorageClass of the temporary claim.
                              type: string
                            takenAt:
                              description: When the backup was taken.
                              format: date-time
                              type: string
                            volume:
                              description: Name of the live claim's Volume.
                              type: string
                          required:
                          - backup
                          - claim
                          - keeps
                          - size
                          - snapshot
                          - storageClass
                          - takenAt
                          - volume
                          type: object
                        type: array
                        x-kubernetes-list-type: atomic
                      request:
                        description: Value of the policy's annotation cask.storage/drill-now
                          at that time.
                        type: string
                      startedAt:
                        description: When it began.
                        format: date-time
                        type: string
                      step:
                        description: The present step.
                        type: string
                      stepStartedAt:
                        description: When that step began.
                        format: date-time
                        type: string
                      steps:
                        description: The steps that have ended.
                        items:
                          description: DrillStep is a step of a drill that has ended.
                          properties:
                            name:
                              description: Provision, Restore, Compare, Check, Replay,
                                Recheck, Job or Cleanup.
                              type: string
                            seconds:
                              description: How long it took.
                              format: int64
                              type: integer
                          required:
                          - name
                          - seconds
                          type: object
                        type: array
                        x-kubernetes-list-type: atomic
                      waiting:
                        description: What that step waits for.
                        type: string
                    required:
                    - members
                    - startedAt
                    - step
                    - stepStartedAt
                    type: object
                  schedule:
                    description: Schedule and time zone from which the times of the
                      next drills were computed.
                    type: string
                type: object
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a ProtectionPolicy''s name has at most 63 characters: it is a
            label of its snapshots'
          rule: size(self.metadata.name) <= 63
    served: true
    storage: true
    subresources:
      status: {}
