# Default values of the Cask chart. README.md has a table of them.

# The image of the operator is <imagePrefix>operator:<imageTag>. The others are csi,
# target, replica, ioc, mover, nfs and smb. An empty tag means the appVersion of the chart.
imagePrefix: localhost/cask-
imageTag: ""

# Full reference of a single image, with a tag or a digest. It replaces prefix and tag.
images:
  operator: ""
  csi: ""
  target: ""
  replica: ""
  ioc: ""
  mover: ""
  nfs: ""
  smb: ""

# The CSI sidecars of Kubernetes.
provisionerImage: localhost/csi-provisioner:dev
attacherImage: localhost/csi-attacher:dev
resizerImage: localhost/csi-resizer:dev
snapshotterImage: localhost/csi-snapshotter:dev
snapshotControllerImage: localhost/csi-snapshot-controller:dev

# Registry of all images above. It replaces the registry in their names.
global:
  imageRegistry: ""

# Pull policy of all pods, including those of volumes: Always, IfNotPresent or Never. If
# it is empty, Kubernetes decides.
imagePullPolicy: ""

# Secrets for the registry, for example [{name: registry}]. They must be in the namespace
# of Cask. A new Secret or pull policy restarts the pods of every volume, one after the
# other. Applications keep running.
imagePullSecrets: []

# Log level of all of Cask's programs: debug, info, warn or error. debug also runs the CSI
# sidecars with --v=5. A change restarts the pods of every volume, one after the other.
# Applications keep running.
logLevel: info

# How long a node with volumes can be NotReady before Cask fences its volumes and moves
# its pods. 0s turns this off.
nodeFailureGrace: 8s

# Number of operators. With two, volumes also move within seconds when the node of the
# first operator fails.
operatorReplicas: 2

# Directory of the kubelet on the nodes (its --root-dir): /var/lib/k0s/kubelet for k0s,
# /var/snap/microk8s/common/var/lib/kubelet for MicroK8s.
kubeletDir: /var/lib/kubelet

attach:
  # What connects a node to NVMe/TCP volumes: kernel (the module nvme-tcp), user-space, or
  # auto. auto uses the kernel if it works and the volume has no keys, because the kernel
  # shows keys to other pods. A change applies to attach pods that start afterwards.
  path: auto

# SELinux type of IO containers and replicas. Set spc_t where the container runtime enforces
# SELinux. Empty: spc_t on OpenShift, otherwise the runtime's default. A change restarts
# these pods, one after the other.
seLinuxType: ""

# How often the space of deleted files goes back to the StoragePools. 0 turns this off.
trimInterval: 24h

# How many volumes may have their pods restarted at the same time after an upgrade or a
# change of settings. 0 pauses these restarts; volumes keep serving I/O.
volumeUpdates:
  atOnce: 10

# How many new volumes may start a replica on one node at the same time. 0: no limit.
volumeStarts:
  perNode: 6

# How many movers may upload or maintain backups at the same time.
backups:
  atOnce: 4

# Name of the StorageClass that the first installation creates. Empty: none.
storageClass: cask

# List of StorageClasses to create instead. Each needs a name, and can have default,
# parameters, reclaimPolicy, volumeBindingMode, allowVolumeExpansion, mountOptions and
# allowedTopologies. Example: [{name: fast, default: true, parameters: {replicas: "2"}}]
storageClasses: []

# Directory on each node where volumes keep their data, for example /var/lib/cask/pool. If
# there is no StoragePool when the operator starts, it creates one with this directory.
storagePool:
  directory: ""
crds:
  # Install and upgrade Cask's CRDs.
  enabled: true
  # If this is false, helm uninstall deletes the CRDs, and with them all Volumes and
  # StoragePools.
  keep: true

# CPU and memory of each container. attach has no memory limit: an OOM kill would cause
# I/O errors on every volume of the node.
resources:
  operator:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 512Mi
  csiController:
    requests:
      cpu: 20m
      memory: 32Mi
    limits:
      memory: 256Mi
  csiSidecars:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 256Mi
  csiNode:
    requests:
      cpu: 20m
      memory: 32Mi
    limits:
      memory: 256Mi
  attach:
    requests:
      cpu: 50m
      memory: 64Mi
  # The pods of volumes and pools. The comments show the defaults. A CPU limit is not
  # possible, because it would slow down all writes. A change restarts the pods of every
  # volume, one after the other. Applications keep running.
  target: {} # requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}
  replica: {} # requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 512Mi}
  ioc: {} # requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 128Mi}
  # The pods that move data to and from a BackupStore.
  mover: {} # requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 512Mi}
  # Each server (NFS, SMB) in the pod of a ReadWriteMany file system.
  share: {} # requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 1Gi}

# Labels of all objects and pods of this chart. The labels app.kubernetes.io/name and
# app.kubernetes.io/component cannot change.
commonLabels: {}

# Labels and annotations of the pods of this chart. The pods of volumes and pools do not
# get them.
podLabels: {}
podAnnotations: {}

# Taints that the pods of volumes tolerate, as in a pod. Each entry needs a key and has no
# tolerationSeconds. Nodes with other taints get no replicas. A StoragePool can have its
# own tolerations.
volumePods:
  tolerations: []

# Where the operator and the CSI controller run, among the Linux nodes. The pods that attach
# and mount volumes run on every Linux node.
tolerations: []
nodeSelector: {}
affinity: {}

# With a lower class than system-node-critical, a mounted volume can lose its pods when the
# node is short of memory, and before its application when the node shuts down.
priorityClasses:
  # Create Cask's PriorityClasses, and the ResourceQuota that allows system-node-critical.
  # If this is false, name classes that exist.
  create: true
  # The operator and the CSI controller.
  control: cask-control
  # The pods that all volumes of a node need.
  node: system-node-critical
  # Targets and replicas.
  volume: system-node-critical

# The controller of VolumeSnapshots, with its CRDs. A cluster needs one, and many
# distributions contain it: enable it if `kubectl get crd volumesnapshots.snapshot.storage.k8s.io`
# finds nothing.
snapshotController:
  enabled: false

# VolumeGroupSnapshots, for a cluster whose own snapshot controller serves them (API v1).
# snapshotController.enabled turns them on too.
groupSnapshots:
  enabled: false

# CSIStorageCapacity objects, so that the scheduler avoids nodes without room for a volume with
# locality strict. A cluster autoscaler may then add no node for a pod with a new claim.
storageCapacity:
  enabled: false

# A StorageProfile of KubeVirt's CDI for each StorageClass of this chart, so that the disks of
# virtual machines are ReadWriteMany: true, false, or auto if the cluster has that API.
kubevirt:
  storageProfiles: auto

# The sidecar that tells backup programs which blocks have changed. It runs when it has an
# image of external-snapshot-metadata, and a Secret of type kubernetes.io/tls for its Service.
changedBlocks:
  image: ""
  tlsSecret: cask-changed-blocks

# ValidatingAdmissionPolicies that confine Cask's service accounts: a target to its volume,
# a node to its own entries, the operator and the CSI controller to Cask's objects. Turn
# them off only in a cluster that forbids such policies.
admissionPolicies:
  enabled: true

# NetworkPolicies that close all ports of Cask's pods, except those that are needed. Both
# lists contain NetworkPolicyPeers, for example {ipBlock: {cidr: 10.0.0.0/8}}. An empty
# list allows everyone. metricsFrom can read metrics. hostsFrom can connect to volumes: it
# must include iSCSI hosts and all nodes, with the addresses that pods see of them.
networkPolicy:
  enabled: false
  metricsFrom: []
  hostsFrom: []
  # With hostsFrom, also admit all nodes by a CiliumNetworkPolicy, because Cilium does not
  # match them by an ipBlock: true, false, or auto if the cluster has that API.
  cilium: auto

# Objects for the Prometheus Operator and for the sidecar of Grafana. Many Prometheus
# servers select objects by a label, for example release: prometheus. If a namespace is
# empty, the objects are in the namespace of the release.
monitoring:
  # Two PodMonitors: for the pods of volumes and pools, and for the operator. If the
  # interval is empty, Prometheus decides.
  podMonitor:
    enabled: false
    namespace: ""
    labels: {}
    annotations: {}
    interval: ""
    relabelings: []
    metricRelabelings: []
  # A PrometheusRule with the alerts of Cask. disabled lists alerts to leave out, for
  # example [CaskVolumeSlow].
  rules:
    enabled: false
    namespace: ""
    labels: {}
    annotations: {}
    disabled: []
  # A ConfigMap for each dashboard.
  dashboards:
    enabled: false
    namespace: ""
    labels:
      grafana_dashboard: "1"
    annotations: {}
