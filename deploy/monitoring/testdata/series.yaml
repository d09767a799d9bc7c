# What Prometheus has of a volume with one replica in sync, one that is being rebuilt, and load.
# TestQueries expects that each panel of the dashboards shows something of it.
- {series: 'cask_build_info{component="operator", version="v1"}', values: '1x200'}
- {series: 'cask_pods{component="target", version="v1"}', values: '1x200'}
- {series: 'cask_volume_info{volume="pvc-1", claim_namespace="shop", persistentvolumeclaim="data"}', values: '1x200'}
- {series: 'cask_volume_size_bytes{volume="pvc-1"}', values: '1073741824x200'}
- {series: 'cask_volume_spec_replicas{volume="pvc-1"}', values: '2x200'}
- {series: 'cask_volume_spare_replicas{volume="pvc-1"}', values: '0x200'}
- {series: 'cask_volume_state{volume="pvc-1", state="Degraded"}', values: '1x200'}
- {series: 'cask_volume_condition{volume="pvc-1", condition="Healthy"}', values: '0x200'}
- {series: 'cask_volume_problem{volume="pvc-1", condition="Healthy", reason="ReplicaRebuilding"}', values: '1x200'}
- {series: 'cask_replica_state{volume="pvc-1", replica="r0", node="n1", pool="default", state="InSync"}', values: '1x200'}
- {series: 'cask_replica_state{volume="pvc-1", replica="r1", node="n2", pool="default", state="Rebuilding"}', values: '1x200'}
- {series: 'cask_pool_ready{pool="default", node="n1"}', values: '1x200'}
- {series: 'cask_pool_capacity_bytes{pool="default", node="n1"}', values: '100000x200'}
- {series: 'cask_pool_free_bytes{pool="default", node="n1"}', values: '50000x200'}
- {series: 'cask_pool_promised_bytes{pool="default", node="n1"}', values: '40000x200'}
- {series: 'cask_pool_available_bytes{pool="default", node="n1"}', values: '30000x200'}
# of the target
- {series: 'cask_volume_epoch{volume="pvc-1"}', values: '4x200'}
- {series: 'cask_volume_exposed_operations{volume="pvc-1"}', values: '0x200'}
- {series: 'cask_volume_operations_total{volume="pvc-1", op="write"}', values: '0+300x200'}
- {series: 'cask_volume_bytes_total{volume="pvc-1", op="write"}', values: '0+2457600x200'}
- {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-1", op="write", le="0.01"}', values: '0+290x200'}
- {series: 'cask_volume_operation_duration_seconds_bucket{volume="pvc-1", op="write", le="+Inf"}', values: '0+300x200'}
- {series: 'cask_replica_voter{volume="pvc-1", replica="r0"}', values: '1x200'}
- {series: 'cask_replica_damaged_bytes{volume="pvc-1", replica="r0"}', values: '0x200'}
- {series: 'cask_replica_rebuild_bytes{volume="pvc-1", replica="r1", part="done"}', values: '0+1000x200'}
- {series: 'cask_replica_rebuild_bytes{volume="pvc-1", replica="r1", part="total"}', values: '900000x200'}
# of the replicas
- {series: 'cask_replica_used_bytes{volume="pvc-1", replica="r0"}', values: '600x200'}
- {series: 'cask_replica_size_bytes{volume="pvc-1", replica="r0"}', values: '1000x200'}
# of the kubelet
- {series: 'kubelet_volume_stats_used_bytes{namespace="shop", persistentvolumeclaim="data"}', values: '1000x200'}
- {series: 'kubelet_volume_stats_capacity_bytes{namespace="shop", persistentvolumeclaim="data"}', values: '9000x200'}
- {series: 'container_cpu_usage_seconds_total{pod="pvc-1-rep-r0-6d4c-x", container="replica"}', values: '0+1x200'}
- {series: 'container_memory_working_set_bytes{pod="pvc-1-ctrl-7f9b-x", container="target"}', values: '90000x200'}
- {series: 'cask_replica_operation_duration_seconds_bucket{volume="pvc-1", replica="r0", op="write", le="0.01"}', values: '0+290x200'}
- {series: 'cask_replica_operation_duration_seconds_bucket{volume="pvc-1", replica="r0", op="write", le="+Inf"}', values: '0+300x200'}
# of backups and replication
- {series: 'cask_backup_store_ready{store="s3"}', values: '1x200'}
- {series: 'cask_backup_last_seconds{store="s3", persistentvolumeclaim="data", claim_namespace="shop"}', values: '900x200'}
- {series: 'cask_backup_verified_seconds{store="s3", persistentvolumeclaim="data", claim_namespace="shop"}', values: '600x200'}
- {series: 'cask_backup_damaged{store="s3", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x200'}
- {series: 'cask_drill_proven_backup_seconds{policy="daily", persistentvolumeclaim="data", claim_namespace="shop"}', values: '300x200'}
- {series: 'cask_drill_failed{policy="daily", persistentvolumeclaim="data", claim_namespace="shop"}', values: '0x200'}
- {series: 'cask_drill_step_seconds{policy="daily", persistentvolumeclaim="data", claim_namespace="shop", step="Restore"}', values: '40x200'}
- {series: 'cask_protection_problem{policy="hourly", claim_namespace="shop", condition="Protected", reason="Late"}', values: '1x200'}
- {series: 'cask_replication_lag_seconds{replication="db", claim_namespace="shop"}', values: '20x200'}
- {series: 'cask_replication_phase{replication="db", claim_namespace="shop", phase="Primary"}', values: '1x200'}
