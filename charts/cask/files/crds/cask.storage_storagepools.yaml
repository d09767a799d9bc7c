---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: storagepools.cask.storage
spec:
  group: cask.storage
  names:
    kind: StoragePool
    listKind: StoragePoolList
    plural: storagepools
    shortNames:
    - csp
    singular: storagepool
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.readyNodes
      name: Nodes
      type: string
    - jsonPath: .status.capacity
      name: Capacity
      type: string
    - jsonPath: .status.available
      name: Available
      type: string
    - jsonPath: .status.replicas
      name: Replicas
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .spec.directory
      name: Directory
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: StoragePool is a set of directories or disks on nodes that store
          replicas.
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
            description: Where on the nodes Cask may store data.
            properties:
              devices:
                description: Raw disks for the data. When absent, the data is in the
                  directory.
                properties:
                  match:
                    description: Blank devices to propose in the status. They are
                      used only when paths lists them.
                    properties:
                      minSize:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Minimum size.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      models:
                        description: The model name must contain one of these strings
                          (case-insensitive).
                        items:
                          type: string
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      rotational:
                        description: True for hard disks, false for SSDs.
                        type: boolean
                    type: object
                  paths:
                    description: |-
                      Devices to use if they are blank, in /dev/disk/by-id, by-path or by-partlabel. Names may
                      have the wildcards * and ?. Cask never wipes a device.
                    items:
                      maxLength: 280
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: 'a path must look like /dev/disk/by-id/NAME, or be
                        in by-path or by-partlabel, with only * and ? as wildcards:
                        names like /dev/sdb change between boots'
                      rule: self.all(p, p.matches('^/dev/disk/by-(id|path|partlabel)/[^/[:space:][]+$'))
                type: object
              directory:
                description: |-
                  Directory for the data, as an absolute path that is the same on every selected node.
                  With devices it holds only sockets and locks.
                maxLength: 255
                pattern: ^/([^/]+/)*[^/]+$
                type: string
                x-kubernetes-validations:
                - message: the directory must not have . or .. in its path
                  rule: '!self.split(''/'').exists(p, p == ''.'' || p == ''..'')'
                - message: the directory of a pool cannot change; create a second
                    pool
                  rule: self == oldSelf
              engine:
                default: File
                description: |-
                  Storage engine that provides extents. File stores each one as a sparse file. VhostUser
                  serves these files through qemu-storage-daemon. SPDK stores logical volumes. ZFS stores
                  zvols on the ZFS of the node's kernel, below the dataset that is mounted at the directory.
                enum:
                - File
                - VhostUser
                - SPDK
                - ZFS
                type: string
                x-kubernetes-validations:
                - message: the engine of a pool cannot change; create a second pool
                  rule: self == oldSelf
              evacuate:
                description: |-
                  Names of nodes and IDs of disks to evacuate. They get no new replicas. Each replica on
                  them is removed when its replacement is in sync elsewhere.
                items:
                  maxLength: 253
                  type: string
                maxItems: 1024
                type: array
                x-kubernetes-list-type: atomic
              nodeSelector:
                description: Label selector for the nodes of the pool. All nodes when
                  absent.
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
              overcommitPercent:
                default: 100
                description: |-
                  Percentage of the space after reservePercent that may be reserved for volumes. 100 means
                  no overcommit.
                format: int32
                maximum: 10000
                minimum: 100
                type: integer
              polling:
                description: |-
                  Whether busy replicas poll their vhost-user back end, which costs CPU time. A change
                  applies to a replica when it connects again.
                type: boolean
              rebalance:
                description: How replicas are spread over the nodes. When absent,
                  they move only on request.
                properties:
                  automatic:
                    description: Whether the operator rebalances the pool. Otherwise
                      only kubectl cask rebalance does.
                    type: boolean
                  movesAtOnce:
                    description: |-
                      Number of replicas that move into or within the pool at the same time, for rebalancing
                      and for locality. Defaults to 2.
                    format: int32
                    maximum: 32
                    minimum: 1
                    type: integer
                  tolerancePercent:
                    description: |-
                      Largest difference between the usage of two nodes that needs no move, in percentage
                      points. Defaults to 10.
                    format: int32
                    maximum: 99
                    minimum: 1
                    type: integer
                type: object
              reservePercent:
                default: 10
                description: |-
                  Percentage of the directory's file system that is kept as headroom, and never reserved
                  for volumes.
                format: int32
                maximum: 90
                minimum: 0
                type: integer
              spdk:
                description: Settings of the engine SPDK.
                properties:
                  cpus:
                    default: "0"
                    description: Numbers of the CPUs that SPDK runs on, such as "2"
                      or "2,4-5".
                    pattern: ^[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*$
                    type: string
                  hugepages:
                    description: Whether that memory is in hugepages of 2 MiB, which
                      the nodes must have.
                    type: boolean
                  image:
                    description: Image that has spdk_tgt, version 26.01 or later,
                      in its PATH.
                    minLength: 1
                    type: string
                  memory:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 1Gi
                    description: Memory that SPDK allocates when it starts.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: memory must be at least 1Gi
                      rule: quantity(string(self)).compareTo(quantity('1Gi')) >= 0
                  mode:
                    default: Interrupt
                    description: Interrupt lets SPDK sleep when there is no work.
                      Poll keeps the CPUs busy at all times.
                    enum:
                    - Interrupt
                    - Poll
                    type: string
                  protocol:
                    default: blk
                    description: Type of the vhost-user device.
                    enum:
                    - blk
                    - scsi
                    type: string
                required:
                - image
                type: object
                x-kubernetes-validations:
                - message: SPDK serves protocol scsi only in mode Poll
                  rule: self.protocol != 'scsi' || self.mode == 'Poll'
              tolerations:
                description: |-
                  Taints of the pool's nodes that volumes tolerate. A node gets no new replicas if it has
                  another taint that prevents scheduling.
                items:
                  description: |-
                    Toleration is a taint that the pods of volumes tolerate. It is like the toleration of a
                    pod, but always names its taint and has no time limit: a toleration of every taint would
                    bring pods back to a node that is being drained.
                  properties:
                    effect:
                      description: Effect of the taint. Any effect when absent.
                      enum:
                      - NoSchedule
                      - PreferNoSchedule
                      - NoExecute
                      type: string
                    key:
                      description: Key of the taint.
                      maxLength: 317
                      minLength: 1
                      pattern: ^([a-z0-9]([-.a-z0-9]*[a-z0-9])?/)?[A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?$
                      type: string
                    operator:
                      description: |-
                        How the value is compared: Exists matches any value, Equal matches the given one.
                        Defaults to Equal.
                      enum:
                      - Exists
                      - Equal
                      type: string
                    value:
                      description: Value of the taint, for the operator Equal.
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?)?$
                      type: string
                  required:
                  - key
                  type: object
                  x-kubernetes-validations:
                  - message: 'operator Exists matches any value: remove the value,
                      or set operator Equal'
                    rule: '!has(self.value) || size(self.value) == 0 || !has(self.operator)
                      || self.operator != ''Exists'''
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
            required:
            - directory
            type: object
            x-kubernetes-validations:
            - message: a pool is either a directory or devices; create a second pool,
                and move the volumes
              rule: has(self.devices) == has(oldSelf.devices)
            - message: engine SPDK needs spdk and devices, and spdk is only for that
                engine
              rule: 'self.engine == ''SPDK'' ? has(self.spdk) && has(self.devices)
                : !has(self.spdk)'
            - message: polling is for the engines VhostUser and SPDK
              rule: self.engine in ['VhostUser', 'SPDK'] || !has(self.polling) ||
                !self.polling
            - message: 'engine ZFS takes no devices: create a zpool on them, and mount
                a dataset at the directory'
              rule: self.engine != 'ZFS' || !has(self.devices)
          status:
            description: Observed state of the pool, as its nodes report it.
            properties:
              available:
                anyOf:
                - type: integer
                - type: string
                description: Space that can still be reserved for volumes on all ready
                  nodes.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              capacity:
                anyOf:
                - type: integer
                - type: string
                description: Size of the file systems of all ready nodes.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              closed:
                description: |-
                  Selected nodes that take no new replicas now, and why. Replicas that are already
                  there stay. Written by the operator.
                items:
                  description: ClosedNode is a node that the pool selects but that
                    takes no new replicas.
                  properties:
                    message:
                      description: Explanation of the reason.
                      type: string
                    name:
                      description: Name of the node.
                      type: string
                    reason:
                      description: |-
                        Why the node takes no new replicas: Tainted, Cordoned or NotReady. A Cordoned or
                        NotReady node is expected to return.
                      type: string
                  required:
                  - name
                  - reason
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              conditions:
                description: Conditions of the pool.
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
              nodes:
                description: Reports of the pool's nodes.
                items:
                  description: |-
                    PoolNode is one node's part of a pool. The node's IO container reports it with
                    server-side apply as field manager ioc-<node>. The operator only removes entries, those
                    of nodes that left the cluster or the pool.
                  properties:
                    available:
                      anyOf:
                      - type: integer
                      - type: string
                      description: |-
                        Space that can still be reserved for volumes on this node. It accounts for
                        reservePercent, overcommitPercent and other data on the file system. The operator places
                        no more than that. With devices, it is the largest available space of any one disk.
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    capacity:
                      anyOf:
                      - type: integer
                      - type: string
                      description: Size of the directory's file system.
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    disks:
                      description: Disks of a pool of devices, and other devices that
                        it lists or proposes.
                      items:
                        description: PoolDisk is a device of a node.
                        properties:
                          available:
                            anyOf:
                            - type: integer
                            - type: string
                            description: Space that can still be reserved.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                          capacity:
                            anyOf:
                            - type: integer
                            - type: string
                            description: Size of the disk.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                          device:
                            description: Stable path at which the device was seen
                              last.
                            type: string
                          extents:
                            description: Number of extents.
                            format: int32
                            type: integer
                          free:
                            anyOf:
                            - type: integer
                            - type: string
                            description: Space that is not written yet.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                          id:
                            description: Identifier that is written on the disk. Only
                              disks of this pool have one.
                            type: string
                          mediaErrors:
                            description: Number of uncorrectable errors, as the device
                              counts them.
                            format: int64
                            type: integer
                          message:
                            description: Explanation of the reason, with what to do.
                            type: string
                          model:
                            description: Model of the device.
                            type: string
                          promised:
                            anyOf:
                            - type: integer
                            - type: string
                            description: 'Reserved space: the sum of the extents''
                              full sizes.'
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                          reason:
                            description: Short reason for the state. A Ready disk
                              with a reason gets no new replicas.
                            type: string
                          serial:
                            description: Serial number of the device.
                            type: string
                          since:
                            description: When the disk became Failed or Missing.
                            format: date-time
                            type: string
                          state:
                            description: Proposed, Foreign, Starting, Ready, Draining,
                              Failed or Missing.
                            type: string
                          wear:
                            description: Percentage of its rated life that an SSD
                              has used, if it reports that.
                            format: int32
                            type: integer
                        required:
                        - state
                        type: object
                      type: array
                      x-kubernetes-list-type: atomic
                    extents:
                      description: Number of extents in the directory.
                      format: int32
                      type: integer
                    free:
                      anyOf:
                      - type: integer
                      - type: string
                      description: Free space of the directory's file system.
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    handles:
                      description: |-
                        Whether this node's IO container gives each replica its own extent as an open file,
                        so that the replica's pod does not see the directory.
                      type: boolean
                    message:
                      description: Explanation of the reason, with what to do.
                      type: string
                    name:
                      description: Name of the node.
                      type: string
                    poolID:
                      description: |-
                        Identifier that is written into the directory when it is first used. After that, a
                        directory with another identifier or without one is rejected.
                      type: string
                    promised:
                      anyOf:
                      - type: integer
                      - type: string
                      description: 'Reserved space: the sum of the extents'' full
                        sizes.'
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    ready:
                      description: Whether the node's directory can be used.
                      type: boolean
                    reason:
                      description: Short reason why the directory cannot be used or
                        needs attention. Otherwise it is Ready.
                      type: string
                    search:
                      description: Extents that no Volume lists. Absent when the node
                        cannot search its directory.
                      properties:
                        missing:
                          description: Extents of sleeping volumes that should be
                            here, and are missing or damaged. At most 512.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                        unlisted:
                          description: Extents that were found. Cask never deletes
                            them.
                          items:
                            description: UnlistedExtent is an extent that no Volume's
                              status lists.
                            properties:
                              created:
                                description: When the extent was created.
                                format: date-time
                                type: string
                              damaged:
                                description: Whether the extent cannot be opened.
                                type: boolean
                              disk:
                                description: ID of the disk that has the extent, in
                                  a pool of devices.
                                type: string
                              replica:
                                description: ID of the replica that the extent was
                                  created for.
                                type: string
                              volume:
                                description: Name of the Volume that the extent was
                                  created for.
                                type: string
                            required:
                            - replica
                            - volume
                            type: object
                          type: array
                          x-kubernetes-list-type: atomic
                        volumes:
                          description: |-
                            Volumes without replicas that the node knew when it searched, each as the first eight
                            characters of its UID. For other Volumes the result may be out of date.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                      type: object
                      x-kubernetes-map-type: atomic
                  required:
                  - name
                  - ready
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              readyNodes:
                description: Ready nodes out of all selected nodes, such as "2/3".
                type: string
              replicas:
                description: Number of replicas in the pool.
                format: int32
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a StoragePool''s name starts with a letter, ends with a letter
            or digit, has only lowercase letters, digits and ''-'', and at most 50
            of them: the names of its pods are derived from it'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
