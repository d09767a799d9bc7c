package deploy_test

import (
	"encoding/json"
	"time"

	"github.com/cask-storage/cask/internal/rules/attachments"
)

// write is a request of one of the holders, and what becomes of it.
type write struct {
	holder  string
	request string // VERB KIND/NAME [status], with an object of testdata/admission.yaml; or just create
	body    string // a merge patch, a JSON patch, or the object to create
	refusal string // a part of the error
}

const (
	allowed       = ""
	noRight       = "cannot" // RBAC says: User … cannot VERB resource …
	longestVolume = "longest-name-of-fifty-letters-aaaaaaaaaaaaaaaaaaaa"
	longestNode   = longestVolume + "." + longestVolume + "." + longestVolume + "." + longestVolume + ".a-node-can-have-two-hundred-and-fifty-three-chars"
	newCondition  = `status: "True", reason: R, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"`
)

var targetWrites = []write{
	{"target of a", "update Volume/a status", `{status: {epoch: 2, holder: h, initialized: true, lostEpoch: 1, voters: [r0], reservations: x, level: one,
voterZones: {r0: z}, localZone: z, refused: x, state: Healthy, inSync: 1/1, voting: 1/1, exposed: 1, size: 1Gi, change: x,
target: {pod: p, node: lost, zone: null, attachment: id}, source: {remaining: 1Mi, copied: true}, rollback: {ended: true, failed: x},
repair: {ended: true, repairedBytes: 1, undecided: true}, verification: {ended: "2026-01-01T00:00:00Z", seq: 1, heldBytes: 0, readBytes: 0, comparedBytes: 0, unreadableBytes: 0}}}`, allowed},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/replicas/1/state, value: Offline}, {op: add, path: /status/replicas/1/reason, value: R},
{op: add, path: /status/replicas/1/message, value: m}, {op: add, path: /status/conditions/1/status, value: "False"},
{op: add, path: /status/conditions/-, value: {type: Whole, ` + newCondition + `}}]`, allowed},
	// What any release does to an object that it reads and writes back.
	{"target of a", "update Volume/a status", `[{op: remove, path: /status/replicas/0/released}, {op: remove, path: /status/replicas/2/reservedBytes},
{op: remove, path: /status/source/urgent}, {op: add, path: /status/conditions/0/lastTransitionTime, value: "2026-01-01T00:00:00Z"}]`, allowed},
	// What v0.2.0 does not know.
	{"target of a", "update Volume/a status", `[{op: remove, path: /status/replicas/0/reservedBytes}, {op: remove, path: /status/target/keys},
{op: remove, path: /status/provisioning}, {op: remove, path: /status/repair}, {op: remove, path: /status/rollback/startDeadline}]`, allowed},
	// What v0.1.0 does not know either.
	{"target of a", "update Volume/a status", `[{op: remove, path: /status/replicas/0/disk}, {op: remove, path: /status/source}, {op: remove, path: /status/rollback}]`, allowed},
	{"target of a-ctrl", "update Volume/a-ctrl status", `{status: {epoch: 1, target: {}}}`, allowed},
	{"target of longest", "update Volume/" + longestVolume + " status", `{status: {epoch: 1}}`, allowed},
	{"terminating", "update Volume/b status", `{status: {epoch: 1}}`, allowed},
	{"target of a", "update Snapshot/of-a status", `{status: {step: Ended, epoch: 1, seq: 2, size: 1Gi, storedAs: x, takenAt: "2026-01-01T00:00:00Z", released: true,
difference: {since: 1, bytes: 1}, conditions: [{type: Ready, ` + newCondition + `}]}}`, allowed},
	{"terminating", "update Snapshot/of-b status", `{status: {step: Prepared}}`, allowed},

	{"target of a", "update Volume/b status", `{status: {epoch: 2}}`, "only the target of volume b may write this status, and the token is that of pod a-ctrl-"},
	{"target of a", "update Volume/a-ctrl status", `{status: {epoch: 2}}`, "only the target of volume a-ctrl "},
	{"target of a-ctrl", "update Volume/a status", `{status: {epoch: 2}}`, "only the target of volume a "},
	{"unbound target", "update Volume/a status", `{status: {epoch: 2}}`, "not bound to a pod"},
	{"target of a", "update Snapshot/of-b status", `{status: {released: true}}`, "only the target of volume b "},
	{"target of a", "update Snapshot/of-a status", `{status: {usedBy: null}}`, "status.usedBy"},
	{"target of a", "update Snapshot/of-a status", `{status: {releasing: true}}`, "status.releasing"},
	{"target of a", "update Snapshot/of-a status", `{status: {frozen: true}}`, "status.frozen"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/replicas/0/node, value: lost}]`, "in status.replicas"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/replicas/0/releasing, value: true}]`, "in status.replicas"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/replicas/0/reservedBytes, value: 6}]`, "in status.replicas"},
	{"target of a", "update Volume/a status", `[{op: remove, path: /status/replicas/1/leaving}]`, "in status.replicas"},
	{"target of a", "update Volume/a status", `[{op: remove, path: /status/replicas/1}]`, "in status.replicas"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/replicas/-, value: {id: r3, node: lost, pool: p}}]`, "in status.replicas"},
	{"target of a", "update Volume/a status", `{status: {nextReplica: null}}`, "status.nextReplica"},
	{"target of a", "update Volume/a status", `{status: {provisioning: other}}`, "status.provisioning"},
	{"target of a", "update Volume/a status", `{status: {move: {replica: r0, node: n2, pool: p, reason: Locality}}}`, "status.move"},
	{"target of a", "update Volume/a status", `{status: {target: {address: "10.0.0.2:4420"}}}`, "status.target.address"},
	{"target of a", "update Volume/a status", `{status: {target: {keys: other}}}`, "in status.target"},
	{"target of a", "update Volume/a status", `{status: {source: {volume: c}}}`, "in status.source"},
	{"terminating", "update Volume/b status", `{status: {source: {volume: a, seq: 1, address: x}}}`, "in status.source"},
	{"target of a", "update Volume/a status", `{status: {rollback: {uid: other}}}`, "in status.rollback"},
	{"target of a", "update Volume/a status", `{status: {repair: {from: r1}}}`, "in status.repair"},
	{"target of a", "update Volume/a status", `[{op: remove, path: /status/conditions/0}]`, "conditions of the operator"},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/conditions/-, value: {type: Deleting, ` + newCondition + `}}]`, "conditions of the operator"},
	{"target of a", "update Volume/a", `{spec: {replicas: 1}}`, noRight},
	{"target of a", "delete Snapshot/of-a", "", noRight},
	{"target of a", "get Secret/a-peers", "", noRight},
	{"replica", "update Volume/a status", `{status: {epoch: 2}}`, noRight},
}

var nodeWrites = []write{
	{"ioc", "apply Volume/a status", `{status: {replicas: [{id: r2, released: true}, {id: r0, released: true}]}}`, allowed},
	{"ioc", "patch Volume/a status", `[{op: add, path: /status/replicas/0/reservedBytes, value: 0}]`, allowed},
	{"ioc", "apply StoragePool/p status", `{status: {nodes: [{name: ready, ready: true, free: 1Gi, disks: [], search: {}}]}}`, allowed},
	{"ioc", "apply StoragePool/q status", `{status: {nodes: [{name: ready, ready: true}]}}`, allowed},
	{"ioc without node", "apply Volume/b status", `{status: {replicas: [{id: r0, released: true}]}}`, allowed},
	{"ioc without node", "apply StoragePool/p status", `{status: {nodes: [{name: lost, ready: false}]}}`, allowed},
	{"plugin", "update Snapshot/of-a status", `{status: {step: Quiet}}`, allowed},
	{"plugin", "patch Snapshot/taken status", `{status: {frozen: true}}`, allowed},
	{"other plugin", "update Snapshot/from-v0-2 status", `{status: {step: Quiet}}`, allowed},

	{"ioc", "apply Volume/b status", `{status: {replicas: [{id: r0, released: true}]}}`, "node ready may write only"},
	{"ioc", "apply Volume/a status", `{status: {replicas: [{id: r1, released: true}]}}`, "its own entries"},
	{"ioc", "apply Volume/a status", `{status: {replicas: [{id: r1, node: ready}]}}`, "its own entries"},
	{"ioc", "apply Volume/a status", `{status: {replicas: [{id: r0, state: InSync}]}}`, "its own entries"},
	{"ioc", "apply Volume/b status", `{status: {replicas: [{id: r1, node: ready, pool: p}]}}`, "its own entries"},
	{"ioc", "patch Volume/a status", `[{op: remove, path: /status/replicas/0}]`, "its own entries"},
	{"ioc", "patch Volume/a status", `{status: {voters: [r0]}}`, "its own entries"},
	{"ioc", "patch Volume/a status", `{status: {epoch: null}}`, "its own entries"},
	{"ioc without node", "patch Volume/a status", `{status: {voters: [r0]}}`, "its own entries"},
	{"ioc", "apply StoragePool/p status", `{status: {nodes: [{name: lost, ready: false}]}}`, "its own entry"},
	{"ioc", "patch StoragePool/p status", `{status: {nodes: null}}`, "its own entry"},
	{"ioc", "patch StoragePool/p status", `{status: {readyNodes: 2/2}}`, "its own entry"},
	{"unbound ioc", "apply StoragePool/q status", `{status: {nodes: [{name: ready, ready: true}]}}`, "not bound to a pod"},
	{"ioc", "patch Snapshot/taken status", `{status: {frozen: true}}`, noRight},
	{"ioc", "get Secret/a-peers", "", noRight},
	{"mover", "get Secret/a-peers", "", noRight},
	{"other plugin", "update Snapshot/of-a status", `{status: {step: Quiet}}`, "node lost was not asked"},
	{"plugin", "patch Snapshot/of-b status", `{status: {frozen: true}}`, "node ready was not asked"},
	{"plugin", "patch Snapshot/of-a status", `{status: {step: Ended}}`, "from Freezing to Quiet"},
	{"plugin", "patch Snapshot/taken status", `{status: {step: Quiet}}`, "from Freezing to Quiet"},
	{"plugin", "patch Snapshot/taken status", `{status: {releasing: true}}`, "only write status.frozen"},
	{"plugin", "patch Snapshot/taken status", `{status: {seq: null}}`, "only write status.frozen"},
	{"plugin", "patch Volume/a status", `{status: {epoch: 2}}`, noRight},
	{"plugin", "patch Volume/a", `{spec: {replicas: 1}}`, noRight},
	{"plugin", "get Secret/a-peers", "", noRight},
	{"plugin", "get VolumeAttachment/ours", "", noRight}, // it has sealed keys
	{"attach", "get Volume/a", "", noRight},
}

// encodeReport returns the Event that the node plugin of a node writes.
func encodeReport(node string) string {
	event := attachments.Report{Node: node}.Event(confinedNamespace, time.Now())
	event.APIVersion, event.Kind = "v1", "Event"
	text, _ := json.Marshal(event) // an Event always encodes
	return string(text)
}

const (
	otherReport = `{metadata: {annotations: {cask.storage/attachments: other}}}`
	newEvent    = `{apiVersion: v1, kind: Event, metadata: {namespace: storage, generateName: e}, involvedObject: {kind: Pod, namespace: storage, name: p}}`
)

// The operator deletes an attach pod when the report of its node says that it is not needed.
var reportWrites = []write{
	{"plugin", "create", encodeReport("ready"), allowed},
	{"plugin of longest", "create", encodeReport(longestNode), allowed},
	{"plugin without node", "create", encodeReport("ready"), allowed},
	{"other plugin", "patch Event/report-of-lost", otherReport, allowed},
	{"plugin", "patch Event/no-report", `{metadata: {annotations: {cask.storage/attachments: x}}, source: {host: ready}}`, allowed},
	{"plugin", "create", newEvent, allowed},
	{"target of a", "create", newEvent, allowed},
	{"ioc", "patch Event/no-report", `{count: 2}`, allowed},

	{"plugin", "create", encodeReport("lost"), "only its own attachments"},
	{"plugin", "patch Event/report-of-lost", otherReport, "only its own attachments"},
	{"plugin", "patch Event/report-of-lost", `{source: {host: ready}}`, "only its own attachments"},
	{"plugin", "patch Event/report-of-lost", `{metadata: {annotations: null}}`, "only its own attachments"},
	{"unbound plugin", "create", encodeReport("ready"), "only a CSI node pod"},
	{"target of a", "create", encodeReport("ready"), "only a CSI node pod"},
	{"ioc", "create", encodeReport("ready"), "only a CSI node pod"},
	{"ioc", "patch Event/report-of-lost", `{reason: Other}`, "only a CSI node pod"},
}

const (
	placeholder  = `apiVersion: v1, kind: Node, metadata: {name: removed, annotations: {cask.storage/removed-node: x}}`
	addTaint     = `{op: add, path: /spec/taints/-, value: {key: node.kubernetes.io/out-of-service, value: nodeshutdown, effect: NoExecute}}`
	removeTaint  = `{op: remove, path: /spec/taints/0}`
	failPod      = `{status: {phase: Failed, conditions: [{type: DisruptionTarget, status: "True", reason: DeletionByCask}]}}`
	newSecret    = `apiVersion: v1, kind: Secret, metadata: {namespace: storage, name: `
	accountToken = `, annotations: {kubernetes.io/service-account.name: cask-operator}}, type: kubernetes.io/service-account-token`
	newSnapshot  = `apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, spec: {source: {persistentVolumeClaimName: data}}, metadata: {namespace: default, generateName: s`
	newOwner     = `{metadata: {ownerReferences: [{apiVersion: v1, kind: Node, name: gone, uid: gone}]}}`
)

var operatorWrites = []write{
	{"operator", "create", `{` + placeholder + `, spec: {}, status: {daemonEndpoints: {kubeletEndpoint: {Port: 0}}, nodeInfo: {}}}`, allowed},
	{"operator", "delete Node/placeholder", "", allowed},
	{"operator", "patch Node/lost status", `{status: {volumesInUse: ["kubernetes.io/csi/other^x"]}}`, allowed},
	{"operator", "patch Node/tainted-by-cask", `[` + removeTaint + `, {op: remove, path: /metadata/annotations}]`, allowed},
	{"operator", "patch Node/lost", `[` + addTaint + `, {op: add, path: /metadata/annotations/cask.storage~1out-of-service, value: "true"}]`, allowed}, // v0.1.0
	{"operator", "patch Pod/database status", failPod, allowed},
	{"operator", "delete Pod/database", "", allowed},
	{"operator", "delete Pod/scratch", "", allowed},
	{"operator", "delete Pod/terminating", "", allowed},
	{"operator", "patch Pod/of-terminating status", failPod, allowed},
	{"operator", "delete Pod/of-ioc", "", allowed},
	{"operator", "delete Pod/of-attach", "", allowed},
	{"operator", "create", `{` + newSnapshot + `, labels: {cask.storage/policy: p}}}`, allowed},
	{"operator", "delete VolumeSnapshot/scheduled", "", allowed},
	{"operator", "delete VolumeGroupSnapshot/scheduled", "", allowed},
	{"operator", "create", `{` + newSecret + `a-auth}}`, allowed},
	{"operator", "create", `{` + newSecret + `a-reader}}`, allowed},
	{"operator", "create", `{` + newSecret + `cask-backup-key}}`, allowed},
	{"operator", "create", `{` + newSecret + `cask-disk-key}}`, allowed},
	{"operator", "update Secret/a-peers", `{stringData: {a: b}}`, allowed},

	{"operator", "create", `{apiVersion: v1, kind: Node, metadata: {name: new}}`, "only the empty placeholder"},
	{"operator", "create", `{` + placeholder + `, status: {capacity: {pods: "9"}}}`, "only the empty placeholder"},
	{"operator", "create", `{` + placeholder + `, status: {addresses: [{type: InternalIP, address: 10.0.0.9}]}}`, "only the empty placeholder"},
	{"operator", "create", `{` + placeholder + `, spec: {providerID: x}}`, "only the empty placeholder"},
	{"operator", "delete Node/lost", "", "only the empty placeholder"},
	{"operator", "delete Node/taken-over", "", "only the empty placeholder"},
	{"operator", "patch Node/taken-over", `{metadata: {labels: null}}`, "on a Node"},
	{"operator", "patch Node/tainted-by-hand", `{metadata: {annotations: {cask.storage/removed-node: x}}}`, "on a Node"},
	{"operator", "patch Node/lost", `{metadata: {annotations: null}}`, "on a Node"},
	{"operator", "patch Node/lost", `{spec: {unschedulable: true}}`, "on a Node"},
	{"operator", "patch Node/lost", `{spec: {taints: null}}`, "on a Node"},
	{"operator", "patch Node/lost status", newOwner, "on a Node"},
	{"operator", "patch Node/lost status", `{status: {volumesInUse: null}}`, "on a Node"},
	{"operator", "patch Node/ready status", `{status: {conditions: null}}`, "on a Node"},
	{"operator", "patch Node/ready", `[` + addTaint + `, {op: add, path: /metadata/annotations, value: {cask.storage/out-of-service: "true"}}]`, "a ready Node"},
	{"operator", "patch Node/lost", `[` + addTaint + `]`, "that it did not set"},
	{"operator", "patch Node/tainted-by-hand", `[` + removeTaint + `]`, "that it did not set"},
	{"operator", "delete Pod/web", "", "may end only a pod"},
	{"operator", "delete Pod/bare", "", "may end only a pod"},
	{"operator", "patch Pod/web status", failPod, "may end only a pod"},
	{"operator", "patch Pod/database status", `{status: {podIP: 10.0.0.9}}`, "only mark a pod as Failed"},
	{"operator", "patch Pod/database status", `{metadata: {labels: {a: b}}, status: {phase: Failed}}`, "only mark a pod as Failed"},
	{"operator", "update Pod/database", `{metadata: {labels: {a: b}}}`, noRight},
	{"operator", "delete PersistentVolume/ours", "", onlyAliases},
	{"operator", "create", `{` + newSnapshot + `}}`, "snapshots of ProtectionPolicies"},
	{"operator", "delete VolumeSnapshot/manual", "", "snapshots of ProtectionPolicies"},
	{"operator", "delete VolumeGroupSnapshot/manual", "", "snapshots of ProtectionPolicies"},
	{"operator", "update Secret/registry", `{stringData: {a: b}}`, "only the Secrets"},
	{"operator", "create", `{` + newSecret + `a-auth` + accountToken + `}`, "type Opaque"},
}

const newPV = `apiVersion: v1, kind: PersistentVolume, metadata: {name: new}, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, `

var controllerWrites = []write{
	{"controller", "create", `{` + newPV + `csi: {driver: csi.cask.storage, volumeHandle: b}}}`, allowed},
	{"controller", "patch PersistentVolume/ours", `{spec: {capacity: {storage: 2Gi}}}`, allowed},
	{"controller", "delete PersistentVolume/ours", "", allowed},
	{"controller", "patch VolumeAttachment/ours", `{metadata: {finalizers: [external-attacher/csi-cask-storage]}}`, allowed},
	{"controller", "patch VolumeAttachment/ours status", `{status: {attached: true}}`, allowed},
	{"controller", "update PersistentVolumeClaim/data", `[{op: add, path: /metadata/finalizers/-, value: provisioner.storage.kubernetes.io/cloning-protection}]`, allowed},
	{"controller", "update PersistentVolumeClaim/data", `{metadata: {annotations: null}}`, allowed},
	{"controller", "patch PersistentVolumeClaim/data status", `{status: {capacity: {storage: 2Gi}}}`, allowed},
	{"controller", "update VolumeSnapshot/manual", `{metadata: {finalizers: [provisioner.storage.kubernetes.io/volumesnapshot-as-source-protection]}}`, allowed},
	{"controller", "patch VolumeSnapshotContent/ours", `{metadata: {annotations: {a: b}}}`, allowed},
	{"controller", "update VolumeSnapshotContent/ours status", `{status: {readyToUse: true}}`, allowed},
	{"controller", "patch VolumeGroupSnapshotContent/ours status", `{status: {readyToUse: true}}`, allowed},
	{"controller", "create", `{` + newSecret + `cask-node-key}}`, allowed},

	{"controller", "create", `{` + newPV + `hostPath: {path: /data}}}`, "objects of the driver"},
	{"controller", "patch PersistentVolume/foreign", `{spec: {persistentVolumeReclaimPolicy: Delete}}`, "objects of the driver"},
	{"controller", "delete PersistentVolume/foreign", "", "objects of the driver"},
	{"controller", "patch VolumeAttachment/foreign status", `{status: {attached: true}}`, "objects of the driver"},
	{"controller", "patch VolumeSnapshotContent/foreign", `{spec: {deletionPolicy: Delete}}`, "objects of the driver"},
	{"controller", "patch VolumeSnapshotContent/foreign", `{spec: {driver: csi.cask.storage}}`, "objects of the driver"},
	{"controller", "patch VolumeGroupSnapshotContent/foreign status", `{status: {readyToUse: true}}`, "objects of the driver"},
	{"controller", "update PersistentVolumeClaim/data", `{spec: {volumeName: foreign}}`, "the spec or the owners"},
	{"controller", "patch PersistentVolumeClaim/data status", newOwner, "the spec or the owners"},
	{"controller", "update PersistentVolumeClaim/data", `{metadata: {finalizers: null}}`, "finalizers other than"},
	{"controller", "update VolumeSnapshot/manual", newOwner, "the spec or the owners"},
	{"controller", "create", `{` + newSecret + `a-auth}}`, "only cask-node-key"},
	{"controller", "create", `{` + newSecret + `cask-node-key` + accountToken + `}`, "type Opaque"},
	{"controller", "update Volume/a status", `{status: {epoch: 2}}`, noRight},
}
