---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: replications.cask.storage
spec:
  group: cask.storage
  names:
    kind: Replication
    listKind: ReplicationList
    plural: replications
    shortNames:
    - crepl
    singular: replication
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.point.number
      name: Point
      type: integer
    - jsonPath: .status.point.time
      name: Point Age
      type: date
    - jsonPath: .spec.store
      name: Store
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          Replication copies a group of PVCs to another cluster, through a BackupStore. Each site has
          one. Deleting it deletes no claim and no point, and promotes nothing.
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
            description: Which PVCs are replicated, and through which store.
            properties:
              interval:
                default: 1m
                description: Time from one point to the next.
                type: string
                x-kubernetes-validations:
                - message: interval must be from 10s to 24h, such as 30s or 5m
                  rule: duration(self) >= duration('10s') && duration(self) <= duration('24h')
              keep:
                default: 30
                description: Number of points that stay in the store. Each can be
                  restored like a backup.
                format: int32
                maximum: 1000
                minimum: 1
                type: integer
              origin:
                description: |-
                  Replication that began the series, as NAMESPACE/NAME, if that differs from this one's
                  namespace and name. A primary in another namespace must list this one in shareWith.
                maxLength: 127
                type: string
                x-kubernetes-validations:
                - message: origin must be NAMESPACE/NAME, such as shop/db
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
              role:
                description: |-
                  Role that this site begins with: primary or standby. A later change has no effect. Only
                  kubectl cask promote, demote and resync change status.phase.
                enum:
                - primary
                - standby
                type: string
              selector:
                description: |-
                  Label selector for the PVCs in the Replication's namespace, at most 32. An empty selector
                  matches all of them. A standby creates the PVCs that the primary has selected.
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
              shareWith:
                description: Other namespaces whose Replications may follow and take
                  over this one's data.
                items:
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 8
                type: array
                x-kubernetes-list-type: set
              snapshotClassName:
                default: cask
                description: VolumeSnapshotClass of the snapshots that keep this site's
                  data before a resync.
                maxLength: 253
                type: string
              storageClassName:
                description: |-
                  StorageClass of the PVCs that a standby creates. Defaults to the class that each has at
                  the primary.
                maxLength: 253
                type: string
              store:
                description: Name of the BackupStore. Both sites must reach the same
                  bucket and prefix through it.
                maxLength: 253
                minLength: 1
                type: string
            required:
            - role
            - selector
            - store
            type: object
            x-kubernetes-validations:
            - message: 'origin cannot change: create another Replication'
              rule: has(self.origin) == has(oldSelf.origin) && (!has(self.origin)
                || self.origin == oldSelf.origin)
          status:
            description: Observed state of the Replication. Written by the operator.
            properties:
              answer:
                description: Result of the last request.
                properties:
                  refused:
                    description: Why the request was refused, or has failed.
                    type: string
                  token:
                    description: Value that status.token had when the request was
                      made.
                    type: string
                required:
                - token
                type: object
              claims:
                description: The PVCs of this site.
                items:
                  description: ReplicatedClaim is the state of one PVC of a Replication.
                  properties:
                    diverged:
                      description: Whether it has data of its own, which only a resync
                        overwrites.
                      type: boolean
                    kept:
                      description: Name of the VolumeSnapshot with the content from
                        before the last resync.
                      type: string
                    name:
                      description: Name of the PersistentVolumeClaim.
                      type: string
                    unpublishedBytes:
                      description: Size of the records that were written here since
                        the last point that this site has.
                      format: int64
                      type: integer
                    volume:
                      description: Name of its Volume.
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              conditions:
                description: 'Conditions of the Replication: Ready, StoreReadable
                  and Intact.'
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
              failure:
                description: Why the last round failed.
                type: string
              idle:
                description: Whether the primary's claims are detached, and unchanged
                  since that point.
                type: boolean
              next:
                description: Earliest time of the next round.
                format: date-time
                type: string
              phase:
                description: Primary, Demoting, Standby, Promoting, Superseded, Refused
                  or Resyncing.
                type: string
              point:
                description: Newest point that this site has published or applied.
                properties:
                  began:
                    description: When they were requested.
                    format: date-time
                    type: string
                  digest:
                    description: Digest of what can change an idle volume.
                    type: string
                  history:
                    description: ID of the first point since the store was last empty,
                      or lost points.
                    type: string
                  id:
                    description: Unique ID of the point.
                    type: string
                  idle:
                    description: Whether no claim was attached at that time.
                    type: boolean
                  members:
                    description: The claims, in the order of their names.
                    items:
                      description: ReplicationMember is a claim in a point.
                      properties:
                        bytes:
                          description: Size that it has in the point.
                          format: int64
                          type: integer
                        claim:
                          description: Name of the PersistentVolumeClaim.
                          type: string
                        volume:
                          description: Name of its Volume at this site.
                          type: string
                      required:
                      - claim
                      - volume
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  number:
                    description: Number of the point in its series.
                    format: int64
                    type: integer
                  owner:
                    description: Site that owns the series.
                    type: string
                  purpose:
                    description: 'Why they are taken: Publish, Pull, Promote or Measure.'
                    type: string
                  released:
                    description: Whether it is the last point of a primary that was
                      demoted.
                    type: boolean
                  round:
                    description: Value of the Snapshots' label cask.storage/round.
                    type: string
                  time:
                    description: When its snapshots were requested, by the clock of
                      the primary.
                    format: date-time
                    type: string
                required:
                - began
                - id
                - members
                - purpose
                - round
                type: object
              round:
                description: The round that is in progress.
                properties:
                  began:
                    description: When they were requested.
                    format: date-time
                    type: string
                  digest:
                    description: Digest of what can change an idle volume.
                    type: string
                  history:
                    description: ID of the first point since the store was last empty,
                      or lost points.
                    type: string
                  id:
                    description: Unique ID of the point.
                    type: string
                  idle:
                    description: Whether no claim was attached at that time.
                    type: boolean
                  members:
                    description: The claims, in the order of their names.
                    items:
                      description: ReplicationMember is a claim in a point.
                      properties:
                        bytes:
                          description: Size that it has in the point.
                          format: int64
                          type: integer
                        claim:
                          description: Name of the PersistentVolumeClaim.
                          type: string
                        volume:
                          description: Name of its Volume at this site.
                          type: string
                      required:
                      - claim
                      - volume
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  number:
                    description: Number of the point in its series.
                    format: int64
                    type: integer
                  owner:
                    description: Site that owns the series.
                    type: string
                  purpose:
                    description: 'Why they are taken: Publish, Pull, Promote or Measure.'
                    type: string
                  released:
                    description: Whether it is the last point of a primary that was
                      demoted.
                    type: boolean
                  round:
                    description: Value of the Snapshots' label cask.storage/round.
                    type: string
                  time:
                    description: When its snapshots were requested, by the clock of
                      the primary.
                    format: date-time
                    type: string
                required:
                - began
                - id
                - members
                - purpose
                - round
                type: object
              site:
                description: Name of this site in the store.
                type: string
              stored:
                description: Newest point that this site has seen in the store.
                properties:
                  history:
                    description: ID of the first point since the store was last empty,
                      or lost points.
                    type: string
                  id:
                    description: Unique ID of the point.
                    type: string
                  idle:
                    description: Whether no claim was attached at that time.
                    type: boolean
                  number:
                    description: Number of the point in its series.
                    format: int64
                    type: integer
                  owner:
                    description: Site that owns the series.
                    type: string
                  released:
                    description: Whether it is the last point of a primary that was
                      demoted.
                    type: boolean
                  time:
                    description: When its snapshots were requested, by the clock of
                      the primary.
                    format: date-time
                    type: string
                required:
                - id
                type: object
              takeover:
                description: The promotion that is in progress, or that the store
                  has not recorded yet.
                properties:
                  applied:
                    description: Whether the volumes have their final content.
                    type: boolean
                  force:
                    description: Whether that site need not have released the series.
                    type: boolean
                  from:
                    description: Site that the series is taken from. If another one
                      has it, the promotion fails.
                    type: string
                  id:
                    description: ID of the present attempt to record it in the store.
                    type: string
                  local:
                    description: Whether the promotion uses the data of this site,
                      and does not wait for the store.
                    type: boolean
                  phase:
                    description: Phase that the Replication had before.
                    type: string
                required:
                - id
                - phase
                type: object
              token:
                description: |-
                  Value that the next request must name. It changes with each request and each phase, so
                  a request that is applied again has no effect.
                type: string
              verification:
                description: How far the verification of the stored points is. The
                  primary verifies them.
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
        x-kubernetes-validations:
        - message: a Replication's name has at most 63 characters
          rule: size(self.metadata.name) <= 63
    served: true
    storage: true
    subresources:
      status: {}
