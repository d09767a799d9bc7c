package deploy_test

import "fmt"

const (
	onlyAliases   = "only the PersistentVolumes with which drills"
	onlyTemporary = "only the temporary claims of drills"
	onlyReclaim   = "only the reclaim policy"
	onlyDrillJobs = "only the Jobs of drills"

	fromSnapshot = "dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: s}"
	caskSource   = "csi: {driver: csi.cask.storage, volumeHandle: b}"
)

func drillClaim(namespace, name, role, spec string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: %s, name: %s, labels: {cask.storage/drill: %s}},
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, %s}}`, namespace, name, role, spec)
}

func drillAlias(namespace, policy, source string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: cask-drill-1, labels: {cask.storage/drill: alias}},
spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, claimRef: {namespace: %s, name: cask-drill-1}, persistentVolumeReclaimPolicy: %s, %s}}`, namespace, policy, source)
}

func drillJob(name string) string {
	return `{apiVersion: batch/v1, kind: Job, metadata: {namespace: default, name: ` + name + `, labels: {cask.storage/drill: job}},
spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}`
}

// The operator creates and removes the temporary objects of drills.
var drillWrites = []write{
	{"operator", "create", drillClaim("default", "data-drill-p", "claim", fromSnapshot), allowed},
	{"operator", "create", drillClaim(confinedNamespace, "cask-drill-1", "alias", "volumeName: cask-drill-1"), allowed},
	{"operator", "create", drillAlias(confinedNamespace, "Retain", caskSource), allowed},
	{"operator", "patch PersistentVolume/restored", `{spec: {persistentVolumeReclaimPolicy: Delete}}`, allowed},
	{"operator", "create", drillJob("cask-drill-1"), allowed},

	{"operator", "create", drillClaim("default", "other", "claim", fromSnapshot), onlyTemporary},
	{"operator", "create", drillClaim("default", "data-drill-p", "claim", fromSnapshot+", volumeName: foreign"), onlyTemporary},
	{"operator", "create", drillClaim("default", "cask-drill-1", "alias", "volumeName: cask-drill-1"), onlyTemporary},
	{"operator", "create", drillClaim(confinedNamespace, "cask-drill-1", "alias", "volumeName: foreign"), onlyTemporary},
	{"operator", "create", drillAlias(confinedNamespace, "Delete", caskSource), onlyAliases},
	{"operator", "create", drillAlias("default", "Retain", caskSource), onlyAliases},
	{"operator", "create", drillAlias(confinedNamespace, "Retain", "hostPath: {path: /data}"), onlyAliases},
	{"operator", "patch PersistentVolume/ours", `{spec: {persistentVolumeReclaimPolicy: Delete}}`, onlyReclaim},
	{"operator", "patch PersistentVolume/restored", `{spec: {claimRef: null}}`, onlyReclaim},
	{"operator", "create", drillJob("other"), onlyDrillJobs},
	{"operator", "delete Job/migrate", "", onlyDrillJobs},
}
