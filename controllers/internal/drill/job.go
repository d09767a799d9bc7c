package drill

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
)

const reasonInvalidJob = "InvalidJob"

// checkCronJob returns those of the live claims whose temporary claims the Job mounts.
//
// The author of a policy need not have the right to create pods. So the policy only refers to a
// template, and the author of that template must have agreed.
func (s state) checkCronJob(name string, claims []string) (mounted []string, _ *verdict) {
	switch c := s.cronJob; {
	case c == nil || c.DeletionTimestamp != nil:
		return nil, giveUp(reasonInvalidJob, "CronJob %s does not exist; create it, or remove spec.drill.cronJob", name)
	case strings.TrimSpace(c.Annotations[v1alpha1.AnnotationDrill]) != s.key.Name:
		return nil, giveUp(reasonInvalidJob, "CronJob %s does not allow this policy to run its Job; to allow it: kubectl -n %s annotate --overwrite cronjob %[1]s %[3]s=%[4]s",
			name, s.key.Namespace, v1alpha1.AnnotationDrill, s.key.Name)
	case !ptr.Deref(c.Spec.Suspend, false):
		return nil, giveUp(reasonInvalidJob, "CronJob %s would also run by its own schedule; set its spec.suspend to true", name)
	}
	for _, v := range s.cronJob.Spec.JobTemplate.Spec.Template.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		i := slices.IndexFunc(claims, func(c string) bool { return s.claimName(c) == v.PersistentVolumeClaim.ClaimName })
		if i < 0 {
			return nil, giveUp(reasonInvalidJob, "CronJob %s mounts claim %s; it may mount only temporary claims of the drill, such as %s",
				name, v.PersistentVolumeClaim.ClaimName, s.claimName(claims[0]))
		}
		mounted = append(mounted, claims[i])
	}
	if len(mounted) == 0 || len(mounted) > v1alpha1.MaxGroup {
		return nil, giveUp(reasonInvalidJob, "CronJob %s must mount 1 to %d temporary claims of the drill, such as %s", name, v1alpha1.MaxGroup, s.claimName(claims[0]))
	}
	return mounted, nil
}

func (s state) jobName() string { return movers.Name("drill", s.key.Name) }

// buildJob leaves the pod as its author has written it.
func (p *pass) buildJob() *batchv1.Job {
	template := p.cronJob.Spec.JobTemplate.DeepCopy()
	job := &batchv1.Job{Spec: template.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: p.key.Namespace, Name: p.jobName(), Labels: maps.Clone(template.Labels), Annotations: maps.Clone(template.Annotations)}}
	job.Spec.Suspend, job.Spec.TTLSecondsAfterFinished = nil, nil // it must run, and stay until its result is read
	return job
}

func (p *pass) evaluateJob(run *v1alpha1.DrillRun) progress {
	job := p.have.job
	if job == nil || !p.isCurrent(job) {
		var claims []string
		for _, m := range run.Members {
			claims = append(claims, m.Claim)
		}
		_, changed := p.checkCronJob(run.CronJob, claims)
		return progress{end: changed, waiting: "the Job starts when the volumes are detached"}
	}
	for _, c := range job.Status.Conditions {
		switch {
		case c.Status != corev1.ConditionTrue:
		case c.Type == batchv1.JobComplete:
			return progress{}
		case c.Type == batchv1.JobFailed:
			return progress{end: fail("JobFailed", "the Job of CronJob %s has failed: %s", run.CronJob, cmp.Or(describeExit(p.have.jobPods), c.Message, c.Reason))}
		}
	}
	if job.Status.Failed > 0 || slices.ContainsFunc(p.have.jobPods, func(pod corev1.Pod) bool { return hasStarted(&pod) }) {
		return progress{waiting: "Job " + job.Name + " runs", working: true}
	}
	if len(p.have.jobPods) > 0 {
		return progress{waiting: movers.Waiting(&p.have.jobPods[0])}
	}
	return progress{waiting: "Job " + job.Name + " has no pod; see its events, and the quota of the namespace"}
}

func hasStarted(pod *corev1.Pod) bool { return movers.Waiting(pod) == "" }

// describeExit tells how a container has failed. The pods are removed, and their logs with them.
func describeExit(pods []corev1.Pod) string {
	for _, pod := range pods {
		for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			if end := c.State.Terminated; end != nil && end.ExitCode != 0 {
				text := []rune(strings.TrimSpace(cmp.Or(end.Message, end.Reason)))
				return fmt.Sprintf("container %s has ended with code %d: %s", c.Name, end.ExitCode, string(text[max(0, len(text)-maxMessage/2):]))
			}
		}
	}
	return ""
}
