# Tests of alerts.yaml: promtool test rules alerts_test.yaml
#
# Each alert has a case in which it fires, with its text, and one in which it must not fire.
# A value such as 1x5 stands for six scrapes with the value 1.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
- name: conditions of volumes
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data", pod="operator-a"}', values: '1x30'}
  - {series: 'cask_volume_info{volume="pvc-2", claim_namespace="shop", persistentvolumeclaim="logs", pod="operator-a"}', values: '1x30'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Serving"}', values: '1x4 0x10 1x20'}
  - {series: 'cask_volume_condition{volume="pvc-2", condition="Serving"}', values: '1x4 0x0 1x30'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Complete"}', values: '1x4 0x30'}
  - {series: 'cask_volume_condition{volume="pvc-2", condition="Complete"}', values: '1x30'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Identical"}', values: '1x4 0x30'}
  - {series: 'cask_volume_condition{volume="pvc-2", condition="Identical"}', values: '1x30'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Placed"}', values: '1x4 0x30'}
  - {series: 'cask_volume_condition{volume="pvc-2", condition="Placed"}', values: '0x4 1x30'}
  alert_rule_test:
  - {eval_time: 6m, alertname: CaskVolumeDown, exp_alerts: []}
  - eval_time: 7m
    alertname: CaskVolumeDown
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: 'I/O of shop/data is suspended: no target serves volume pvc-1.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumedown
  - {eval_time: 20m, alertname: CaskVolumeDown, exp_alerts: []}
  - {eval_time: 4m, alertname: CaskVolumeLostWrites, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskVolumeLostWrites
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: The newest writes of shop/data may be lost (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumelostwrites
  - {eval_time: 4m, alertname: CaskReplicasDiffer, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskReplicasDiffer
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: The replicas of shop/data have different data (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicasdiffer
  - {eval_time: 9m, alertname: CaskVolumeUnplaced, exp_alerts: []}
  - eval_time: 10m
    alertname: CaskVolumeUnplaced
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: Not every replica of shop/data has a node (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeunplaced

- name: volumes that wait for their turn to start
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x70'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Placed"}', values: '0x70'}
  - {series: 'cask_volume_problem{volume="pvc-1", condition="Placed", reason="Queued"}', values: '1x70'}
  alert_rule_test:
  - {eval_time: 60m, alertname: CaskVolumeUnplaced, exp_alerts: []}
  - eval_time: 66m
    alertname: CaskVolumeUnplaced
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: Not every replica of shop/data has a node (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeunplaced

- name: claims that grow
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x30'}
  - {series: 'cask_volume_info{volume="pvc-2", claim_namespace="shop", persistentvolumeclaim="logs"}', values: '1x30'}
  - {series: 'cask_volume_growth{volume="pvc-1", reason="Expanding"}', values: '1x4 stale'}
  - {series: 'cask_volume_growth{volume="pvc-1", reason="ExpansionFailed"}', values: '_x5 1x25'}
  - {series: 'cask_volume_growth{volume="pvc-2", reason="Expanding"}', values: '1x1 stale'}
  - {series: 'cask_volume_growth{volume="pvc-2", reason="BelowThreshold"}', values: '_x2 1x28'}
  alert_rule_test:
  - {eval_time: 14m, alertname: CaskClaimCannotGrow, exp_alerts: []}
  - eval_time: 16m
    alertname: CaskClaimCannotGrow
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: shop/data should grow automatically, but cannot (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskclaimcannotgrow

- name: volumes that serve with every replica in sync
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x30'}
  - {series: 'cask_volume_info{volume="pvc-2", claim_namespace="shop", persistentvolumeclaim="logs"}', values: '1x30'}
  - {series: 'cask_volume_problem{volume="pvc-1", condition="Reachable", reason="ServiceMissing"}', values: '1x30'}
  - {series: 'cask_volume_problem{volume="pvc-1", condition="Whole", reason="MixedContent"}', values: '1x30'}
  - {series: 'cask_volume_problem{volume="pvc-2", condition="Reachable", reason="ServiceEdited"}', values: '1 stale'}
  - {series: 'cask_volume_problem{volume="pvc-2", condition="Whole", reason="RollingBack"}', values: '1x30'}
  - {series: 'cask_volume_problem{volume="pvc-1", condition="ShareReady", reason="ShareStarting"}', values: '1 stale'}
  - {series: 'cask_volume_problem{volume="pvc-2", condition="ShareReady", reason="Unschedulable"}', values: '1x30'}
  - {series: 'cask_volume_problem{volume="pvc-1", condition="EncryptedAtRest", reason="KeyMissing"}', values: '1x5 stale'}
  - {series: 'cask_volume_problem{volume="pvc-2", condition="EncryptedAtRest", reason="KeyChanges"}', values: '1x30'}
  alert_rule_test:
  - eval_time: 2m
    alertname: CaskDiskKeyMissing
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: Replicas of shop/data cannot open their data after a restart (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskkeymissing
  - {eval_time: 10m, alertname: CaskDiskKeyMissing, exp_alerts: []}
  - {eval_time: 4m, alertname: CaskShareNotReady, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskShareNotReady
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-2, namespace: shop, claim: shop/logs}
      exp_annotations:
        summary: The file server of shop/logs is not ready (volume pvc-2).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#casksharenotready
  - {eval_time: 4m, alertname: CaskVolumeUnreachable, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskVolumeUnreachable
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: Hosts cannot reconnect to shop/data after the next restart of its target (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeunreachable
  - eval_time: 20m
    alertname: CaskVolumeMixedContent
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: A rollback of shop/data has left a mixture of old and new data (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumemixedcontent
  - {eval_time: 45m, alertname: CaskVolumeMixedContent, exp_alerts: []}

- name: another operator takes over
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="by-hand", pod="operator-a"}', values: '1x9 stale'}
  - {series: 'cask_volume_info{volume="by-hand", pod="operator-b"}', values: '_x11 1x20'}
  - {series: 'cask_volume_condition{volume="by-hand", condition="Serving", pod="operator-a"}', values: '0x9 stale'}
  - {series: 'cask_volume_condition{volume="by-hand", condition="Serving", pod="operator-b"}', values: '_x11 0x20'}
  promql_expr_test:
  # It fires from the second minute on, without a gap.
  - expr: count_over_time(ALERTS{alertname="CaskVolumeDown", alertstate="firing"}[11m])
    eval_time: 13m
    exp_samples: [{labels: '{alertname="CaskVolumeDown", alertstate="firing", severity="critical", volume="by-hand", claim="by-hand"}', value: 12}]

- name: replicas that are not in sync
  interval: 1m
  input_series:
  # One more failure would suspend I/O.
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x200'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Healthy"}', values: '0x200'}
  - {series: 'cask_volume_spare_replicas{volume="pvc-1"}', values: '0x200'}
  # A replica is being rebuilt, and another one can fail.
  - {series: 'cask_volume_info{volume="pvc-2", claim_namespace="shop", persistentvolumeclaim="logs"}', values: '1x200'}
  - {series: 'cask_volume_condition{volume="pvc-2", condition="Healthy"}', values: '0x200'}
  - {series: 'cask_volume_spare_replicas{volume="pvc-2"}', values: '1x200'}
  - {series: 'cask_replica_rebuild_bytes{volume="pvc-2", replica="r3", part="done"}', values: '0+1000x200'}
  - {series: 'cask_replica_rebuild_bytes{volume="pvc-2", replica="r3", part="total"}', values: '9000000x200'}
  # This volume has one replica by choice.
  - {series: 'cask_volume_info{volume="pvc-3", claim_namespace="shop", persistentvolumeclaim="cache"}', values: '1x200'}
  - {series: 'cask_volume_condition{volume="pvc-3", condition="Healthy"}', values: '1x200'}
  - {series: 'cask_volume_spare_replicas{volume="pvc-3"}', values: '0x200'}
  alert_rule_test:
  - {eval_time: 14m, alertname: CaskVolumeAtRisk, exp_alerts: []}
  - eval_time: 15m
    alertname: CaskVolumeAtRisk
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: One more failure can suspend the I/O of shop/data (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeatrisk
  - {eval_time: 59m, alertname: CaskVolumeDegraded, exp_alerts: []}
  - eval_time: 3h
    alertname: CaskVolumeDegraded
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: A replica of shop/data is not in sync, and no rebuild makes progress (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumedegraded

- name: errors and latency
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x60'}
  - {series: 'cask_volume_info{volume="pvc-2", claim_namespace="shop", persistentvolumeclaim="logs"}', values: '1x60'}
  - {series: 'cask_volume_errors_total{volume="pvc-1", pod="a"}', values: '0x10 1+1x40'}
  - {series: 'cask_volume_errors_total{volume="pvc-2", pod="b"}', values: '7x60'}
  # 20 writes per second, of which one in ten takes longer than 0.25 s.
  - {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-1", op="write", le="0.25"}', values: '0+1080x60'}
  - {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-1", op="write", le="1"}', values: '0+1200x60'}
  - {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-1", op="write", le="+Inf"}', values: '0+1200x60'}
  - {series: 'cask_volume_operation_duration_seconds_count{volume="pvc-1", op="write"}', values: '0+1200x60'}
  # Slower, with one write per second.
  - {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-2", op="write", le="0.25"}', values: '0x60'}
  - {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-2", op="write", le="1"}', values: '0+60x60'}
  - {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-2", op="write", le="+Inf"}', values: '0+60x60'}
  - {series: 'cask_volume_operation_duration_seconds_count{volume="pvc-2", op="write"}', values: '0+60x60'}
  alert_rule_test:
  - {eval_time: 10m, alertname: CaskVolumeErrors, exp_alerts: []}
  - eval_time: 20m
    alertname: CaskVolumeErrors
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: I/O of shop/data fails with errors (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeerrors
  - {eval_time: 10m, alertname: CaskVolumeSlow, exp_alerts: []}
  - eval_time: 20m
    alertname: CaskVolumeSlow
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: The p99 write latency of shop/data is 925ms (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskvolumeslow

- name: disks that return bad data, and replicas that are full
  interval: 1m
  input_series:
  - {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x120'}
  - {series: 'cask_replica_state{volume="pvc-1", replica="r0", node="n1", pool="default", state="InSync"}', values: '1x120'}
  - {series: 'cask_replica_state{volume="pvc-1", replica="r1", node="n2", pool="default", state="InSync"}', values: '1x120'}
  - {series: 'cask_replica_state{volume="pvc-1", replica="r2", node="n3", pool="default", state="InSync"}', values: '1x120'}
  - {series: 'cask_replica_damaged_bytes{volume="pvc-1", replica="r0"}', values: '0x10 8192x110'}
  - {series: 'cask_replica_damaged_bytes{volume="pvc-1", replica="r1"}', values: '0x10 8192x5 0x100'}
  - {series: 'cask_replica_damage_found_bytes_total{volume="pvc-1", replica="r0"}', values: '0x120'}
  - {series: 'cask_replica_damage_found_bytes_total{volume="pvc-1", replica="r1"}', values: '0x10 8192x110'}
  - {series: 'cask_replica_used_bytes{volume="pvc-1", replica="r0"}', values: '880x120'}
  - {series: 'cask_replica_size_bytes{volume="pvc-1", replica="r0"}', values: '1000x120'}
  - {series: 'cask_replica_used_bytes{volume="pvc-1", replica="r1"}', values: '880x10 950x110'}
  - {series: 'cask_replica_size_bytes{volume="pvc-1", replica="r1"}', values: '1000x120'}
  - {series: 'cask_scrub_errors{volume="pvc-1", replica="r1"}', values: '0x120'}
  - {series: 'cask_scrub_errors{volume="pvc-1", replica="r2"}', values: '0x10 2x110'}
  alert_rule_test:
  - {eval_time: 1h, alertname: CaskReplicaDamaged, exp_alerts: []}
  - eval_time: 1h15m
    alertname: CaskReplicaDamaged
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, replica: r0, node: n1, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: Replica r0 of shop/data cannot read 8kiB on node n1 (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicadamaged
  - {eval_time: 20m, alertname: CaskReplicaNearlyFull, exp_alerts: []}
  - eval_time: 30m
    alertname: CaskReplicaNearlyFull
    exp_alerts:
    - exp_labels: {severity: critical, volume: pvc-1, replica: r1, node: n2, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: Replica r1 of shop/data on node n2 has used 95% of its space (volume pvc-1).
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicanearlyfull
  - {eval_time: 10m, alertname: CaskDiskReturnsBadData, exp_alerts: []}
  - eval_time: 12m
    alertname: CaskDiskReturnsBadData
    exp_alerts:
    - exp_labels: {severity: warning, volume: pvc-1, replica: r1, node: n2, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: The disk of node n2 returned bad data to replica r1 of shop/data.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskreturnsbaddata
    - exp_labels: {severity: warning, volume: pvc-1, replica: r2, node: n3, namespace: shop, claim: shop/data}
      exp_annotations:
        summary: The disk of node n3 returned bad data to replica r2 of shop/data.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskreturnsbaddata

- name: pools
  interval: 5m
  input_series:
  - {series: 'cask_pool_ready{pool="default", node="n1"}', values: '1x200'}
  - {series: 'cask_pool_ready{pool="default", node="n2"}', values: '1x5 0x194'}
  - {series: 'cask_pool_capacity_bytes{pool="default", node="filling"}', values: '100000x200'}
  - {series: 'cask_pool_free_bytes{pool="default", node="filling"}', values: '16000-20x200'}
  - {series: 'cask_pool_capacity_bytes{pool="default", node="steady"}', values: '100000x200'}
  - {series: 'cask_pool_free_bytes{pool="default", node="steady"}', values: '10000x200'}
  - {series: 'cask_pool_capacity_bytes{pool="default", node="full"}', values: '100000x200'}
  - {series: 'cask_pool_free_bytes{pool="default", node="full"}', values: '6000x9 4000x190'}
  - {series: 'cask_ioc_faulty_extents{pool="default", node="n1"}', values: '0x200'}
  - {series: 'cask_ioc_faulty_extents{pool="default", node="n2"}', values: '0x5 2x194'}
  - {series: 'cask_disk_healthy{pool="ssd", node="n1", disk="a", device="d"}', values: '1x5 0x194'}
  - {series: 'cask_disk_healthy{pool="ssd", node="n1", disk="b", device="d"}', values: '1x200'}
  - {series: 'cask_disk_free_bytes{pool="ssd", node="n1", disk="b", device="d"}', values: '6x5 4x194'}
  - {series: 'cask_disk_capacity_bytes{pool="ssd", node="n1", disk="b", device="d"}', values: '100x200'}
  alert_rule_test:
  - {eval_time: 29m, alertname: CaskDiskNeedsAttention, exp_alerts: []}
  - eval_time: 45m
    alertname: CaskDiskNeedsAttention
    exp_alerts:
    - exp_labels: {severity: warning, pool: ssd, node: n1, disk: a}
      exp_annotations:
        summary: Disk a on node n1 is lost, failing or nearly full.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskneedsattention
    - exp_labels: {severity: warning, pool: ssd, node: n1, disk: b}
      exp_annotations:
        summary: Disk b on node n1 is lost, failing or nearly full.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdiskneedsattention
  - {eval_time: 39m, alertname: CaskPoolDown, exp_alerts: []}
  - eval_time: 45m
    alertname: CaskPoolDown
    exp_alerts:
    - exp_labels: {severity: warning, pool: default, node: n2}
      exp_annotations:
        summary: StoragePool default cannot be used on node n2.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskpooldown
  - {eval_time: 45m, alertname: CaskPoolFillingUp, exp_alerts: []}
  - eval_time: 7h
    alertname: CaskPoolFillingUp
    exp_alerts:
    - exp_labels: {severity: warning, pool: default, node: filling}
      exp_annotations:
        summary: 'StoragePool default will be full on node filling within four days: 14.32% is free.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskpoolfillingup
    - exp_labels: {severity: critical, pool: default, node: full}
      exp_annotations:
        summary: 'StoragePool default is nearly full on node full: 4% is free.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskpoolfillingup
  - {eval_time: 25m, alertname: CaskFaultyExtents, exp_alerts: []}
  - eval_time: 40m
    alertname: CaskFaultyExtents
    exp_alerts:
    - exp_labels: {severity: warning, pool: default, node: n2}
      exp_annotations:
        summary: StoragePool default has 2 damaged or missing extents on node n2.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskfaultyextents

- name: missing metrics
  interval: 1m
  input_series:
  - {series: 'cask_pods{component="operator", version="v1"}', values: '1x29 stale'}
  - {series: 'cask_volume_condition{volume="pvc-1", condition="Serving"}', values: '1x29 stale'}
  - {series: 'cask_volume_condition{volume="pvc-2", condition="Serving"}', values: '1x29 stale'}
  - {series: 'cask_volume_condition{volume="pvc-3", condition="Serving"}', values: '0x29 stale'}
  - {series: 'cask_volume_serving{volume="pvc-1"}', values: '1x60'}
  - {series: 'cask_pool_ready{pool="default", node="n1"}', values: '1x29 stale'}
  - {series: 'cask_pool_ready{pool="default", node="n2"}', values: '1x29 stale'}
  - {series: 'cask_pool_ready{pool="default", node="n3"}', values: '0x29 stale'}
  - {series: 'cask_ioc_ready{pool="default", node="n1"}', values: '1x60'}
  alert_rule_test:
  - {eval_time: 34m, alertname: CaskOperatorMissing, exp_alerts: []}
  - eval_time: 35m
    alertname: CaskOperatorMissing
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: Prometheus finds no working Cask operator. Without one, volumes cannot fail over to other nodes.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskoperatormissing
  - {eval_time: 9m, alertname: CaskMetricsMissing, exp_alerts: []}
  - eval_time: 10m
    alertname: CaskMetricsMissing
    exp_alerts:
    - exp_labels: {severity: warning, component: target}
      exp_annotations:
        summary: 'Working volumes whose targets Prometheus cannot scrape: 1.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskmetricsmissing
    - exp_labels: {severity: warning, component: ioc}
      exp_annotations:
        summary: 'IO containers of StoragePools that Prometheus cannot scrape: 1.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskmetricsmissing

- name: versions
  interval: 5m
  input_series:
  - {series: 'cask_pods{component="operator", version="v2"}', values: '2x600'}
  - {series: 'cask_pods{component="target"}', values: '2x600'} # by digest
  - {series: 'cask_pods{component="attach", version="v1"}', values: '3x600'}
  alert_rule_test:
  - {eval_time: 23h, alertname: CaskVersionSkew, exp_alerts: []}
  - eval_time: 25h
    alertname: CaskVersionSkew
    exp_alerts:
    - exp_labels: {severity: info}
      exp_annotations:
        summary: 2 versions of Cask have been running together for a day.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskversionskew

- name: protection
  interval: 1m
  input_series:
  - {series: 'cask_protection_late{policy="hourly", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x4 1x20'}
  alert_rule_test:
  - {eval_time: 12m, alertname: CaskProtectionLate, exp_alerts: []}
  - eval_time: 20m
    alertname: CaskProtectionLate
    exp_alerts:
    - exp_labels: {severity: warning, policy: hourly, persistentvolumeclaim: data, claim_namespace: shop}
      exp_annotations:
        summary: Claim shop/data gets no snapshots from policy hourly.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskprotectionlate

- name: schedules that stop in silence
  interval: 1m
  input_series:
  - {series: 'cask_protection_next_seconds{policy="stuck", persistentvolumeclaim="data", claim_namespace="shop"}', values: '600x60'}
  - {series: 'cask_protection_late{policy="stuck", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x60'}
  - {series: 'cask_protection_next_seconds{policy="works", persistentvolumeclaim="data", claim_namespace="shop"}', values: '60+60x60'}
  - {series: 'cask_protection_problem{policy="empty", claim_namespace="shop", condition="Protected", reason="NoClaims"}', values: '1x60'}
  - {series: 'cask_protection_problem{policy="paused", claim_namespace="shop", condition="Protected", reason="Paused"}', values: '1x60'}
  alert_rule_test:
  - {eval_time: 29m, alertname: CaskScheduleStopped, exp_alerts: []}
  - eval_time: 55m
    alertname: CaskScheduleStopped
    exp_alerts:
    - exp_labels: {severity: warning, policy: stuck, claim_namespace: shop}
      exp_annotations:
        summary: 'Policy shop/stuck takes no snapshots or backups.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskschedulestopped
    - exp_labels: {severity: warning, policy: empty, claim_namespace: shop}
      exp_annotations:
        summary: 'Policy shop/empty takes no snapshots or backups.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskschedulestopped

- name: stores, and damage that the next backup heals
  interval: 1m
  input_series:
  - {series: 'cask_backup_store_ready{store="s3"}', values: '1x4 0x30'}
  - {series: 'cask_backup_store_ready{store="other"}', values: '0x4 1x30'}
  - {series: 'cask_backup_damaged{store="s3", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x4 3x30'}
  - {series: 'cask_backup_newest_damaged{store="s3", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x4 1x9 0x20'}
  alert_rule_test:
  - {eval_time: 19m, alertname: CaskBackupStoreNotReady, exp_alerts: []}
  - eval_time: 20m
    alertname: CaskBackupStoreNotReady
    exp_alerts:
    - exp_labels: {severity: warning, store: s3}
      exp_annotations:
        summary: 'BackupStore s3 cannot be used.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupstorenotready
  - {eval_time: 4m, alertname: CaskBackupDamaged, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskBackupDamaged
    exp_alerts:
    - exp_labels: {severity: critical, store: s3, persistentvolumeclaim: data, claim_namespace: shop}
      exp_annotations:
        summary: 'The newest backup of shop/data in store s3 is damaged.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupdamaged
  - eval_time: 20m
    alertname: CaskBackupDamaged
    exp_alerts:
    - exp_labels: {severity: warning, store: s3, persistentvolumeclaim: data, claim_namespace: shop}
      exp_annotations:
        summary: 'Damaged older backups of shop/data in store s3: 3.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupdamaged

- name: verification that is late
  interval: 5m
  input_series:
  - {series: 'cask_backup_verification_due_seconds{store="s3", persistentvolumeclaim="data", claim_namespace="shop"}', values: '3600x330'}
  - {series: 'cask_backup_verification_due_seconds{store="s3", persistentvolumeclaim="logs", claim_namespace="shop"}', values: '3600x290 2592000x40'}
  alert_rule_test:
  - {eval_time: 25h, alertname: CaskBackupNotVerified, exp_alerts: []}
  - eval_time: 27h
    alertname: CaskBackupNotVerified
    exp_alerts:
    - exp_labels: {severity: warning, store: s3, persistentvolumeclaim: data, claim_namespace: shop}
      exp_annotations:
        summary: 'Verification of the backups of shop/data in store s3 is late.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupnotverified

- name: drills
  interval: 5m
  input_series:
  - {series: 'cask_drill_failed{policy="fails", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0 1x60'}
  - {series: 'cask_protection_problem{policy="fails", claim_namespace="shop", condition="Proven", reason="DrillFailed"}', values: '_ 1x60'}
  - {series: 'cask_drill_failed{policy="no-key", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x60'}
  - {series: 'cask_protection_problem{policy="no-key", claim_namespace="shop", condition="Proven", reason="DrillNotRun"}', values: '1x60'}
  - {series: 'cask_drill_overdue_seconds{policy="stuck", persistentvolumeclaim="data", claim_namespace="shop"}', values: '600x60'}
  - {series: 'cask_drill_overdue_seconds{policy="works", persistentvolumeclaim="data", claim_namespace="shop"}', values: '86400x60'}
  - {series: 'cask_protection_problem{policy="works", claim_namespace="shop", condition="Proven", reason="DrillNotRun"}', values: '1x12 stale'}
  alert_rule_test:
  - {eval_time: 4m, alertname: CaskDrillFailed, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskDrillFailed
    exp_alerts:
    - exp_labels: {severity: critical, policy: fails, persistentvolumeclaim: data, claim_namespace: shop}
      exp_annotations:
        summary: 'A backup of shop/data has failed a drill of policy fails.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskdrillfailed
  - {eval_time: 179m, alertname: CaskBackupNotProven, exp_alerts: []}
  - eval_time: 4h
    alertname: CaskBackupNotProven
    exp_alerts:
    - exp_labels: {severity: warning, policy: no-key, claim_namespace: shop}
      exp_annotations:
        summary: 'The drills of policy shop/no-key do not run.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupnotproven
    - exp_labels: {severity: warning, policy: stuck, claim_namespace: shop}
      exp_annotations:
        summary: 'The drills of policy shop/stuck do not run.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupnotproven

- name: replication
  interval: 1m
  input_series:
  - {series: 'cask_replication_interval_seconds{replication="db", claim_namespace="shop"}', values: '10x30'}
  - {series: 'cask_replication_lag_seconds{replication="db", claim_namespace="shop"}', values: '0+60x30'}
  - {series: 'cask_replication_ready{replication="db", claim_namespace="shop"}', values: '0x30'}
  - {series: 'cask_replication_phase{replication="db", claim_namespace="shop", phase="Superseded"}', values: '0x30'}
  - {series: 'cask_replication_damaged{replication="db", claim_namespace="shop"}', values: '0x4 1x25'}
  - {series: 'cask_replication_interval_seconds{replication="hourly", claim_namespace="shop"}', values: '3600x30'}
  - {series: 'cask_replication_lag_seconds{replication="hourly", claim_namespace="shop"}', values: '0+60x30'}
  - {series: 'cask_replication_ready{replication="hourly", claim_namespace="shop"}', values: '1x30'}
  - {series: 'cask_replication_interval_seconds{replication="old", claim_namespace="shop"}', values: '10x30'}
  - {series: 'cask_replication_lag_seconds{replication="old", claim_namespace="shop"}', values: '0+60x30'}
  - {series: 'cask_replication_ready{replication="old", claim_namespace="shop"}', values: '1x4 0x25'}
  - {series: 'cask_replication_phase{replication="old", claim_namespace="shop", phase="Superseded"}', values: '0x4 1x25'}
  alert_rule_test:
  - {eval_time: 10m, alertname: CaskReplicationLag, exp_alerts: []}
  - eval_time: 20m
    alertname: CaskReplicationLag
    exp_alerts:
    - exp_labels: {severity: warning, replication: db, claim_namespace: shop}
      exp_annotations:
        summary: 'Replication shop/db is 20m 0s behind.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationlag
  - {eval_time: 9m, alertname: CaskReplicationNotReady, exp_alerts: []}
  - eval_time: 20m
    alertname: CaskReplicationNotReady
    exp_alerts:
    - exp_labels: {severity: warning, replication: db, claim_namespace: shop}
      exp_annotations:
        summary: 'Replication shop/db does not publish or apply points.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationnotready
  - {eval_time: 4m, alertname: CaskReplicationSuperseded, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskReplicationSuperseded
    exp_alerts:
    - exp_labels: {severity: critical, replication: old, claim_namespace: shop}
      exp_annotations:
        summary: 'Another site has taken over from Replication shop/old.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationsuperseded
  - {eval_time: 4m, alertname: CaskReplicationDamaged, exp_alerts: []}
  - eval_time: 5m
    alertname: CaskReplicationDamaged
    exp_alerts:
    - exp_labels: {severity: warning, replication: db, claim_namespace: shop}
      exp_annotations:
        summary: 'Stored points of Replication shop/db are damaged.'
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskreplicationdamaged

- name: maintenance of backups
  interval: 5m
  input_series:
  - {series: 'cask_backup_maintenance_failing{store="s3", volume="pvc-1"}', values: '1x80'}
  - {series: 'cask_backup_maintenance_failing{store="s3", volume="pvc-2"}', values: '1x60 0x20'}
  alert_rule_test:
  - {eval_time: 359m, alertname: CaskBackupMaintenanceFailing, exp_alerts: []}
  - eval_time: 6h
    alertname: CaskBackupMaintenanceFailing
    exp_alerts:
    - exp_labels: {severity: warning, store: s3, volume: pvc-1}
      exp_annotations:
        summary: Backups of volume pvc-1 in store s3 do not expire, and their locks are not renewed.
        runbook_url: https://github.com/cask-storage/cask/blob/HEAD/docs/alerts.md#caskbackupmaintenancefailing
