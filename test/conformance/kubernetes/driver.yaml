# What Cask can do, as Kubernetes' storage suite wants to know it: see struct
# driverDefinition in test/e2e/storage/external/external.go and the capabilities in
# test/e2e/storage/framework/testdriver.go of Kubernetes. Unknown keys are ignored
# there, so mind the spelling.
StorageClass:
  FromExistingClassName: cask
SnapshotClass:
  FromExistingClassName: cask
GroupSnapshotClass:
  FromExistingClassName: cask
DriverInfo:
  Name: csi.cask.storage
  SupportedSizeRange: {Min: 512Mi}
  SupportedFsType: {"": {}, ext4: {}, xfs: {}}
  SupportedMountOption: {noatime: {}}
  Capabilities:
    persistence: true
    block: true
    fsGroup: true
    exec: true
    multipods: true
    controllerExpansion: true
    nodeExpansion: true
    readWriteOncePod: true
    snapshotDataSource: true
    pvcDataSource: true
    groupSnapshot: true
    capReadOnlyMany: true
    RWX: true
