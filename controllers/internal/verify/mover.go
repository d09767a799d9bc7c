package verify

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// A mover's pod has all that is needed to record its report, also after a restart of the operator.
const (
	annotationTask    = "cask.storage/verify-task"
	annotationStart   = "cask.storage/verify-start" // by the operator's clock, like the times that it is compared with
	annotationRequest = "cask.storage/verify-request"
	annotationSubject = "cask.storage/verify-of" // the name of its reconciler's request
)

// maxMovers limits those that verify in the cluster.
const maxMovers = 4

func taskOf(pod *corev1.Pod) (task proof.VerifyTask) {
	if json.Unmarshal([]byte(pod.Annotations[annotationTask]), &task) != nil {
		return proof.VerifyTask{}
	}
	return task
}

func startOf(pod *corev1.Pod) metav1.Time {
	if t, err := time.Parse(time.RFC3339, pod.Annotations[annotationStart]); err == nil {
		return metav1.NewTime(t)
	}
	return pod.CreationTimestamp
}

func podName(subject string) string { return movers.Name(proof.CommandVerify, subject) }

func buildPod(settings resources.Settings, subject string, s state, task proof.VerifyTask) *corev1.Pod {
	pod := settings.MoverPod(resources.Mover{Name: podName(subject), Store: s.store, Identity: s.withPrivateKey, Command: proof.CommandVerify, Task: task})
	text, _ := json.Marshal(task) // plain data
	pod.Annotations = labels.Merge(pod.Annotations, labels.Set{annotationTask: string(text), annotationStart: s.now.UTC().Format(time.RFC3339),
		annotationRequest: s.store.Annotations[v1alpha1.AnnotationVerify], annotationSubject: subject})
	return pod
}

// runner is what the reconcilers of both kinds of series share.
type runner struct {
	cache  client.Client
	movers movers.Client
	events record.EventRecorder
}

// plan completes a state, and decides.
func (r runner) plan(ctx context.Context, subject, store string, s *state) (plan, error) {
	s.store, s.pod = new(v1alpha1.BackupStore), new(corev1.Pod)
	if err := r.cache.Get(ctx, client.ObjectKey{Name: store}, s.store); err != nil {
		if s.store = nil; client.IgnoreNotFound(err) != nil {
			return plan{}, err
		}
	}
	if err := r.cache.Get(ctx, client.ObjectKey{Namespace: r.movers.Settings.Namespace, Name: podName(subject)}, s.pod); err != nil {
		if s.pod = nil; client.IgnoreNotFound(err) != nil {
			return plan{}, err
		}
	}
	todo := decide(*s)
	// The cache can lack the movers of the last passes, and the API server is not asked while the cache has enough.
	for _, from := range []client.Reader{r.cache, r.movers.API} {
		if todo.start == nil {
			break
		}
		var pods corev1.PodList
		if err := from.List(ctx, &pods, client.InNamespace(r.movers.Settings.Namespace), client.MatchingLabels{v1alpha1.LabelMover: proof.CommandVerify}); err != nil {
			return plan{}, err
		}
		s.busy = len(pods.Items) >= maxMovers
		todo = decide(*s)
	}
	return todo, nil
}

// act follows the write of the status.
func (r runner) act(ctx context.Context, subject string, s state, todo plan) error {
	if todo.removePod {
		return r.movers.Remove(ctx, s.pod)
	}
	if todo.start == nil {
		return nil
	}
	if err := r.movers.Prepare(ctx, resources.Mover{}); err != nil {
		return err
	}
	if err := r.cache.Create(ctx, buildPod(r.movers.Settings, subject, s, *todo.start)); client.IgnoreAlreadyExists(err) != nil {
		r.events.Eventf(s.store, corev1.EventTypeWarning, "NotVerified", "series %s: %v", s.series, err)
		return fmt.Errorf("create pod %s: %w", podName(subject), err)
	}
	return nil
}

// stop removes the mover of a series that is no longer verified here.
func (r runner) stop(ctx context.Context, subject string) (again time.Duration, err error) {
	var pod corev1.Pod
	if err := r.cache.Get(ctx, client.ObjectKey{Namespace: r.movers.Settings.Namespace, Name: podName(subject)}, &pod); err != nil {
		return 0, client.IgnoreNotFound(err)
	}
	return turnInterval, r.movers.Remove(ctx, &pod)
}
