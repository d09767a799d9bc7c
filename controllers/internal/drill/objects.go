package drill

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// wanted has the objects of the present step, each as its role and name.
type wanted map[[2]string]bool

// planObjects creates what the step lacks, and removes all that it does not need.
func (p *pass) planObjects() {
	want := wanted{}
	if run := p.proof.Running; run != nil && run.Step != v1alpha1.DrillCleanup {
		for _, m := range run.Members {
			p.planMember(run.Step, m, want)
		}
		p.planJob(run, want)
	}
	p.planReclaim()
	p.planRemovals(want)
	if !p.have.empty() {
		p.wakeAt(p.now.Add(pollInterval))
	}
}

func (p *pass) add(role string, o client.Object) {
	o.SetLabels(labels.Merge(o.GetLabels(), labels.Set{v1alpha1.LabelDrill: role}))
	o.SetAnnotations(labels.Merge(o.GetAnnotations(), labels.Set{annotationPolicy: p.key.String(), annotationRun: runID(p.proof.Running)}))
	p.create = append(p.create, o)
}

func (p *pass) planMember(step string, m v1alpha1.DrillMember, want wanted) {
	want[[2]string{roleClaim, p.claimName(m.Claim)}] = true
	if m.Restored == "" && findNamed(p.have.claims, p.claimName(m.Claim)) == nil {
		p.add(roleClaim, p.buildClaim(m))
	}
	mode := corev1.PersistentVolumeBlock
	switch {
	case step == v1alpha1.DrillProvision, step == v1alpha1.DrillRestore, step == v1alpha1.DrillJob, !takesPart(p.proof.Running, step, m):
		return
	case step == v1alpha1.DrillReplay:
		mode = corev1.PersistentVolumeFilesystem
	}
	alias, name := aliasName(mode, m), podName(step, m)
	pod := findNamed(p.have.pods, name)
	want[[2]string{roleAlias, alias}], want[[2]string{rolePod, name}] = true, pod == nil || !wasStopped(pod)
	switch restored := p.have.pvs[m.Restored]; {
	case findNamed(p.have.aliasPVs, alias) == nil:
		if restored != nil && p.isDetached(m) {
			p.add(roleAlias, p.buildAliasPV(restored, alias, mode))
		}
	case findNamed(p.have.aliasClaims, alias) == nil:
		p.add(roleAlias, p.buildAliasClaim(findNamed(p.have.aliasPVs, alias)))
	case pod == nil && (step != v1alpha1.DrillCompare || p.storeOf(m) != nil):
		p.add(rolePod, p.buildPod(step, m, alias))
	}
}

// isDetached reports whether Kubernetes has finished with the last user of a volume. It knows a
// volume by its handle, and would confuse two PersistentVolumes of different modes.
func (p *pass) isDetached(m v1alpha1.DrillMember) bool {
	v := p.have.volumes[m.Restored]
	return v != nil && len(v.Attachments()) == 0 &&
		!slices.ContainsFunc(p.have.aliasPVs, func(alias *corev1.PersistentVolume) bool { return pv.VolumeOf(alias) == m.Restored })
}

// planJob checks the very CronJob that it copies.
func (p *pass) planJob(run *v1alpha1.DrillRun, want wanted) {
	if run.Step != v1alpha1.DrillJob {
		return
	}
	want[[2]string{roleJob, p.jobName()}] = true
	var claims []string
	for _, m := range run.Members {
		if claims = append(claims, m.Claim); !p.isDetached(m) {
			return
		}
	}
	if _, invalid := p.checkCronJob(run.CronJob, claims); invalid == nil && p.have.job == nil {
		p.add(roleJob, p.buildJob())
	}
}

// planReclaim lets a restored volume go with its claim, also if its class retains volumes.
func (p *pass) planReclaim() {
	for name, restored := range p.have.pvs {
		v := p.have.volumes[name]
		kept := restored.Status.Phase == corev1.VolumeBound && findNamed(p.have.claims, restored.Spec.ClaimRef.Name) == nil // a user has removed the label
		if v != nil && v.Spec.Source.FromBackup() && !kept && restored.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
			p.reclaim = append(p.reclaim, restored)
		}
	}
}

// planRemovals deletes users before what they use.
func (p *pass) planRemovals(want wanted) {
	removeUnwanted := func(all ...client.Object) (found bool) {
		for _, o := range all {
			if p.isCurrent(o) && want[[2]string{o.GetLabels()[v1alpha1.LabelDrill], o.GetName()}] {
				continue
			}
			// A deleted pod may have to be forced.
			if _, isPod := o.(*corev1.Pod); isPod || o.GetDeletionTimestamp() == nil {
				p.delete = append(p.delete, o)
			}
			found = true
		}
		return found
	}
	users := asObjects(p.have.pods)
	if p.have.job != nil {
		users = append(users, p.have.job)
	}
	settled := slices.DeleteFunc(slices.Clone(p.have.claims), p.awaitsCache)
	for _, layer := range [][]client.Object{users, asObjects(p.have.aliasClaims), asObjects(p.have.aliasPVs), asObjects(settled)} {
		if removeUnwanted(layer...) {
			return
		}
	}
}

// awaitsCache reports whether planReclaim has not seen the PersistentVolume of a claim yet.
func (p *pass) awaitsCache(c *corev1.PersistentVolumeClaim) bool {
	return c.Spec.VolumeName == volumeName(c) && c.Status.Phase != corev1.ClaimLost && p.have.pvs[c.Spec.VolumeName] == nil
}

func asObjects[T client.Object](typed []T) (all []client.Object) {
	for _, o := range typed {
		all = append(all, o)
	}
	return all
}
