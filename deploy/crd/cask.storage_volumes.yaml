---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: volumes.cask.storage
spec:
  group: cask.storage
  names:
    kind: Volume
    listKind: VolumeList
    plural: volumes
    shortNames:
    - cvol
    singular: volume
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.claim
      name: Claim
      type: string
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .status.inSync
      name: In Sync
      type: string
    - jsonPath: .status.voting
      name: Voting
      type: string
    - jsonPath: .status.level
      name: Level
      type: string
    - jsonPath: .status.exposed
      name: Exposed
      type: integer
    - jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .spec.size
      name: Wanted
      priority: 1
      type: string
    - jsonPath: .spec.consistency
      name: Consistency
      priority: 1
      type: string
    - jsonPath: .spec.zones
      name: Zones
      priority: 1
      type: string
    - jsonPath: .spec.minVoters
      name: Min Voters
      priority: 1
      type: integer
    - jsonPath: .status.change
      name: Change
      priority: 1
      type: string
    - jsonPath: .status.target.node
      name: Target
      type: string
    - jsonPath: .spec.attachment.node
      name: Attached
      type: string
    - jsonPath: .spec.frontend
      name: Frontend
      priority: 1
      type: string
    - jsonPath: .status.target.address
      name: Address
      priority: 1
      type: string
    - jsonPath: .status.epoch
      name: Epoch
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.status=="False")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          Volume is one replicated block device. It backs the PersistentVolumes that have its name
          as their volumeHandle.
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
            description: |-
              Desired state of the volume, which users declare with a StorageClass and a
              PersistentVolumeClaim.
            properties:
              attachment:
                description: |-
                  The one node that may use the volume now. Set by the CSI controller. The target
                  admits no other host.
                properties:
                  id:
                    description: Unique ID of this attachment. A host that reconnects
                      with an older ID is rejected.
                    maxLength: 64
                    minLength: 1
                    pattern: ^[^:]+$
                    type: string
                  node:
                    description: Name of the node.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[^:]+$
                    type: string
                  readOnly:
                    description: Whether the volume is attached read-only.
                    type: boolean
                required:
                - id
                - node
                type: object
              authentication:
                description: |-
                  How a node authenticates to the volume's target. With none (the default when absent),
                  the target checks only the node's name. With nodes, the node must also have the volume's
                  keys (bidirectional DH-HMAC-CHAP). The operator creates the keys in the Secret
                  <volume>-auth in the namespace of the volume's pods. Volumes that are created for PVCs
                  use nodes unless their StorageClass sets none.
                enum:
                - none
                - nodes
                type: string
              authenticationSecret:
                description: |-
                  Name of the Secret with the CHAP credentials that initiators must present. It is in
                  the namespace of the volume's pods, and has the keys of a Secret of type
                  kubernetes.io/iscsi-chap: node.session.auth.username and node.session.auth.password,
                  and with the suffix _in the credentials that the target presents to the initiators.
                maxLength: 253
                type: string
              burst:
                description: |-
                  For how long the unused part of each limit is saved: 100ms (the default) to 1h. With
                  maxIops 1000 and burst 10s, an idle volume can do 10000 operations at full speed.
                type: string
                x-kubernetes-validations:
                - message: must be from 100ms to 1h; omit it for 100ms
                  rule: duration(self) >= duration('100ms') && duration(self) <= duration('1h')
              claim:
                description: |-
                  PersistentVolumeClaim that the volume was created for, as <namespace>/<name>. Empty
                  when unknown.
                maxLength: 317
                type: string
              clients:
                description: The nodes that may mount the share now.
                items:
                  description: |-
                    VolumeHost is one of several nodes that may write to a volume. The CSI controller adds and removes
                    it, and the operator sets fence.
                  properties:
                    fence:
                      description: |-
                        Why the node is not admitted now. Withdrawn means that the node is lost, and is admitted again
                        if it returns in time. Revoked means that its pods were started elsewhere, so this ID is never
                        admitted again.
                      enum:
                      - Withdrawn
                      - Revoked
                      type: string
                    id:
                      description: Unique ID of this attachment. A host that reconnects
                        with an older ID is rejected.
                      maxLength: 64
                      minLength: 1
                      pattern: ^[^:]+$
                      type: string
                    node:
                      description: Name of the node.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[^:]+$
                      type: string
                    readOnly:
                      description: Whether the volume is attached read-only.
                      type: boolean
                  required:
                  - id
                  - node
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - node
                x-kubernetes-list-type: map
              clone:
                description: |-
                  When a clone or restored volume copies the data of its source. With background (the
                  default), it starts after 10 minutes. With linked, it starts only when the source is
                  deleted.
                enum:
                - background
                - linked
                type: string
              compression:
                default: lz4
                description: Compression algorithm for the data on the replicas.
                enum:
                - lz4
                - zstd
                - "off"
                type: string
              consistency:
                default: quorum
                description: |-
                  Number of replicas that must have a write before it is acknowledged: one, quorum (more
                  than half) or all. With one, status.exposed shows how many writes would be lost with
                  that replica.
                enum:
                - one
                - quorum
                - all
                type: string
              deduplication:
                description: |-
                  Whether equal records of the volume and its snapshots are stored once. It is for archives:
                  writes take about ten times as much CPU time. It needs a recordSize of at least 64Ki.
                type: boolean
              durability:
                default: flush
                description: |-
                  When a write reaches stable storage: flush is at the next flush, as with any disk
                  that has a write cache; always is before the write is acknowledged.
                enum:
                - flush
                - always
                type: string
              encryption:
                description: |-
                  Encryption of the volume's traffic: none (the default) or tls (TLS 1.3). It covers target and
                  replicas, and with authentication nodes also new attachments in user space. Target and replicas
                  authenticate each other in either case. A change restarts the volume's pods one at a time.
                enum:
                - none
                - tls
                type: string
              encryptionAtRest:
                description: |-
                  Whether the extents are encrypted (AES-256-XTS, with a LUKS2 header). When it is turned on
                  later, the replicas are replaced one at a time. It cannot be turned off.
                type: boolean
              encryptionKeySecret:
                description: |-
                  Name of the Secret with the key, in the namespace of the volume's pods. It has the entry key,
                  and during a key change also entries whose names begin with previous. When absent, the
                  operator creates and uses the Secret cask-disk-key.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              frontend:
                default: nvme
                description: |-
                  Protocol between hosts and the volume's target: nvme (NVMe/TCP) or iscsi. Nodes can
                  attach volumes with either. A volume that lists initiators is for them, not for pods.
                enum:
                - nvme
                - iscsi
                type: string
              growAt:
                description: |-
                  How full the file system may get, by bytes or by inodes, before the claim grows: 50% to
                  99%. Defaults to 80%. The claim's annotation cask.storage/grow-at overrides it.
                maxLength: 32
                type: string
              growBy:
                description: |-
                  How much the claim grows in one step: a percentage of its capacity, or a size such as 5Gi.
                  Defaults to 20%. The claim's annotation cask.storage/grow-by overrides it.
                maxLength: 32
                type: string
              growTo:
                description: |-
                  Size up to which the claim grows automatically, such as 100Gi. When absent or off, it does
                  not grow. The claim's annotation cask.storage/grow-to overrides it.
                maxLength: 32
                type: string
              initiators:
                description: |-
                  iSCSI names of initiators that are not pods. They may log in while the volume is not
                  attached to a node. A name is not authentication: set authenticationSecret too.
                items:
                  maxLength: 223
                  pattern: ^(iqn|eui|naa)\.[-.:a-z0-9]+$
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: set
              keepDeleted:
                description: |-
                  How long the volume stays in the recycle bin after its claim is deleted. It is purged
                  earlier if another volume needs its space. When absent, the data is deleted with the claim.
                type: string
                x-kubernetes-validations:
                - message: keepDeleted must be at least 1s; omit it to delete the
                    data with the claim
                  rule: duration(self) >= duration('1s')
              locality:
                description: |-
                  What follows the pod that uses the volume. With target (the default), the target moves to
                  the pod's node at attach. With replica, one replica follows too. With strict, the only
                  replica and the pod stay on preferredNode. With none, nothing moves.
                enum:
                - none
                - target
                - replica
                - strict
                type: string
              maxBps:
                anyOf:
                - type: integer
                - type: string
                description: |-
                  Limit for reads and writes together, in bytes per second: 10M to 1Ti. Unlimited when absent
                  or 0.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must be from 10M (the least that a file system needs) to
                    1Ti, or 0 for no limit
                  rule: '[quantity(string(self))].all(q, q == quantity(''0'') || !q.isLessThan(quantity(''10M''))
                    && !q.isGreaterThan(quantity(''1Ti'')))'
              maxIops:
                description: |-
                  Limit for reads and writes together, in operations per second: 100 to 10000000. Unlimited
                  when absent or 0.
                format: int64
                type: integer
                x-kubernetes-validations:
                - message: must be from 100 (the least that a file system needs) to
                    10000000, or 0 for no limit
                  rule: self == 0 || self >= 100 && self <= 10000000
              maxReadBps:
                anyOf:
                - type: integer
                - type: string
                description: Limit for reads, with the same values as maxBps.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must be from 10M (the least that a file system needs) to
                    1Ti, or 0 for no limit
                  rule: '[quantity(string(self))].all(q, q == quantity(''0'') || !q.isLessThan(quantity(''10M''))
                    && !q.isGreaterThan(quantity(''1Ti'')))'
              maxReadIops:
                description: Limit for reads, with the same values as maxIops.
                format: int64
                type: integer
                x-kubernetes-validations:
                - message: must be from 100 (the least that a file system needs) to
                    10000000, or 0 for no limit
                  rule: self == 0 || self >= 100 && self <= 10000000
              maxWriteBps:
                anyOf:
                - type: integer
                - type: string
                description: Limit for writes, with the same values as maxBps.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must be from 10M (the least that a file system needs) to
                    1Ti, or 0 for no limit
                  rule: '[quantity(string(self))].all(q, q == quantity(''0'') || !q.isLessThan(quantity(''10M''))
                    && !q.isGreaterThan(quantity(''1Ti'')))'
              maxWriteIops:
                description: Limit for writes and discards, with the same values as
                  maxIops.
                format: int64
                type: integer
                x-kubernetes-validations:
                - message: must be from 100 (the least that a file system needs) to
                    10000000, or 0 for no limit
                  rule: self == 0 || self >= 100 && self <= 10000000
              minVoters:
                description: |-
                  Minimum number of voting replicas. Below it, I/O is suspended instead of continuing
                  without the failed replicas. Defaults to more than half of replicas.
                format: int32
                maximum: 7
                minimum: 1
                type: integer
              moveToPool:
                description: |-
                  Whether replicas in other pools move to spec.pool, one at a time. Otherwise spec.pool
                  applies only to new replicas.
                type: boolean
              nfsAllow:
                description: |-
                  Address ranges, in CIDR notation, that may mount the share with plain NFS 4.1 or 4.2. Their
                  root user is mapped to the ID 65534.
                items:
                  maxLength: 49
                  pattern: ^[0-9a-f.:]+/[0-9]{1,3}$
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: set
              pool:
                description: Name of the StoragePool for the replicas. Any pool when
                  empty.
                maxLength: 50
                type: string
              poolSelector:
                description: Label selector for the StoragePools that may hold replicas.
                  Any pool when absent.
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
              preferredNode:
                description: |-
                  Node that the first consumer was scheduled to. A replica and the target are placed
                  there if possible.
                type: string
              readOnly:
                description: |-
                  Whether the volume serves the data of its source and rejects writes. Such a volume is a
                  linked clone, and several nodes can use it.
                type: boolean
              readers:
                description: The nodes that may use a readOnly volume now. Set by
                  the CSI controller.
                items:
                  description: VolumeAttachment allows one node to use a volume.
                  properties:
                    id:
                      description: Unique ID of this attachment. A host that reconnects
                        with an older ID is rejected.
                      maxLength: 64
                      minLength: 1
                      pattern: ^[^:]+$
                      type: string
                    node:
                      description: Name of the node.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[^:]+$
                      type: string
                    readOnly:
                      description: Whether the volume is attached read-only.
                      type: boolean
                  required:
                  - id
                  - node
                  type: object
                maxItems: 24
                type: array
                x-kubernetes-list-map-keys:
                - node
                x-kubernetes-list-type: map
              recordSize:
                default: 8Ki
                description: |-
                  Unit in which the replicas read, checksum, compress and write data. For a smaller write
                  they must read the rest of the record (read-modify-write).
                enum:
                - 4Ki
                - 8Ki
                - 16Ki
                - 32Ki
                - 64Ki
                - 128Ki
                type: string
              replaceAfter:
                description: |-
                  How long the node of a replica may be unavailable before the replica is replaced by a
                  new one on another node. When absent, a replica is replaced only when its node is
                  removed from the cluster. The same time applies to a failed or missing disk, but there
                  it defaults to 10 minutes.
                type: string
                x-kubernetes-validations:
                - message: replaceAfter must be at least 1s; omit it to wait indefinitely
                  rule: duration(self) >= duration('1s')
              replicas:
                default: 3
                description: |-
                  Number of replicas, each on a different node. It can change at any time: a new replica
                  is rebuilt before it votes, and a removed one loses its vote before its pod and its
                  extent are deleted.
                format: int32
                maximum: 7
                minimum: 1
                type: integer
              share:
                description: |-
                  Whether the volume is a file system that several nodes share. Its attachment is then that of
                  the share's pod.
                type: boolean
              shareService:
                description: Type of the Service for plain NFS and SMB. Defaults to
                  ClusterIP.
                enum:
                - ClusterIP
                - NodePort
                - LoadBalancer
                type: string
              size:
                anyOf:
                - type: integer
                - type: string
                description: |-
                  Size of the block device that the application sees, in bytes; a multiple of 1Mi. It
                  can grow at any time. A larger size that the volume has not reached yet can be
                  lowered again, down to status.size. (CEL does not treat some sizes from 100Ti as
                  integers; these are accepted unchecked.)
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: size must be a positive multiple of 1Mi
                  rule: 'quantity(string(self)).compareTo(quantity(''1Mi'')) >= 0
                    && (quantity(string(self)).isInteger() ? quantity(string(self)).asInteger()
                    % 1048576 == 0 : quantity(string(self)).compareTo(quantity(''1Ti''))
                    >= 0)'
              sleepAfter:
                description: |-
                  How long the volume must be unused before it sleeps: it then has no pods until something
                  needs it. When absent, the volume never sleeps. Volumes that are created for PVCs have 10m
                  unless their StorageClass sets another value.
                type: string
                x-kubernetes-validations:
                - message: sleepAfter must be at least 10s; omit it to keep the volume
                    awake
                  rule: duration(self) >= duration('10s')
              smbOwner:
                description: User and group that all SMB accounts act as, as UID:GID.
                  Defaults to 1000:1000.
                pattern: ^[0-9]{1,10}:[0-9]{1,10}$
                type: string
              smbSecret:
                description: |-
                  Name of the Secret with the accounts for SMB, in the namespace of the volume's pods. Each key
                  is a user name, and its value the password. When absent, there is no SMB server.
                maxLength: 253
                type: string
              source:
                description: |-
                  Snapshot that the volume is cloned or restored from. The volume can be used immediately,
                  and copies the data in the background. Without a source the volume starts empty.
                properties:
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of the snapshot. The volume has at least this
                      size.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  snapshot:
                    description: Name of the Snapshot, or ID of the backup.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - size
                - snapshot
                type: object
              writers:
                description: |-
                  The nodes that may write to a raw block volume with ReadWriteMany now, in place of an
                  attachment.
                items:
                  description: |-
                    VolumeHost is one of several nodes that may write to a volume. The CSI controller adds and removes
                    it, and the operator sets fence.
                  properties:
                    fence:
                      description: |-
                        Why the node is not admitted now. Withdrawn means that the node is lost, and is admitted again
                        if it returns in time. Revoked means that its pods were started elsewhere, so this ID is never
                        admitted again.
                      enum:
                      - Withdrawn
                      - Revoked
                      type: string
                    id:
                      description: Unique ID of this attachment. A host that reconnects
                        with an older ID is rejected.
                      maxLength: 64
                      minLength: 1
                      pattern: ^[^:]+$
                      type: string
                    node:
                      description: Name of the node.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[^:]+$
                      type: string
                    readOnly:
                      description: Whether the volume is attached read-only.
                      type: boolean
                  required:
                  - id
                  - node
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - node
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: at most 24 nodes can write
                  rule: size(self) <= 24
              zones:
                description: |-
                  Zones that the quorum is counted in, by the nodes' label topology.kubernetes.io/zone:
                  local is more than half of the replicas in the target's zone, each is more than half
                  in every zone. When empty, all replicas count, whatever their zone.
                enum:
                - ""
                - local
                - each
                type: string
            required:
            - size
            type: object
            x-kubernetes-validations:
            - message: set pool or poolSelector, not both
              rule: '!(has(self.pool) && has(self.poolSelector))'
            - message: durability, compression and recordSize cannot change yet
              rule: self.durability == oldSelf.durability && self.compression == oldSelf.compression
                && self.recordSize == oldSelf.recordSize
            - message: 'zones are for consistency quorum: one and all count replicas
                in any zone'
              rule: '!has(self.zones) || size(self.zones) == 0 || self.consistency
                == ''quorum'''
            - message: minVoters must not be more than replicas
              rule: '!has(self.minVoters) || self.minVoters <= self.replicas'
            - message: frontend cannot change
              rule: self.frontend == oldSelf.frontend
            - message: 'authentication cannot change: copy the data to a volume of
                another StorageClass'
              rule: '(has(self.authentication) ? self.authentication : ''none'') ==
                (has(oldSelf.authentication) ? oldSelf.authentication : ''none'')'
            - message: authentication nodes is only for frontend nvme
              rule: '!has(self.authentication) || self.authentication == ''none''
                || self.frontend == ''nvme'''
            - message: 'initiators and authenticationSecret are for frontend iscsi:
                with frontend nvme only attached nodes may connect'
              rule: self.frontend == 'iscsi' || !has(self.initiators) && !has(self.authenticationSecret)
            - message: 'source cannot change: create another volume'
              rule: has(self.source) == has(oldSelf.source) && (!has(self.source)
                || self.source.snapshot == oldSelf.source.snapshot && quantity(string(self.source.size)).compareTo(quantity(string(oldSelf.source.size)))
                == 0)
            - message: 'readOnly cannot change: create another volume'
              rule: (has(self.readOnly) && self.readOnly) == (has(oldSelf.readOnly)
                && oldSelf.readOnly)
            - message: a readOnly volume has a source, and readers in place of an
                attachment
              rule: 'has(self.readOnly) && self.readOnly ? has(self.source) && !has(self.attachment)
                : !has(self.readers)'
            - message: locality strict needs replicas 1 and a preferredNode
              rule: '!has(self.locality) || self.locality != ''strict'' || self.replicas
                == 1 && has(self.preferredNode) && size(self.preferredNode) > 0'
            - message: 'locality cannot become strict: clone the claim into a StorageClass
                with locality strict'
              rule: '!has(self.locality) || self.locality != ''strict'' || has(oldSelf.locality)
                && oldSelf.locality == ''strict'''
            - message: writers exclude an attachment, readOnly and share
              rule: '!has(self.writers) || !has(self.attachment) && !has(self.readers)
                && !(has(self.readOnly) && self.readOnly) && !(has(self.share) &&
                self.share)'
            - message: a share needs authentication nodes, and cannot be readOnly
              rule: '!(has(self.share) && self.share) || has(self.authentication)
                && self.authentication == ''nodes'' && !(has(self.readOnly) && self.readOnly)'
            - message: only a share has clients
              rule: '!has(self.clients) || has(self.share) && self.share'
            - message: 'encryption cannot become tls while a share has clients, which
                have mounted it without: stop the pods that use it first'
              rule: '!has(self.clients) || !has(self.encryption) || self.encryption
                != ''tls'' || has(oldSelf.encryption) && oldSelf.encryption == ''tls'''
            - message: 'encryptionAtRest cannot be turned off: clone the claim into
                another StorageClass'
              rule: has(self.encryptionAtRest) && self.encryptionAtRest || !(has(oldSelf.encryptionAtRest)
                && oldSelf.encryptionAtRest)
            - message: encryptionKeySecret needs encryptionAtRest
              rule: '!has(self.encryptionKeySecret) || has(self.encryptionAtRest)
                && self.encryptionAtRest'
            - message: 'deduplication cannot change: clone the claim into another
                StorageClass'
              rule: (has(self.deduplication) && self.deduplication) == (has(oldSelf.deduplication)
                && oldSelf.deduplication)
            - message: deduplication needs a recordSize of 64Ki or 128Ki
              rule: '!(has(self.deduplication) && self.deduplication) || self.recordSize
                in [''64Ki'', ''128Ki'']'
          status:
            description: |-
              Observed state of the volume. The fields epoch, holder, initialized, lostEpoch,
              voters, level, voterZones, localZone and refused are the replication record: they
              change by compare-and-swap only, and editing them by hand loses data.
            properties:
              change:
                description: Change of the consistency level or of the voters that
                  is in progress.
                type: string
              conditions:
                description: Conditions of the volume.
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
              described:
                description: |-
                  What the extents say about the volume's claim, for a recovery from the disks alone. Absent
                  until a target has described the volume to its replicas.
                type: string
              epoch:
                description: Fencing generation of the newest target.
                format: int64
                minimum: 0
                type: integer
              exposed:
                description: |-
                  Order of magnitude of the acknowledged operations that only one replica had at some time
                  during the last few seconds. They would have been lost with that replica.
                format: int64
                type: integer
              holder:
                description: Target instance that acquired the epoch.
                type: string
              inSync:
                description: Replicas in sync out of all replicas, such as "2/3".
                type: string
              initialized:
                description: |-
                  Whether the volume may have data. Set before the first write is accepted; after that, an
                  empty replica does not count for the quorum.
                type: boolean
              level:
                description: 'Consistency level that is in effect now: one, quorum,
                  all, local or each.'
                type: string
              localZone:
                description: Zone whose voters count at the level local.
                type: string
              locality:
                description: Where the volume is used, or was used last. Written by
                  the operator.
                properties:
                  attachment:
                    description: ID of its attachment. Empty after the volume was
                      detached.
                    type: string
                  failover:
                    description: Whether the attachment replaced that of a lost node.
                    type: boolean
                  message:
                    description: Why the target is not on the attached node. Empty
                      when it is.
                    type: string
                  node:
                    description: Name of the node.
                    type: string
                  since:
                    description: When the volume was attached or detached.
                    format: date-time
                    type: string
                required:
                - node
                type: object
              lostEpoch:
                description: |-
                  Epoch of the last recovery that may have lost acknowledged writes that were not
                  flushed; 0 if there was none. Hosts that had the volume open before it get I/O
                  errors.
                format: int64
                minimum: 0
                type: integer
              move:
                description: The last request to move a replica, for locality or rebalancing,
                  and its result.
                properties:
                  ended:
                    description: When the move ended. Absent while it is in progress.
                    format: date-time
                    type: string
                  failed:
                    description: Why the move was given up.
                    type: string
                  node:
                    description: Name of the node that it moves to.
                    type: string
                  pool:
                    description: Name of the StoragePool that it moves to.
                    type: string
                  reason:
                    description: 'Why it moves: Locality or Rebalance.'
                    type: string
                  replacement:
                    description: ID of the new replica. Empty until the move begins.
                    type: string
                  replica:
                    description: ID of the replica that moves.
                    type: string
                  requested:
                    description: When the move was requested.
                    format: date-time
                    type: string
                required:
                - node
                - pool
                - reason
                - replica
                type: object
              nextReplica:
                description: Number for the ID of the next replica.
                format: int32
                type: integer
              provisioning:
                description: |-
                  UID of this object while the volume is known to be new and its claim has never been
                  bound. If the claim is deleted in that time, the operator deletes the Volume.
                type: string
              refused:
                description: |-
                  Why targets reject this replication record: replicas or a running target know a newer
                  one. Restore the newest record, then clear this field.
                type: string
              repair:
                description: The last request to repair replicas that differ, and
                  its result.
                properties:
                  dryRun:
                    description: Whether to compare the replicas and their snapshots
                      without changing anything.
                    type: boolean
                  ended:
                    description: True when the request has ended. The remaining fields
                      are its result.
                    type: boolean
                  failed:
                    description: |-
                      Why the replicas are not confirmed to be identical. Empty when a comparison has
                      confirmed that they are.
                    type: string
                  found:
                    description: Replicas that differed before the repair, and where.
                    items:
                      description: VolumeDifference says where the content of a replica
                        differs from that of the others.
                      properties:
                        bytes:
                          description: Number of bytes that differ.
                          format: int64
                          type: integer
                        extents:
                          description: Ranges that differ, as offset+length in bytes.
                          maxLength: 2048
                          type: string
                        id:
                          description: ID of the replica.
                          type: string
                      required:
                      - bytes
                      - extents
                      - id
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - id
                    x-kubernetes-list-type: map
                  from:
                    description: ID of the replica whose data is correct. When empty,
                      the data of the majority is used.
                    type: string
                  oldCopiesFrom:
                    description: ID of the replica whose old copies are used where
                      no replica in sync can read the current data.
                    type: string
                  repairedBytes:
                    description: Number of bytes that were rewritten.
                    format: int64
                    type: integer
                  request:
                    description: Identifies the request. Each value triggers one repair.
                    minLength: 1
                    type: string
                  snapshots:
                    description: UIDs of the Snapshots that differ between replicas.
                      They are compared after a successful repair, and in a dry run.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  snapshotsFailed:
                    description: Why some snapshots were not compared.
                    type: string
                  undecided:
                    description: True when nothing was changed because the request
                      must name a replica.
                    type: boolean
                required:
                - request
                type: object
              replicas:
                description: Replicas of the volume, including those that are being
                  removed.
                items:
                  description: |-
                    VolumeReplica is one copy of the volume. The operator writes id, node, pool, zone,
                    address, leaving and releasing; the target writes state, reason, message and keyID; the IO
                    container writes reservedBytes and released.
                  properties:
                    address:
                      description: Address of the replica's Service, as host:port.
                      type: string
                    disk:
                      description: ID of the disk that has the extent, in a pool of
                        devices.
                      type: string
                    id:
                      description: 'Identifier of the replica, unique within the volume
                        and never reused: r0, r1, …'
                      type: string
                    keyID:
                      description: |-
                        ID of the key that the extent needs, or none if it is not encrypted. Absent until the replica
                        has reported it, and without spec.encryptionAtRest.
                      maxLength: 64
                      type: string
                    leaving:
                      description: |-
                        Why this replica is being removed from the volume. Empty when it is not. The target
                        removes it from the voters, and it cannot become a voter again while this field is set.
                        The operator clears the field only while the replica still votes.
                      type: string
                    message:
                      description: Explanation of the state, or progress of the replica.
                      type: string
                    node:
                      description: Name of the node that has the replica.
                      type: string
                    pool:
                      description: Name of the StoragePool that has the replica's
                        extent.
                      type: string
                    reason:
                      description: Short reason for the state.
                      type: string
                    released:
                      description: |-
                        Whether the extent is permanently deleted. The IO container of node and pool deletes
                        the extent and then sets this field. It does so only while this entry names its own
                        node and pool, and only in two cases: the Volume has a deletionTimestamp and its
                        condition Deleting is True with reason ReleasingExtents; or the entry is releasing
                        and not among the voters. By then the operator has seen that the replica's last pod
                        is gone. An extent that does not exist counts as deleted. When every entry is
                        released, or its node is no longer in the cluster, the operator removes the
                        finalizer. Nothing else ever causes an extent to be deleted, not even the absence of
                        the Volume.
                      type: boolean
                    releasing:
                      description: |-
                        Whether the extent may be deleted: the replica is leaving, is no longer a voter, and has
                        no pod.
                      type: boolean
                    reservedBytes:
                      description: |-
                        Space that the pool reserves for the replica, including the space for its snapshots.
                        Absent while that is no more than the volume itself needs. A new replica gets the same
                        amount.
                      format: int64
                      type: integer
                    state:
                      description: |-
                        State of the replica as the target sees it: InSync, CatchingUp, Rebuilding, Offline,
                        Failed or Unknown.
                      type: string
                    zone:
                      description: Zone of the node, from its label topology.kubernetes.io/zone.
                      type: string
                  required:
                  - id
                  - node
                  - pool
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - id
                x-kubernetes-list-type: map
              reservations:
                description: |-
                  Persistent reservations that must survive a restart of the target, as hosts requested,
                  in the format of its frontend. Only the holder writes them.
                maxLength: 65536
                type: string
              rollback:
                description: The last request to roll back to a snapshot.
                properties:
                  ended:
                    description: Whether the target has finished. Until then no node
                      can attach the volume.
                    type: boolean
                  failed:
                    description: Why the rollback failed.
                    type: string
                  snapshot:
                    description: Name of the Snapshot.
                    type: string
                  startDeadline:
                    description: |-
                      Time after which the rollback must not begin, so that a status restored from a backup
                      does not repeat it. A rollback that has begun is finished at any time.
                    format: date-time
                    type: string
                  uid:
                    description: UID of the Snapshot.
                    type: string
                required:
                - snapshot
                - uid
                type: object
              savings:
                description: Space that compression and deduplication save on each
                  replica. Absent while there is no data.
                properties:
                  compressionBytes:
                    description: Bytes of that data that compression saves.
                    format: int64
                    type: integer
                  dataBytes:
                    description: Size of the records that have data, in bytes.
                    format: int64
                    type: integer
                  deduplicationBytes:
                    description: Bytes that deduplication saves, in the volume and
                      its snapshots.
                    format: int64
                    type: integer
                  tableFull:
                    description: Whether the deduplication table has reached its limit.
                      It then takes no new records.
                    type: boolean
                required:
                - compressionBytes
                - dataBytes
                type: object
              scrubbed:
                description: When the last scrub ended that the volume was woken for.
                format: date-time
                type: string
              share:
                description: Where the share is served. Absent for other volumes.
                properties:
                  address:
                    description: |-
                      Address for nodes, as host:port. It belongs to a Service that outlives the pod. Written by the
                      operator.
                    type: string
                  clients:
                    description: |-
                      IDs of the clients that may be connected. An ID is added before its node is admitted, and
                      removed only after the server has finished that node's last request.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: set
                  node:
                    description: Name of the node that the pod runs on.
                    type: string
                  pod:
                    description: Name of the share's pod.
                    type: string
                type: object
              size:
                anyOf:
                - type: integer
                - type: string
                description: Size that hosts may use now. It becomes spec.size when
                  every replica has space for it.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              sleep:
                description: Whether the volume sleeps, or why it does not. Absent
                  without spec.sleepAfter.
                properties:
                  drained:
                    description: Cordoned nodes whose drain the volume has allowed
                      while it was asleep.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: set
                  generation:
                    description: |-
                      Generation of the Volume when that period began. Each attachment raises the generation, so
                      it shows a use that the operator did not see.
                    format: int64
                    type: integer
                  message:
                    description: Explanation of the reason.
                    type: string
                  phase:
                    description: Awake, FallingAsleep, Asleep or Waking.
                    type: string
                  reason:
                    description: 'What keeps the volume awake. While it is asleep:
                      what it will wake for when it has its turn.'
                    type: string
                  since:
                    description: When the phase began.
                    format: date-time
                    type: string
                  task:
                    description: 'Work that the volume was woken for in its turn:
                      Repair, Compare, Scrub, Drop or Describe.'
                    type: string
                  unusedSince:
                    description: Start of the latest period in which the volume was
                      not in use.
                    format: date-time
                    type: string
                  unusedUntil:
                    description: End of that period. Absent while it lasts.
                    format: date-time
                    type: string
                required:
                - phase
                - since
                type: object
              source:
                description: Source of a clone or restored volume. Absent for a volume
                  that started empty.
                properties:
                  address:
                    description: Address at which that volume's target serves its
                      snapshots, as host:port.
                    type: string
                  copied:
                    description: |-
                      Whether everything is copied. The snapshot is then no longer needed. Written by the
                      target.
                    type: boolean
                  remaining:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Amount of data that is not copied yet, and is still read from the snapshot. Written by
                      the target.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  seq:
                    description: Sequence number of the snapshot in the history of
                      that volume.
                    format: int64
                    type: integer
                  urgent:
                    description: |-
                      Whether the snapshot is deleted, so that copying starts immediately. Otherwise it starts
                      after some minutes, so volumes that exist only for a backup copy nothing.
                    type: boolean
                  volume:
                    description: Name of the Volume that the snapshot was taken from.
                    type: string
                required:
                - address
                - seq
                - volume
                type: object
              state:
                description: 'Summary of the conditions: Pending, Healthy, Degraded,
                  Suspended, Asleep or Deleting.'
                type: string
              target:
                description: |-
                  Where the volume is served. The target writes it in the same update that acquires its
                  epoch.
                properties:
                  address:
                    description: |-
                      Address of the frontend, as host:port. It belongs to a Service that outlives the pod.
                      Written by the operator.
                    type: string
                  attachment:
                    description: |-
                      ID of the only attachment whose hosts may be connected to this target. The hosts of
                      all others have been disconnected. It is set before the first host of an attachment
                      is admitted, and cleared only after the last one was disconnected: when empty, this
                      target serves no host.
                    type: string
                  keys:
                    description: |-
                      ID of the oldest attachment and a digest of the keys that it received, as ID:digest.
                      Written by the operator.
                    type: string
                  node:
                    description: Name of the node that the target's pod runs on.
                    type: string
                  pod:
                    description: Name of the target's pod.
                    type: string
                  tls:
                    description: Whether the target accepts TLS from nodes. Those
                      of v0.2.0 and earlier do not.
                    type: boolean
                  writers:
                    description: |-
                      IDs of the entries of spec.writers whose hosts may be connected, with the same promise as
                      attachment.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: set
                  zone:
                    description: Zone of the node. Written by the operator.
                    type: string
                type: object
              verification:
                description: Result of the last comparison of the replicas.
                properties:
                  comparedBytes:
                    description: Bytes of data that were read because the block pointers
                      differ.
                    format: int64
                    type: integer
                  differ:
                    description: Replicas whose content differs from that of most
                      others, and where. A replica stays listed until it is compared
                      again.
                    items:
                      description: VolumeDifference says where the content of a replica
                        differs from that of the others.
                      properties:
                        bytes:
                          description: Number of bytes that differ.
                          format: int64
                          type: integer
                        extents:
                          description: Ranges that differ, as offset+length in bytes.
                          maxLength: 2048
                          type: string
                        id:
                          description: ID of the replica.
                          type: string
                      required:
                      - bytes
                      - extents
                      - id
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - id
                    x-kubernetes-list-type: map
                  ended:
                    description: When the comparison ended.
                    format: date-time
                    type: string
                  failed:
                    description: Why the comparison was not completed. Empty when
                      it was.
                    type: string
                  heldBytes:
                    description: Bytes that the data occupies on all replicas.
                    format: int64
                    type: integer
                  readBytes:
                    description: Bytes of block pointers that were read.
                    format: int64
                    type: integer
                  release:
                    description: Release of Cask that completed the comparison. After
                      an upgrade, the replicas are compared within an hour.
                    type: string
                  replicas:
                    description: IDs of the replicas that were compared.
                    items:
                      type: string
                    type: array
                  request:
                    description: Last value of the annotation cask.storage/verify
                      that was handled.
                    type: string
                  seq:
                    description: Sequence number of the operation at which the replicas
                      were compared.
                    format: int64
                    type: integer
                  unreadableBytes:
                    description: Bytes of that data that at least one replica could
                      not read.
                    format: int64
                    type: integer
                required:
                - comparedBytes
                - ended
                - heldBytes
                - readBytes
                - seq
                - unreadableBytes
                type: object
              voterZones:
                additionalProperties:
                  type: string
                description: Zones that the voters are counted in, by replica ID.
                type: object
              voters:
                description: IDs of the replicas that count for the quorum.
                items:
                  type: string
                type: array
              voting:
                description: Voters in sync out of all voters, such as "2/3".
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a Volume''s name starts with a letter, ends with a letter or digit,
            has only lowercase letters, digits and ''-'', and at most 50 of them:
            the names of its pods are derived from it'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$')
        - message: 'a volume can grow, not shrink: copy its data to a smaller volume'
          rule: quantity(string(self.spec.size)).compareTo(quantity(string(oldSelf.spec.size)))
            >= 0 || has(self.status) && has(self.status.size) && quantity(string(self.spec.size)).compareTo(quantity(string(self.status.size)))
            >= 0
        - message: a volume cannot be in use during a rollback
          rule: '!has(self.status) || !has(self.status.rollback) || has(self.status.rollback.ended)
            && self.status.rollback.ended || !has(self.spec.attachment) && !has(self.spec.readers)
            && !has(self.spec.initiators)'
    served: true
    storage: true
    subresources:
      status: {}
