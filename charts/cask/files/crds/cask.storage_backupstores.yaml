---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: backupstores.cask.storage
spec:
  group: cask.storage
  names:
    kind: BackupStore
    listKind: BackupStoreList
    plural: backupstores
    shortNames:
    - cstore
    singular: backupstore
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.endpoint
      name: Endpoint
      type: string
    - jsonPath: .spec.bucket
      name: Bucket
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          BackupStore is an S3 bucket for backups. A VolumeSnapshotClass with the parameter store sends
          its snapshots there. Deleting the BackupStore deletes nothing in the bucket.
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
            description: Where backups go, who can read them, and who may create them.
            properties:
              bandwidth:
                description: |-
                  Limit for the traffic of each mover, in bytes per second, such as 10MB/s or 50Mi.
                  Unlimited when absent.
                maxLength: 32
                type: string
              bucket:
                description: Name of the bucket. It must exist.
                maxLength: 255
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: the bucket cannot change, because existing backups are
                    there; create another BackupStore
                  rule: self == oldSelf
              endpoint:
                description: |-
                  Address of the S3 service, such as s3.eu-central-1.amazonaws.com or http://10.0.0.5:9000.
                  Without a scheme, HTTPS is used.
                maxLength: 512
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: the endpoint must not contain credentials; put them into
                    the Secret
                  rule: '!self.contains(''@'')'
              identitySecret:
                description: |-
                  Name of a Secret in Cask's namespace with a private age key under the key identity.
                  Restores, drills and standby volumes need it. Backups do not.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              keepDeleted:
                default: 7d
                description: How long a deleted backup stays in the bucket and can
                  be restored, such as 36h or 7d.
                maxLength: 32
                type: string
              lockDays:
                description: |-
                  Number of days for which objects are locked against deletion (S3 Object Lock, compliance
                  mode). The bucket must have Object Lock enabled. 0 locks nothing.
                format: int32
                maximum: 3650
                minimum: 0
                type: integer
              namespaces:
                description: |-
                  Namespaces whose claims may use the store. An entry that ends with * matches each name that
                  begins so, and * alone matches all.
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^[-a-z0-9]*\*?$
                  type: string
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              prefix:
                description: Directory in the bucket. Cask touches no object outside
                  of it.
                maxLength: 256
                type: string
              recipients:
                description: |-
                  Public age keys (age1...) that backups are encrypted to. The private key of any of them
                  restores a backup.
                items:
                  maxLength: 4096
                  type: string
                  x-kubernetes-validations:
                  - message: this is a private key; give its public key, which begins
                      with age1
                    rule: '!self.contains(''AGE-SECRET-KEY'')'
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              region:
                description: Region of the bucket. When empty, the service is asked.
                maxLength: 64
                type: string
              secret:
                description: |-
                  Name of a Secret in Cask's namespace with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and
                  optionally AWS_SESSION_TOKEN and ca.crt.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              verifyEvery:
                default: 30d
                description: 'Time in which all stored parts are read and checked,
                  a share each day: at least 1m, or never.'
                maxLength: 32
                type: string
            required:
            - bucket
            - endpoint
            - namespaces
            - recipients
            - secret
            type: object
            x-kubernetes-validations:
            - message: the prefix cannot change, because existing backups are there;
                create another BackupStore
              rule: has(self.prefix) == has(oldSelf.prefix) && (!has(self.prefix)
                || self.prefix == oldSelf.prefix)
          status:
            description: Observed state of the store. Written by the operator.
            properties:
              conditions:
                description: 'Conditions of the store: Ready and ConditionalWrites.'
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
              probedAt:
                description: |-
                  When a mover last tried the bucket. That happens after each change of the spec, after a
                  backup has failed, and until the store is ready.
                format: date-time
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'a BackupStore''s name has at most 32 characters and no dot: it
            is a part of the IDs of backups'
          rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
