package nodefailure

import (
	"context"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// annotationRecall marks the short-lived placeholder for a removed Node.
const annotationRecall = "cask.storage/removed-node"

// gather reads the State from the API server. It returns nil if the cache shows nothing to do.
func (r *Reconciler) gather(ctx context.Context, name string) (*State, error) {
	s := &State{Now: time.Now(), Grace: r.Grace, Namespace: r.Namespace, Recalled: r.memory.lastRecall(name)}
	if err := r.readNode(ctx, r.Client, s, name); err != nil {
		return nil, err
	}
	s.Since = r.memory.lostSince(s)
	if concerned, err := r.hasCaskObjects(ctx, s); err != nil || !concerned {
		r.memory.forgetRemovedNode(s)
		return nil, err
	}
	if err := r.readNode(ctx, r.API, s, name); err != nil {
		return nil, err
	}
	s.Since = r.memory.lostSince(s)
	return s, r.readCluster(ctx, s)
}

// readNode reads the Node. The placeholder that announceRemovedNode creates counts as removed.
func (r *Reconciler) readNode(ctx context.Context, from client.Reader, s *State, name string) error {
	s.Node = &corev1.Node{}
	err := from.Get(ctx, client.ObjectKey{Name: name}, s.Node)
	if apierrors.IsNotFound(err) {
		s.Node, err = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}, nil
	}
	_, registered := s.Node.Labels[corev1.LabelHostname] // a kubelet has taken it over
	s.Removed = s.Node.UID == "" || s.Node.Annotations[annotationRecall] != "" && !registered
	return err
}

// hasCaskObjects reports, from the cache, whether anything on the node belongs to Cask.
func (r *Reconciler) hasCaskObjects(ctx context.Context, s *State) (bool, error) {
	name := s.Node.Name
	var volumes v1alpha1.VolumeList
	if err := r.Client.List(ctx, &volumes, client.MatchingFields{indexUser: name}, client.UnsafeDisableDeepCopy); err != nil {
		return false, err
	}
	if s.Node.Annotations[v1alpha1.AnnotationTainted] != "" || slices.ContainsFunc(volumes.Items, wasWithdrawnFrom(name)) {
		return true, nil
	}
	if !s.Removed && isReady(s.Node) {
		return false, nil
	}
	var attachments storagev1.VolumeAttachmentList
	if err := r.Client.List(ctx, &attachments, client.UnsafeDisableDeepCopy); err != nil {
		return false, err
	}
	var targets corev1.PodList
	if err := r.Client.List(ctx, &targets, client.InNamespace(r.Namespace), client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleTarget}, client.UnsafeDisableDeepCopy); err != nil {
		return false, err
	}
	return s.Node.Annotations[annotationRecall] != "" || slices.ContainsFunc(volumes.Items, func(v v1alpha1.Volume) bool { return s.isAttachedInSpec(&v) || s.entryOf(&v) != nil }) ||
		slices.ContainsFunc(attachments.Items, func(a storagev1.VolumeAttachment) bool {
			return a.Spec.Attacher == v1alpha1.DriverName && a.Spec.NodeName == name
		}) ||
		slices.ContainsFunc(targets.Items, func(p corev1.Pod) bool { return p.Spec.NodeName == name }), nil
}

func wasWithdrawnFrom(node string) func(v1alpha1.Volume) bool {
	return func(v v1alpha1.Volume) bool {
		kept, ok := Kept(&v)
		if ok && kept.Node == node {
			return true
		}
		entry := v.Hosts().On(node)
		return entry != nil && entry.Fence != ""
	}
}

// readCluster reads the node's pods, and all volumes, attachments, nodes and leases.
func (r *Reconciler) readCluster(ctx context.Context, s *State) error {
	var (
		volumes     v1alpha1.VolumeList
		attachments storagev1.VolumeAttachmentList
		pvs         corev1.PersistentVolumeList
		pods        corev1.PodList
		leases      coordinationv1.LeaseList
		nodes       corev1.NodeList
	)
	for _, read := range []struct {
		from client.Reader
		list client.ObjectList
		opt  client.ListOption
	}{
		{r.API, &volumes, &client.ListOptions{}},
		{r.API, &attachments, &client.ListOptions{}},
		{r.API, &pvs, &client.ListOptions{}},
		{r.API, &pods, client.MatchingFields{"spec.nodeName": s.Node.Name}},
		{r.API, &leases, client.InNamespace(corev1.NamespaceNodeLease)},
		{r.Client, &nodes, &client.ListOptions{}},
	} {
		if err := read.from.List(ctx, read.list, read.opt); err != nil {
			return err
		}
	}
	s.Volumes, s.Attachments, s.PVs, s.Pods, s.Nodes = volumes.Items, attachments.Items, pvs.Items, pods.Items, nodes.Items
	s.Heard = r.memory.observeLeases(leases.Items, s.Now)
	return nil
}
