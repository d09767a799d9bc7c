package deploy_test

import "fmt"

const (
	onlyOwnShare  = "only the share of volume"
	onlyServer    = "only pod, node and clients in status.share"
	onlyShareDisk = "must be the retained disk of its Volume"
	onlyOwnClaim  = "the claim of a share must be"

	servedBy    = `{status: {share: {pod: p, node: ready, clients: [d]}}}`
	shareLabels = "labels: {cask.storage/role: share, cask.storage/volume: a}"
	shareDisk   = "csi: {driver: csi.cask.storage, volumeHandle: a.xfs}"
)

func sharePV(name, namespace, policy, source string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s, %s},
spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, claimRef: {namespace: %s, name: %[1]s}, persistentVolumeReclaimPolicy: %[4]s, %[5]s}}`, name, shareLabels, namespace, policy, source)
}

func shareClaim(namespace, name, pv string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: %s, name: %s, %s}, spec: {%s, volumeName: %s}}`, namespace, name, shareLabels, claimSpec, pv)
}

// A share confirms its clients, and the operator gives it its disk.
var shareWrites = []write{
	{"share of a", "update Volume/a status", servedBy, allowed},
	{"share of a", "patch Volume/a status", servedBy, allowed},
	{"share of longest", "update Volume/" + longestVolume + " status", servedBy, allowed},
	// What a Go client does to the parts that it does not change.
	{"share of a", "update Volume/a status", `[{op: remove, path: /status/replicas/0/released}, {op: remove, path: /status/source/urgent},
{op: replace, path: /status/conditions/0/lastTransitionTime, value: "2026-01-01T00:00:00Z"}]`, allowed},
	{"share of a", "update Volume/b status", servedBy, onlyOwnShare},
	{"unbound share", "update Volume/a status", servedBy, onlyOwnShare},
	{"share of a", "update Volume/a status", `{status: {share: {address: "10.0.0.9:4503"}}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {share: null}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {epoch: 9}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {epoch: null}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {voters: [r0]}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {target: {attachment: x}}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {rollback: null}}`, onlyServer},
	{"share of a", "update Volume/a status", `{status: {conditions: null}}`, onlyServer},
	{"share of a", "update Volume/a status", `[{op: replace, path: /status/replicas/0/released, value: true}]`, onlyServer},
	{"share of a", "update Volume/a", `{spec: {size: 2Gi}}`, "cannot update"},

	{"target of a", "update Volume/a status", `{status: {share: {clients: [d]}}}`, "status.share"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/conditions/-,
value: {type: ShareReady, status: "True", reason: R, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}}]`, "the conditions of the operator"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/conditions/-,
value: {type: EncryptedAtRest, status: "True", reason: R, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}}]`, "the conditions of the operator"},

	{"operator", "create", sharePV("a-share", confinedNamespace, "Retain", shareDisk), allowed},
	{"operator", "create", shareClaim(confinedNamespace, "a-share", "a-share"), allowed},
	{"operator", "delete PersistentVolume/b-share", "", allowed},
	{"operator", "delete PersistentVolumeClaim/b-share", "", allowed},
	{"operator", "create", sharePV("a-share", confinedNamespace, "Delete", shareDisk), onlyShareDisk},
	{"operator", "create", sharePV("a-share", "default", "Retain", shareDisk), onlyShareDisk},
	{"operator", "create", sharePV("a-share", confinedNamespace, "Retain", caskSource), onlyShareDisk},
	{"operator", "create", sharePV("a-share", confinedNamespace, "Retain", "hostPath: {path: /data}"), onlyShareDisk},
	{"operator", "create", sharePV("other", confinedNamespace, "Retain", shareDisk), onlyAliases},
	{"operator", "create", shareClaim("default", "a-share", "a-share"), onlyOwnClaim},
	{"operator", "create", shareClaim(confinedNamespace, "a-share", "foreign"), onlyOwnClaim},
	{"operator", "create", shareClaim(confinedNamespace, "other", "other"), "the operator may create only"},
	{"operator", "patch PersistentVolume/b-share", `{spec: {persistentVolumeReclaimPolicy: Delete}}`, onlyReclaim},

	{"operator", "delete VolumeAttachment/ours", "", allowed},
	{"operator", "delete VolumeAttachment/foreign", "", "only the VolumeAttachments of the driver"},

	{"controller", "update Volume/standby-share", `{spec: {clients: [{node: ready, id: a}]}}`, allowed},
	{"operator", "patch Volume/standby-share", `{spec: {clients: [{node: ready, id: a, fence: Revoked}]}}`, allowed},
	{"operator", "patch Volume/standby-share", `{spec: {clients: [{node: ready, id: new}]}}`, "may be half written"},
	{"operator", "patch Volume/standby-share", `{spec: {clients: [{node: lost, id: b}]}}`, "may be half written"},
	{"operator", "patch Volume/standby", `{spec: {writers: [{node: ready, id: a}]}}`, "may be half written"},
}
