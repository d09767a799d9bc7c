package drill

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
)

// The values of v1alpha1.LabelDrill.
const (
	roleClaim = "claim"
	roleAlias = "alias"
	rolePod   = "pod"
	roleJob   = "job"
)

const (
	annotationPolicy = "cask.storage/drill-of"  // NAMESPACE/NAME
	annotationRun    = "cask.storage/drill-run" // when the drill began
)

// claimName is that of the temporary claim for a live one. Users write it into their Jobs.
func (s state) claimName(live string) string {
	suffix := "-drill-" + s.key.Name
	if room := validation.DNS1123SubdomainMaxLength - len(suffix); len(live) > room {
		live = fmt.Sprintf("%s%.8x", live[:room-16], sha256.Sum256([]byte(live)))
	}
	return live + suffix
}

// volumeName is what the provisioner calls the Volume and the PersistentVolume of a claim.
func volumeName(c *corev1.PersistentVolumeClaim) string { return "pvc-" + string(c.UID) }

func podName(step string, m v1alpha1.DrillMember) string {
	return movers.Name("drill-"+strings.ToLower(step), m.Restored)
}

// aliasName is that of both the PersistentVolume and its claim.
func aliasName(mode corev1.PersistentVolumeMode, m v1alpha1.DrillMember) string {
	return movers.Name("drill-"+strings.ToLower(string(mode)), m.Restored)
}

// policyOf returns the policy whose drill has created an object. Users can label the objects of
// their namespaces, or copy a temporary claim under another name. Neither must make the operator
// touch anything.
func policyOf(o client.Object, ownNamespace string) (key types.NamespacedName, ok bool) {
	key.Namespace, key.Name, ok = strings.Cut(o.GetAnnotations()[annotationPolicy], "/")
	switch o.GetLabels()[v1alpha1.LabelDrill] {
	case roleClaim:
		return key, ok && o.GetNamespace() == key.Namespace && strings.HasSuffix(o.GetName(), "-drill-"+key.Name)
	case roleJob:
		return key, ok && o.GetNamespace() == key.Namespace && o.GetName() == state{key: key}.jobName()
	case roleAlias, rolePod:
		return key, ok && (o.GetNamespace() == "" || o.GetNamespace() == ownNamespace) && strings.HasPrefix(o.GetName(), "cask-drill-")
	}
	return key, false
}

func runID(run *v1alpha1.DrillRun) string { return strconv.FormatInt(run.StartedAt.Unix(), 10) }

// isCurrent reports whether an object belongs to the drill in progress.
func (p *pass) isCurrent(o client.Object) bool {
	return p.proof.Running != nil && o.GetAnnotations()[annotationRun] == runID(p.proof.Running)
}

func findNamed[T client.Object](all []T, name string) (none T) {
	if i := slices.IndexFunc(all, func(o T) bool { return o.GetName() == name }); i >= 0 {
		return all[i]
	}
	return none
}
