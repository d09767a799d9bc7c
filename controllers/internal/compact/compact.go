// Package compact keeps the operator's cache small. Each volume that is awake adds four pods and
// four Deployments to it.
//
//	what takes memory                          what is done
//	-----------------------------------------  ---------------------------------------------------
//	managed fields                             They are dropped. An update without them keeps them.
//	the parts that all pods of a role have     Objects share one copy.
//	the first list, before it is transformed   It is read in pages, and each is compacted at once.
//
// Apart from its managed fields, an object stays equal to what the API server has sent. So it can
// be copied, changed and written back. As in any cache, it must not be changed in place.
//
// Concurrency: the informers of all kinds may use one Compactor.
package compact

import (
	"context"
	"reflect"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/pager"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Compactor remembers the parts that objects can share. The zero value is ready.
type Compactor struct {
	mu              sync.Mutex
	pods, templates byRole
}

type byRole struct{ target, replica parts }

// parts are the last values that were seen.
type parts struct {
	pod       corev1.PodSpec
	container corev1.Container
	status    corev1.ContainerStatus
}

// Transform is the cache's transform. It changes an object before the cache publishes it.
func (c *Compactor) Transform(in any) (any, error) {
	if o, ok := in.(metav1.Object); ok && o.GetManagedFields() != nil {
		o.SetManagedFields(nil)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch o := in.(type) {
	case *corev1.Pod:
		c.pods.share(o.Labels, &o.Spec, o.Status.ContainerStatuses)
	case *appsv1.Deployment:
		c.templates.share(o.Labels, &o.Spec.Template.Spec, nil)
	}
	return in, nil
}

func (r *byRole) share(labels map[string]string, pod *corev1.PodSpec, statuses []corev1.ContainerStatus) {
	switch labels[v1alpha1.LabelRole] {
	case v1alpha1.RoleTarget:
		r.target.share(pod, statuses)
	case v1alpha1.RoleReplica:
		r.replica.share(pod, statuses)
	}
}

func (p *parts) share(pod *corev1.PodSpec, statuses []corev1.ContainerStatus) {
	share(&pod.NodeSelector, &p.pod.NodeSelector)
	share(&pod.Tolerations, &p.pod.Tolerations)
	share(&pod.SecurityContext, &p.pod.SecurityContext)
	if len(pod.Containers) > 0 {
		c, last := &pod.Containers[0], &p.container
		share(&c.Resources, &last.Resources)
		share(&c.Env, &last.Env)
		share(&c.Ports, &last.Ports)
		share(&c.VolumeMounts, &last.VolumeMounts)
		share(&c.LivenessProbe, &last.LivenessProbe)
		share(&c.ReadinessProbe, &last.ReadinessProbe)
		share(&c.SecurityContext, &last.SecurityContext)
	}
	if len(statuses) > 0 {
		share(&statuses[0].Resources, &p.status.Resources)
		share(&statuses[0].AllocatedResources, &p.status.AllocatedResources)
	}
}

// share replaces a part by the last one if they are equal. Otherwise it becomes the last one.
func share[T any](part, last *T) {
	if reflect.DeepEqual(part, last) {
		*part = *last
	} else {
		*last = *part
	}
}

// NewInformer is cache.NewSharedIndexInformer with lists that are read in pages. Unless the API
// server streams a list, client-go asks for a version that it sends in one piece, and transforms
// the objects only when it has all of them.
func (c *Compactor) NewInformer(source cache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers cache.Indexers) cache.SharedIndexInformer {
	from := cache.ToListerWatcherWithContext(source)
	pages := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		page, err := from.ListWithContext(ctx, options)
		if err != nil {
			return nil, err
		}
		return page, meta.EachListItem(page, func(o runtime.Object) error {
			_, err := c.Transform(o)
			return err
		})
	})
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		options.ResourceVersion, options.ResourceVersionMatch = "", "" // the newest version is never too old
		all, _, err := pages.ListWithAlloc(ctx, options)
		return all, err
	}
	return cache.NewSharedIndexInformer(&cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: from.WatchWithContext}, kind, resync, indexers)
}
