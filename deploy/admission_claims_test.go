package deploy_test

const (
	largerRequest = `spec: {resources: {requests: {storage: 3Gi}}}`
	onlyRaise     = "may only raise spec.resources.requests.storage"
)

// The operator expands claims whose file systems fill up.
var claimWrites = []write{
	{"operator", "patch PersistentVolumeClaim/provisioned", `{` + largerRequest + `}`, allowed},
	{"operator", "patch PersistentVolumeClaim/annotated", `{` + largerRequest + `}`, allowed},

	{"operator", "patch PersistentVolumeClaim/foreign", `{` + largerRequest + `}`, "only a claim that Cask has provisioned"},
	{"operator", "patch PersistentVolumeClaim/foreign", `{metadata: {annotations: {cask.storage/grow-to: 1Ti}}}`, "only a claim that Cask has provisioned"},
	{"operator", "patch PersistentVolumeClaim/annotated", `{metadata: {annotations: {cask.storage/grow-to: 1Ti}}, ` + largerRequest + `}`, onlyRaise},
	{"operator", "patch PersistentVolumeClaim/provisioned", `{spec: {resources: {requests: {storage: 1500Mi}}}}`, onlyRaise},
	{"operator", "patch PersistentVolumeClaim/provisioned", `{spec: {volumeName: foreign}}`, onlyRaise},
	{"operator", "patch PersistentVolumeClaim/provisioned", `{metadata: {finalizers: null}}`, onlyRaise},
	{"operator", "patch PersistentVolumeClaim/provisioned", `{metadata: {labels: {a: b}}}`, onlyRaise},
	{"operator", "patch PersistentVolumeClaim/provisioned", newOwner, onlyRaise},
	{"operator", "patch PersistentVolumeClaim/provisioned status", `{status: {capacity: {storage: 2Gi}}}`, noRight},
	{"operator", "delete PersistentVolumeClaim/provisioned", "", "only the temporary claims of drills"},
	{"plugin", "patch PersistentVolumeClaim/provisioned", `{` + largerRequest + `}`, noRight},
	{"target of a", "update Volume/a status", `[{op: add, path: /status/conditions/-, value: {type: Growable, ` + newCondition + `}}]`, "the conditions of the operator"},
}
