# Alert rules of Cask, for Prometheus 2.42 or newer. docs/alerts.md has a section for each alert.
#
# The limit of an alert is the last number of its expression.
#
# Only the operator that leads reports volumes and pools. When another operator takes over, one or two
# scrapes have none of them. keep_firing_for bridges this gap.
groups:
- name: cask
  rules:
  # The claim of each volume as NAMESPACE/CLAIM, or the name of the volume if it has no claim.
  # The labels namespace and persistentvolumeclaim are those of the kubelet's metrics.
  - record: cask:volume_claim:info
    expr: |
      label_replace(
        label_join(
          max by (volume, claim_namespace, persistentvolumeclaim) (cask_volume_info{persistentvolumeclaim!=""}),
          "claim", "/", "claim_namespace", "persistentvolumeclaim"
        )
        or
        label_replace(max by (volume) (cask_volume_info{persistentvolumeclaim=""}), "claim", "$1", "volume", "(.*)"),
        "namespace", "$1", "claim_namespace", "(.*)"
      )

  - alert: CaskVolumeDown
    expr: |
      max by (volume) (cask_volume_condition{condition="Serving"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 0
    for: 2m
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'I/O of {{ $labels.claim }} is suspended: no target serves volume {{ $labels.volume }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumedown

  - alert: CaskVolumeMixedContent
    expr: |
      max by (volume) (cask_volume_problem{condition="Whole", reason!="RollingBack"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'A rollback of {{ $labels.claim }} has left a mixture of old and new data (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumemixedcontent

  - alert: CaskVolumeUnreachable
    expr: |
      max by (volume) (cask_volume_problem{condition="Reachable"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0
    for: 5m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Hosts cannot reconnect to {{ $labels.claim }} after the next restart of its target (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeunreachable

  - alert: CaskDiskKeyMissing
    expr: |
      max by (volume) (cask_volume_problem{condition="EncryptedAtRest", reason=~"KeyMissing|SecretMissing|SecretUnusable"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'Replicas of {{ $labels.claim }} cannot open their data after a restart (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskkeymissing

  - alert: CaskShareNotReady
    expr: |
      max by (volume) (cask_volume_problem{condition="ShareReady"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0
    for: 5m
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'The file server of {{ $labels.claim }} is not ready (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#casksharenotready

  - alert: CaskVolumeLostWrites
    expr: |
      max by (volume) (cask_volume_condition{condition="Complete"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 0
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'The newest writes of {{ $labels.claim }} may be lost (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumelostwrites

  - alert: CaskReplicasDiffer
    expr: |
      max by (volume) (cask_volume_condition{condition="Identical"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 0
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'The replicas of {{ $labels.claim }} have different data (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicasdiffer

  # A volume that is made with one replica has none to spare either, but is healthy.
  - alert: CaskVolumeAtRisk
    expr: |
      (
        max by (volume) (cask_volume_spare_replicas)
        and on (volume) cask_volume_condition{condition="Healthy"} == 0
      )
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 0
    for: 15m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'One more failure can suspend the I/O of {{ $labels.claim }} (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeatrisk

  - alert: CaskVolumeDegraded
    expr: |
      (
        max by (volume) (cask_volume_condition{condition="Healthy"})
        unless on (volume) changes(cask_replica_rebuild_bytes{part="done"}[15m]) > 0
      )
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 0
    for: 1h
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'A replica of {{ $labels.claim }} is not in sync, and no rebuild makes progress (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumedegraded

  - alert: CaskVolumeUnplaced
    expr: |
      max by (volume) (
        cask_volume_condition{condition="Placed"}
        unless on (volume) (cask_volume_problem{reason="Queued"} unless on (volume) cask_volume_problem{condition="Placed"} offset 1h)
      )
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 0
    for: 5m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Not every replica of {{ $labels.claim }} has a node (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeunplaced

  - alert: CaskClaimCannotGrow
    expr: |
      max by (volume) (cask_volume_growth{reason!="BelowThreshold"})
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      == 1
    for: 15m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.claim }} should grow automatically, but cannot (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskclaimcannotgrow

  - alert: CaskVolumeErrors
    expr: |
      sum by (volume) (increase(cask_volume_errors_total[10m]))
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0
    for: 5m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'I/O of {{ $labels.claim }} fails with errors (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeerrors

  # With fewer than 10 writes per second, one slow write decides the percentile.
  - alert: CaskVolumeSlow
    expr: |
      (
        histogram_quantile(0.99, sum by (volume, le) (rate(cask_volume_operation_duration_seconds_bucket{op="write"}[5m])))
        and on (volume)
        sum by (volume) (rate(cask_volume_operation_duration_seconds_count{op="write"}[5m])) > 10
      )
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0.25
    for: 15m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'The p99 write latency of {{ $labels.claim }} is {{ $value | humanizeDuration }} (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeslow

  - alert: CaskReplicaDamaged
    expr: |
      max by (volume, replica) (cask_replica_damaged_bytes)
      * on (volume, replica) group_left (node) max by (volume, replica, node) (cask_replica_state)
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0
    for: 1h
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Replica {{ $labels.replica }} of {{ $labels.claim }} cannot read {{ $value | humanize1024 }}B on node {{ $labels.node }} (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicadamaged

  # A full volume of 2 GiB takes 73% of the space of a replica. Larger ones take more, but below 90%:
  # a replica has a quarter more than the size of the volume, and 512 MiB.
  - alert: CaskReplicaNearlyFull
    expr: |
      max by (volume, replica) (cask_replica_used_bytes) / max by (volume, replica) (cask_replica_size_bytes)
      * on (volume, replica) group_left (node) max by (volume, replica, node) (cask_replica_state)
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
      > 0.9
    for: 15m
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'Replica {{ $labels.replica }} of {{ $labels.claim }} on node {{ $labels.node }} has used {{ $value | humanizePercentage }} of its space (volume {{ $labels.volume }}).'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicanearlyfull

  - alert: CaskDiskReturnsBadData
    expr: |
      (
        sum by (volume, replica) (increase(cask_replica_damage_found_bytes_total[1d])) > 0
        or
        max by (volume, replica) (cask_scrub_errors) > 0
      )
      * on (volume, replica) group_left (node) max by (volume, replica, node) (cask_replica_state)
      * on (volume) group_left (namespace, claim) cask:volume_claim:info
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'The disk of node {{ $labels.node }} returned bad data to replica {{ $labels.replica }} of {{ $labels.claim }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskreturnsbaddata

  - alert: CaskPoolDown
    expr: max by (pool, node) (cask_pool_ready) == 0
    for: 10m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'StoragePool {{ $labels.pool }} cannot be used on node {{ $labels.node }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskpooldown

  - alert: CaskDiskNeedsAttention
    expr: min by (pool, node, disk) (cask_disk_healthy == 0 or cask_disk_free_bytes / cask_disk_capacity_bytes < 0.05)
    for: 5m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Disk {{ $labels.disk }} on node {{ $labels.node }} is lost, failing or nearly full.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskneedsattention

  - alert: CaskPoolFillingUp
    expr: |
      (
        min by (pool, node) (cask_pool_free_bytes / cask_pool_capacity_bytes)
        and on (pool, node)
        predict_linear(min by (pool, node) (cask_pool_free_bytes)[6h:5m], 4 * 24 * 3600) < 0
      )
      < 0.15
    for: 1h
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'StoragePool {{ $labels.pool }} will be full on node {{ $labels.node }} within four days: {{ $value | humanizePercentage }} is free.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskpoolfillingup

  - alert: CaskPoolFillingUp
    expr: min by (pool, node) (cask_pool_free_bytes / cask_pool_capacity_bytes) < 0.05
    for: 5m
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'StoragePool {{ $labels.pool }} is nearly full on node {{ $labels.node }}: {{ $value | humanizePercentage }} is free.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskpoolfillingup

  - alert: CaskFaultyExtents
    expr: max by (pool, node) (cask_ioc_faulty_extents) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'StoragePool {{ $labels.pool }} has {{ $value }} damaged or missing extents on node {{ $labels.node }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskfaultyextents

  # The operator that leads always reports its own pod.
  - alert: CaskOperatorMissing
    expr: absent(cask_pods)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Prometheus finds no working Cask operator. Without one, volumes cannot fail over to other nodes.
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskoperatormissing

  - alert: CaskMetricsMissing
    expr: |
      count(
        max by (volume) (cask_volume_condition{condition="Serving"}) == 1
        unless on (volume) cask_volume_serving
      ) > 0
    for: 10m
    keep_firing_for: 2m
    labels: {severity: warning, component: target}
    annotations:
      summary: 'Working volumes whose targets Prometheus cannot scrape: {{ $value }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskmetricsmissing

  - alert: CaskMetricsMissing
    expr: |
      count(
        max by (pool, node) (cask_pool_ready) == 1
        unless on (pool, node) cask_ioc_ready
      ) > 0
    for: 10m
    keep_firing_for: 2m
    labels: {severity: warning, component: ioc}
    annotations:
      summary: 'IO containers of StoragePools that Prometheus cannot scrape: {{ $value }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskmetricsmissing

  - alert: CaskProtectionLate
    expr: max by (policy, persistentvolumeclaim, claim_namespace) (cask_protection_late) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'Claim {{ $labels.claim_namespace }}/{{ $labels.persistentvolumeclaim }} gets no snapshots from policy {{ $labels.policy }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskprotectionlate

  # The first part needs no word from the reconciler of policies, so it also fires if that is stuck.
  - alert: CaskScheduleStopped
    expr: |
      max by (policy, claim_namespace) (time() - cask_protection_next_seconds) > 600
      or
      max by (policy, claim_namespace) (cask_protection_problem{condition="Protected", reason=~"NoClaims|CannotList|InvalidSchedule"})
    for: 30m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Policy {{ $labels.claim_namespace }}/{{ $labels.policy }} takes no snapshots or backups.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskschedulestopped

  - alert: CaskBackupStoreNotReady
    expr: max by (store) (cask_backup_store_ready) == 0
    for: 15m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'BackupStore {{ $labels.store }} cannot be used.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupstorenotready

  - alert: CaskBackupMaintenanceFailing
    expr: max by (store, volume) (cask_backup_maintenance_failing) == 1
    for: 6h
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Backups of volume {{ $labels.volume }} in store {{ $labels.store }} do not expire, and their locks are not renewed.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupmaintenancefailing

  - alert: CaskBackupDamaged
    expr: max by (store, persistentvolumeclaim, claim_namespace) (cask_backup_newest_damaged) == 1
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'The newest backup of {{ $labels.claim_namespace }}/{{ $labels.persistentvolumeclaim }} in store {{ $labels.store }} is damaged.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupdamaged

  - alert: CaskBackupDamaged
    expr: |
      (
        max by (store, persistentvolumeclaim, claim_namespace) (cask_backup_damaged)
        and max by (store, persistentvolumeclaim, claim_namespace) (cask_backup_newest_damaged) == 0
      )
      > 0
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Damaged older backups of {{ $labels.claim_namespace }}/{{ $labels.persistentvolumeclaim }} in store {{ $labels.store }}: {{ $value }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupdamaged

  - alert: CaskBackupNotVerified
    expr: max by (store, persistentvolumeclaim, claim_namespace) (time() - cask_backup_verification_due_seconds) > 86400
    for: 1h
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Verification of the backups of {{ $labels.claim_namespace }}/{{ $labels.persistentvolumeclaim }} in store {{ $labels.store }} is late.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupnotverified

  - alert: CaskDrillFailed
    expr: max by (policy, persistentvolumeclaim, claim_namespace) (cask_drill_failed) == 1
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'A backup of {{ $labels.claim_namespace }}/{{ $labels.persistentvolumeclaim }} has failed a drill of policy {{ $labels.policy }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdrillfailed

  # A drill that cannot run is tried again each hour.
  - alert: CaskBackupNotProven
    expr: |
      (
        max by (policy, claim_namespace) (time() - cask_drill_overdue_seconds) > 0
        or
        max by (policy, claim_namespace) (cask_protection_problem{condition="Proven"})
      )
      unless max by (policy, claim_namespace) (cask_drill_failed) == 1
    for: 3h
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'The drills of policy {{ $labels.claim_namespace }}/{{ $labels.policy }} do not run.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupnotproven

  - alert: CaskReplicationLag
    expr: |
      (
        max by (replication, claim_namespace) (cask_replication_lag_seconds)
        > 5 * max by (replication, claim_namespace) (cask_replication_interval_seconds)
        unless max by (replication, claim_namespace) (cask_replication_phase{phase="Superseded"}) == 1
      )
      > 300
    for: 5m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Replication {{ $labels.claim_namespace }}/{{ $labels.replication }} is {{ $value | humanizeDuration }} behind.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationlag

  - alert: CaskReplicationNotReady
    expr: |
      max by (replication, claim_namespace) (cask_replication_ready) == 0
      unless max by (replication, claim_namespace) (cask_replication_phase{phase="Superseded"}) == 1
    for: 10m
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Replication {{ $labels.claim_namespace }}/{{ $labels.replication }} does not publish or apply points.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationnotready

  - alert: CaskReplicationSuperseded
    expr: max by (replication, claim_namespace) (cask_replication_phase{phase="Superseded"}) == 1
    keep_firing_for: 2m
    labels: {severity: critical}
    annotations:
      summary: 'Another site has taken over from Replication {{ $labels.claim_namespace }}/{{ $labels.replication }}.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationsuperseded

  - alert: CaskReplicationDamaged
    expr: max by (replication, claim_namespace) (cask_replication_damaged) == 1
    keep_firing_for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'Stored points of Replication {{ $labels.claim_namespace }}/{{ $labels.replication }} are damaged.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationdamaged

  - alert: CaskVersionSkew
    expr: count(count by (version) (cask_pods{version!=""})) > 1
    for: 24h
    labels: {severity: info}
    annotations:
      summary: '{{ $value }} versions of Cask have been running together for a day.'
      runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskversionskew
