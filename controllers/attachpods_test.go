package controllers_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

// attachPod creates a pod on n1, as Kubernetes' controller of DaemonSets would.
func (w *world) attachPod(ds *appsv1.DaemonSet, name string) *corev1.Pod {
	pod := &corev1.Pod{Spec: *ds.Spec.Template.Spec.DeepCopy(), ObjectMeta: metav1.ObjectMeta{
		Namespace: ds.Namespace, Name: name, Labels: maps.Clone(ds.Spec.Template.Labels),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(ds, appsv1.SchemeGroupVersion.WithKind("DaemonSet"))},
	}}
	pod.Spec.NodeName, pod.Spec.PriorityClassName = "n1", ""
	pod.Labels["pod-template-generation"] = ds.Annotations[appsv1.DeprecatedTemplateGeneration]
	w.must(w.c.Create(w.Context(), pod))
	return pod
}

func selects(ds *appsv1.DaemonSet, pod *corev1.Pod) bool {
	return labels.SelectorFromSet(ds.Spec.Selector.MatchLabels).Matches(labels.Set(pod.Labels))
}

// TestAttachPodIsReplaced runs with the rights of the operator and the node plugin.
func TestAttachPodIsReplaced(t *testing.T) {
	w := newWorld(t)
	var ds, holder appsv1.DaemonSet
	w.must(w.c.Get(w.Context(), client.ObjectKey{Namespace: v1alpha1.Namespace, Name: attachments.DaemonSet}, &ds))
	old := w.attachPod(&ds, "cask-attach-old")
	await := func(what string, ok func() bool) {
		t.Helper()
		w.eventually(what, func() string {
			if err := w.c.Get(w.Context(), client.ObjectKeyFromObject(old), old); err != nil || !ok() {
				return fmt.Sprint(old.ObjectMeta, err)
			}
			return ""
		})
	}
	ds.Spec.Template.Spec.Containers[0].Image += "-next"
	w.must(w.c.Update(w.Context(), &ds))
	await("the pod is retired", func() bool { return attachments.IsRetired(old) })
	w.must(w.c.Get(w.Context(), client.ObjectKeyFromObject(old), &holder))
	if selects(&ds, old) || !selects(&holder, old) || !metav1.IsControlledBy(old, &holder) {
		t.Errorf("the pod has not moved to its own DaemonSet: %+v", old.ObjectMeta)
	}

	node, err := client.New(apitest.InPod(as(w.cfg, "cask-csi-node"), "cask-csi-node-a", "n1"), client.Options{Scheme: w.c.Scheme()})
	w.must(err)
	report := attachments.Report{Node: "n1", Agent: w.attachPod(&ds, "cask-attach-new").Name,
		Attachments: []attachments.Attachment{{Volume: "v", Path: "user-space", Pod: old.Name}}}
	w.must(node.Create(w.Context(), report.Event(ds.Namespace, time.Now())))
	await("the pod names its volume", func() bool {
		return old.Annotations[attachments.AnnotationVolumes] == "v" && old.DeletionTimestamp == nil
	})

	report.Attachments = nil
	w.must(node.Patch(w.Context(), report.Event(ds.Namespace, time.Now()), client.Merge))
	await("the pod is deleted", func() bool { return old.DeletionTimestamp != nil })
	if left := time.Until(old.DeletionTimestamp.Time); left < 365*24*time.Hour {
		t.Errorf("the kubelet kills the pod in %v, even if it has a volume", left)
	}
}
