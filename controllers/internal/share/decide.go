package share

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/repair"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

const (
	// retryLater is the delay for what is not watched: Secrets, free addresses, the turn to update.
	retryLater = 5 * time.Second
	// minPodAge keeps a file system that fails at each mount from replacing pods without a pause.
	minPodAge = 10 * time.Second
	// maxAdmission is how long a ready pod may take to admit a client. Usually it takes one request.
	maxAdmission = 15 * time.Second
)

// state is all that a decision depends on. Objects that do not exist are nil.
type state struct {
	now             time.Time
	volume          *v1alpha1.Volume
	service, export *corev1.Service
	pv              *corev1.PersistentVolume
	claim           *corev1.PersistentVolumeClaim
	deployment      *appsv1.Deployment
	pods            []corev1.Pod
	pools           []v1alpha1.StoragePool // of its replicas
	bound           bool                   // to a user's claim: see mayOpen
	nodes           []corev1.Node          // the cache's own: read only
	accountsMissing bool
	clientAddress   string    // the address that a client has got; empty when not known
	restarting      int       // how many other shares restart for an update
	diskRecord      string    // the VolumeAttachment by which Kubernetes takes the disk for attached
	waitingSince    time.Time // since when the ready pod has not admitted all clients; zero if it has
	refusal         string    // why the API server has refused an object in the last pass
}

type plan struct {
	status                 *v1alpha1.VolumeStatus
	create, update, remove []client.Object
	edits                  []repair.Edit
	again                  time.Duration
}

type pass struct {
	state
	plan
	settings resources.Settings
	problem  *metav1.Condition // the first one
}

func decide(s state, settings resources.Settings) plan {
	p := &pass{state: s, settings: settings.Tolerating(s.pools...), plan: plan{status: s.volume.Status.DeepCopy()}}
	// A Volume without replicas may still be searched for, and is refused while it owns objects.
	if len(s.volume.Status.Replicas) > 0 && s.volume.Status.State != v1alpha1.VolumeDeleting {
		if p.status.Share == nil {
			p.status.Share = &v1alpha1.VolumeShare{}
		}
		p.maintainService()
		p.maintainExport()
		p.maintainDisk()
	}
	if p.isNeeded() {
		p.maintainDeployment()
		p.replaceFailedPods()
	} else if p.deployment != nil {
		p.delete(p.deployment)
	}
	p.forgetServer()
	p.reportCondition()
	members.RefineState(p.status)
	return p.plan
}

func (s state) isNeeded() bool {
	v := s.volume
	ended := v.Releasing() || v.Status.State == v1alpha1.VolumeDeleting
	if ended || v.Fenced() || v.InBin() || v.RollingBack() {
		return false
	}
	return len(v.Spec.Clients) > 0 || v.Spec.IsOpen() && s.bound && v.Withheld() == ""
}

func (p *pass) delete(o client.Object) {
	if o.GetDeletionTimestamp() == nil {
		p.remove = append(p.remove, o)
	}
}

func (p *pass) report(reason, format string, args ...any) {
	if p.problem == nil {
		p.problem = &metav1.Condition{Status: metav1.ConditionFalse, Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
}

// isForeign reports an object that has one of the share's names and another owner. That of an
// earlier Volume of this name is deleted by Kubernetes.
func (p *pass) isForeign(kind string, o client.Object) bool {
	owner := metav1.GetControllerOf(o)
	if owner == nil || owner.UID == p.volume.UID {
		return false
	}
	p.report("NameTaken", "%s %s belongs to another object, %s %s; if this persists, delete it", kind, o.GetName(), owner.Kind, owner.Name)
	return true
}

func (p *pass) maintainService() {
	want, have := p.settings.ShareService(p.volume), p.service
	known, _, _ := net.SplitHostPort(cmp.Or(p.clientAddress, p.status.Share.Address))
	required := known != "" && len(p.volume.Spec.Clients) > 0
	switch {
	case have == nil:
		want.Spec.ClusterIP = known
		p.create = append(p.create, want)
		if required {
			p.again = retryLater
			p.report("ServiceMissing", "Service %s is being created again with the address %s, which nodes use. If this persists, delete the Service that has it "+
				"(kubectl get services -A --field-selector spec.clusterIP=%[2]s), or stop the pods that use the volume", want.Name, known)
		}
	case p.isForeign("Service", have):
	case net.ParseIP(have.Spec.ClusterIP) == nil, required && have.Spec.ClusterIP != known: // an address cannot be changed
		p.delete(have)
		p.report("ServiceUnusable", "Service %s has another address, and is replaced when it is gone; if this persists, remove its finalizers", want.Name)
	default:
		p.edits = append(p.edits, repair.Edit{Have: have, Want: want})
		p.status.Share.Address = net.JoinHostPort(have.Spec.ClusterIP, strconv.Itoa(v1alpha1.PortShare))
	}
}

// maintainExport keeps what people add for their load balancers, and the node ports.
func (p *pass) maintainExport() {
	want, have := p.settings.ExportService(p.volume), p.export
	switch {
	case want == nil:
		if have != nil && have.Labels[v1alpha1.LabelVolume] == p.volume.Name {
			p.delete(have)
		}
	case have == nil:
		p.create = append(p.create, want)
	case p.isForeign("Service", have):
	case have.Spec.Type == want.Spec.Type && have.Spec.ExternalTrafficPolicy == want.Spec.ExternalTrafficPolicy && len(have.Spec.Ports) == len(want.Spec.Ports) &&
		have.Spec.Ports[0].Port == want.Spec.Ports[0].Port:
		p.edits = append(p.edits, repair.Edit{Have: have, Want: want})
	default:
		next := have.DeepCopy() // the API server keeps node ports by name
		next.Spec.Type, next.Spec.ExternalTrafficPolicy, next.Spec.Ports = want.Spec.Type, want.Spec.ExternalTrafficPolicy, want.Spec.Ports
		p.update = append(p.update, next)
	}
}

// maintainDisk creates the claim one pass after its PersistentVolume. Kubernetes then binds them at
// once, and not at its next resync.
func (p *pass) maintainDisk() {
	pv, claim := p.pv, p.claim
	switch {
	case pv != nil && !p.ownsDisk("PersistentVolume", pv), claim != nil && !p.ownsDisk("PersistentVolumeClaim", claim):
	case pv == nil:
		want := p.settings.SharePV(p.volume)
		if claim != nil {
			want.Spec.ClaimRef.UID = claim.UID
		}
		p.create = append(p.create, want)
	case pv.DeletionTimestamp != nil: // it cannot be attached, and stays while it has a claim
		if claim != nil {
			p.delete(claim)
		}
	case isBoundToFormerClaim(pv, claim):
		p.delete(pv)
	case claim == nil:
		p.create = append(p.create, p.settings.ShareClaim(p.volume))
	}
}

func (p *pass) ownsDisk(kind string, o client.Object) bool {
	if volumeOfShare(o) != p.volume.Name {
		p.report("NameTaken", "%s %s has the name that the share needs, and lacks its labels; delete it if nothing else uses it", kind, o.GetName())
		return false
	}
	return !p.isForeign(kind, o)
}

func isBoundToFormerClaim(pv *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	ref := pv.Spec.ClaimRef
	if ref == nil || ref.UID == "" {
		return false
	}
	if claim == nil { // the cache may not have a new claim yet
		return pv.Status.Phase == corev1.VolumeReleased
	}
	return claim.UID != ref.UID
}

func (p *pass) maintainDeployment() {
	want, have := p.settings.Share(p.volume, p.nodes), p.deployment
	switch {
	case have == nil:
		if p.hasStaleRecord() {
			p.again = time.Second
			p.report(reasonStarting, "the share gets a pod when Kubernetes has detached the former one, and VolumeAttachment %s is gone", p.diskRecord)
		} else if p.claim != nil && volumeOfShare(p.claim) == p.volume.Name && len(p.volume.Status.Replicas) > 0 {
			p.create = append(p.create, want)
		}
	case p.isForeign("Deployment", have), have.DeletionTimestamp != nil:
	case !equality.Semantic.DeepEqual(have.Spec.Selector, want.Spec.Selector): // it cannot be changed
		p.delete(have)
	case p.shouldRestart(have, want):
		next := have.DeepCopy()
		next.Spec = want.Spec
		resources.MarkTemplateWritten(next)
		maps.Copy(next.Annotations, want.Annotations)
		p.update = append(p.update, next)
	default:
		p.edits = append(p.edits, repair.Edit{Have: have, Want: want})
	}
}

// hasStaleRecord reports a VolumeAttachment whose attachment a Replication has taken. A new pod on its
// node would keep it, and never be admitted.
func (s state) hasStaleRecord() bool {
	_, mayReturn := s.volume.Annotations[v1alpha1.AnnotationFenced]
	return s.diskRecord != "" && s.volume.Spec.Attachment == nil && !mayReturn
}

func (p *pass) shouldRestart(have, want *appsv1.Deployment) bool {
	differs := func(key string) bool { return have.Annotations[key] != want.Annotations[key] }
	if !differs(resources.AnnotationHash) {
		return resources.TemplateEdited(have, want)
	}
	serves := slices.ContainsFunc(p.pods, isReady)
	if differs(resources.AnnotationAccess) || !serves || p.restarting < p.settings.UpdatesAtOnce {
		return true
	}
	p.again = retryLater
	return false
}

func (p *pass) replaceFailedPods() {
	for i := range p.pods {
		pod := &p.pods[i]
		if !slices.ContainsFunc(pod.Status.ContainerStatuses, hasFailedDisk) {
			continue
		}
		if p.now.Sub(pod.CreationTimestamp.Time) < minPodAge {
			p.again = retryLater
		} else {
			p.delete(pod)
		}
	}
}

func hasFailedDisk(c corev1.ContainerStatus) bool {
	last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	return last != nil && last.ExitCode == v1alpha1.ExitDiskFailed
}

// forgetServer confirms for a pod that is gone that its clients are cut off. That is certain only
// when the target has also fenced its node.
func (p *pass) forgetServer() {
	share, v := p.status.Share, p.volume
	if share == nil || v.Spec.Attachment != nil || v.Status.Target.Attachment != "" {
		return
	}
	if !slices.ContainsFunc(p.pods, func(pod corev1.Pod) bool { return pod.Name == share.Pod }) {
		*share = v1alpha1.VolumeShare{Address: share.Address}
	}
}
