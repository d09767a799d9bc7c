package deploy_test

const (
	attachment   = `{spec: {attachment: {node: ready, id: b}}}`
	selectedNode = `volume.kubernetes.io/selected-node: ready`
	standbyClaim = `apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: default, name: new, annotations: {cask.storage/standby-of: db}}`
	claimSpec    = `accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}`
)

// The operator provisions the claims of a standby, and no release attaches their volumes.
var standbyWrites = []write{
	{"operator", "create", `{` + standbyClaim + `, spec: {` + claimSpec + `}}`, allowed},
	{"operator", "patch PersistentVolumeClaim/foreign", `{metadata: {annotations: {` + selectedNode + `}}}`, allowed},
	{"operator", "create", `{` + newSnapshot + `, labels: {cask.storage/replication: r}}}`, allowed},
	{"operator", "patch Volume/attached", `{metadata: {labels: {cask.storage/standby: Superseded}}, spec: {attachment: null}}`, allowed},
	{"operator", "patch Volume/standby", `{metadata: {labels: null}}`, allowed},
	{"controller", "update Volume/standby", `{spec: {size: 2Gi}}`, allowed},
	{"controller", "update Volume/attached", attachment, allowed},

	{"operator", "patch Volume/standby", attachment, "may be half written"},
	{"operator", "create", `{` + standbyClaim + `, spec: {volumeName: foreign, ` + claimSpec + `}}`, "the operator may create only"},
	{"operator", "create", `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: default, name: new}, spec: {` + claimSpec + `}}`, "the operator may create only"},
	{"operator", "patch PersistentVolumeClaim/provisioned", `{metadata: {annotations: {a: b, ` + selectedNode + `}}}`, onlyRaise},
}
