package checks

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/internal/rules/removal"
)

const annotationHelmRelease = "meta.helm.sh/release-name"

var (
	kindCRD     = schema.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"}
	kindBinding = schema.GroupVersionKind{Group: "admissionregistration.k8s.io", Version: "v1", Kind: "ValidatingAdmissionPolicyBinding"}
	kindPolicy  = kindBinding.GroupVersion().WithKind("ValidatingAdmissionPolicy")
	kindBudget  = schema.GroupVersionKind{Group: "policy", Version: "v1", Kind: "PodDisruptionBudget"}
)

// Uninstall reports what an uninstall would stop, leave or delete. It only reads. namespace is
// where to look for Cask first.
func Uninstall(ctx context.Context, cfg *rest.Config, namespace string) (*Report, error) {
	r, err := connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	s := &removal.State{Namespace: namespace}
	operator, found := r.findOperator(ctx, namespace)
	if s.Uninstalled = found == absent; found == present {
		s.Installed, s.Namespace, s.HelmRelease = true, operator.Namespace, operator.Annotations[annotationHelmRelease]
	}
	r.gatherProtection(ctx, s)
	r.gatherLeftovers(ctx, s)
	s.AdmissionPolicies = r.listStrayPolicies(ctx, s)
	s.Volumes, s.ShareDisks = r.listVolumes(ctx)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("read the cluster: %w", context.Cause(ctx))
	}
	s.Unread = r.unread
	var set findings.Set
	removal.Check(s, &set)
	return reportUninstall(s, r.version, set.Sorted()), nil
}

func reportUninstall(s *removal.State, version string, found []findings.Finding) *Report {
	r := &Report{Result: findings.Worst(found), Kubernetes: version, Namespace: s.Namespace, Installed: s.Installed, Findings: found, heading: "Nothing was changed."}
	switch {
	case r.Result == findings.Error && (s.Installed || len(s.Unread) > 0):
		r.verdict = "Do not uninstall yet: remove what the errors name while Cask runs."
	case r.Result == findings.Error:
		r.verdict = "Data is left. Install Cask again to use or delete it."
	case r.Result == findings.NotChecked:
		r.verdict = "Not everything was checked, so an uninstall may stop or leave more."
	case s.Installed:
		r.verdict = "No volume or pool is left. To uninstall, run: " + removal.Command(s)
	default:
		r.verdict = "No volume or pool is left."
	}
	return r
}

// gatherProtection finds the CRDs, and whether an uninstall would keep them.
func (r *reader) gatherProtection(ctx context.Context, s *removal.State) {
	keptByHelm := false
	for _, resource := range []string{"volumes", "storagepools", "snapshots", "protectionpolicies", "backupstores", "backups", "replications"} {
		crd, found := r.getMetadata(ctx, kindCRD, client.ObjectKey{Name: resource + "." + v1alpha1.GroupVersion.Group})
		if found != present {
			continue
		}
		s.CRDs = append(s.CRDs, crd.Name)
		keptByHelm = keptByHelm || crd.Annotations[annotationHelmRelease] != ""
		ofRelease := s.HelmRelease != "" && crd.Annotations[annotationHelmRelease] == s.HelmRelease
		s.Unprotected = s.Unprotected || (ofRelease && crd.Annotations["helm.sh/resource-policy"] != "keep")
	}
	// The first deletion of the manifest removes the operator and the guard. A second one would delete the Volumes.
	afterManifest := s.Uninstalled && len(s.CRDs) > 0 && !keptByHelm
	if afterManifest || (s.Installed && s.HelmRelease == "") {
		guard := client.ObjectKey{Name: "cask-keeps-volumes"}
		_, policy := r.getMetadata(ctx, kindPolicy, guard)
		_, binding := r.getMetadata(ctx, kindBinding, guard)
		s.Unprotected = policy == absent || binding == absent
	}
}

func (r *reader) listNames(ctx context.Context, q query) (names []string) {
	visit(ctx, r, q, func(o *metav1.PartialObjectMetadata) { names = append(names, o.Name) })
	return names
}

func (r *reader) gatherLeftovers(ctx context.Context, s *removal.State) {
	visit(ctx, r, all("storagepools", &v1alpha1.StoragePoolList{}), func(p *v1alpha1.StoragePool) {
		s.Pools = append(s.Pools, removal.Pool{Name: p.Name, Directory: p.Spec.Directory, Nodes: len(p.Status.Nodes), Disks: p.Spec.Devices != nil})
	})
	s.Snapshots = r.listNames(ctx, all("snapshots", metadataOf(v1alpha1.GroupVersion.WithKind("Snapshot"))))
	s.Backups = r.listNames(ctx, all("backups", metadataOf(v1alpha1.GroupVersion.WithKind("Backup"))))
	s.BackupStores = r.listNames(ctx, all("backupstores", metadataOf(v1alpha1.GroupVersion.WithKind("BackupStore"))))
	own := client.InNamespace(s.Namespace)
	if s.Uninstalled { // nothing says where Cask was
		own = metav1.NamespaceAll
	}
	s.DrainGuards = r.listNames(ctx, all("poddisruptionbudgets", metadataOf(kindBudget), own, client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleGuard}))
	visit(ctx, r, all("pods", &corev1.PodList{}, own, client.HasLabels{attachments.LabelRetired}), func(p *corev1.Pod) {
		if attachments.IsRetired(p) {
			s.RetiredPods = append(s.RetiredPods, findings.Object{Name: p.Namespace + "/" + p.Name, Detail: "on " + p.Spec.NodeName})
		}
	})
	visit(ctx, r, all("protectionpolicies", metadataOf(v1alpha1.GroupVersion.WithKind("ProtectionPolicy"))), func(o *metav1.PartialObjectMetadata) {
		s.Policies = append(s.Policies, o.Namespace+"/"+o.Name)
	})
	storageClasses, _ := r.listClasses(ctx)
	for _, c := range storageClasses {
		s.StorageClasses = append(s.StorageClasses, c.Name)
	}
	classes := &unstructured.UnstructuredList{}
	classes.SetGroupVersionKind(kindVolumeSnapshot.GroupVersion().WithKind("VolumeSnapshotClassList"))
	visit(ctx, r, all("volumesnapshotclasses", classes), func(c *unstructured.Unstructured) {
		if c.Object["driver"] == v1alpha1.DriverName {
			s.SnapshotClasses = append(s.SnapshotClasses, c.GetName())
		}
	})
	var controller appsv1.Deployment
	r.get(ctx, "deployments", client.ObjectKey{Namespace: s.Namespace, Name: "snapshot-controller"}, &controller)
	s.SnapshotController = controller.Labels[labelName] == "cask"
}

// listStrayPolicies returns the policies cask-confine-* if an uninstall would not remove them.
// The manifests of v0.1.0 and v0.2.0 lack them, and kubectl apply removes nothing in a step back.
func (r *reader) listStrayPolicies(ctx context.Context, s *removal.State) []string {
	var attach appsv1.DaemonSet
	byOldManifest := s.Installed && s.HelmRelease == "" &&
		r.get(ctx, "daemonsets", client.ObjectKey{Namespace: s.Namespace, Name: attachments.DaemonSet}, &attach) == present &&
		!attachments.CanTakeOver(&attach.Spec.Template.Spec)
	if !byOldManifest && !s.Uninstalled {
		return nil
	}
	return r.listNames(ctx, all("validatingadmissionpolicies", metadataOf(kindPolicy), client.MatchingLabels{labelComponent: "cask-confine"}))
}

// listVolumes returns all Volumes with their claims and pods, and the disks of shares that are gone.
func (r *reader) listVolumes(ctx context.Context) (volumes []removal.Volume, strayDisks []string) {
	byName := map[string]int{}
	visit(ctx, r, all("volumes", &v1alpha1.VolumeList{}), func(v *v1alpha1.Volume) {
		volume := removal.Volume{Name: v.Name, InUse: v.InUse(), InBin: bin.Holds(v), Open: v.Spec.Share && v.Spec.IsOpen()}
		for _, a := range v.Users() {
			volume.Nodes = append(volume.Nodes, a.Node)
		}
		byName[v.Name], volumes = len(volumes), append(volumes, volume)
	})
	if len(volumes) == 0 && findings.HasName(r.unread, "volumes") {
		return nil, nil
	}
	byClaim := map[string]*removal.Volume{}
	visit(ctx, r, all("persistentvolumes", &corev1.PersistentVolumeList{}), func(p *corev1.PersistentVolume) {
		name, isDisk := v1alpha1.ParseHandle(pv.VolumeOf(p))
		i, ours := byName[name]
		if isDisk && !ours {
			strayDisks = append(strayDisks, p.Name)
		}
		if isDisk || !ours {
			return
		}
		v := &volumes[i]
		v.Retained = v.Retained || p.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
		if claim := p.Spec.ClaimRef; claim != nil && p.Status.Phase == corev1.VolumeBound {
			v.Claim = claim.Namespace + "/" + claim.Name
			byClaim[v.Claim] = v
		}
	})
	r.addPods(ctx, byClaim)
	return volumes, strayDisks
}

// addPods adds the pods that have not ended to the volumes of their claims.
func (r *reader) addPods(ctx context.Context, byClaim map[string]*removal.Volume) {
	if len(byClaim) == 0 {
		return
	}
	visit(ctx, r, all("pods", &corev1.PodList{}), func(p *corev1.Pod) {
		if p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
			return
		}
		for _, mounted := range p.Spec.Volumes {
			if v := byClaim[p.Namespace+"/"+pv.ClaimOf(p, mounted)]; v != nil {
				v.Pods = append(v.Pods, p.Name)
			}
		}
	})
}
