package replication

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

func moverName(label string) string { return "cask-replicate-" + label }

// network says where other processes listen. Tests replace it.
type network interface {
	mover(*corev1.Service) moverPlace
	snapshots(*v1alpha1.Volume) string
}

func (r *Reconciler) locateMover(service *corev1.Service) moverPlace {
	if r.network != nil {
		return r.network.mover(service)
	}
	host := service.Spec.ClusterIP
	return moverPlace{host: host, port: v1alpha1.PortPoints, orders: net.JoinHostPort(host, strconv.Itoa(v1alpha1.PortOrders))}
}

func (r *Reconciler) snapshotsAddress(v *v1alpha1.Volume) string {
	if r.network != nil {
		return r.network.snapshots(v)
	}
	return movers.SnapshotsAddress(v)
}

// askMover fills in the report, and keeps the mover running.
func (r *Reconciler) askMover(ctx context.Context, s *state) error {
	o, label := s.replication, labelOfObject(s.replication)
	store := new(v1alpha1.BackupStore)
	if err := r.Client.Get(ctx, client.ObjectKey{Name: o.Spec.Store}, store); client.IgnoreNotFound(err) != nil {
		return err
	}
	if s.report = checkStore(o, store); s.report.Reason != "" {
		return r.removeMover(ctx, label)
	}
	m := resources.ReplicationMover(moverName(label), label, store, orders.SeriesOf(o.Origin()))
	service, err := r.ensureMover(ctx, m)
	if err != nil {
		s.report = orders.Report{Reason: "MoverNotCreated", Message: err.Error()}
		return nil //nolint:nilerr // the status has it
	}
	s.mover = r.locateMover(service)
	node, waits := r.findPod(ctx, label)
	if s.report, err = r.send(ctx, s, nil); err != nil {
		s.report = orders.Report{Reason: "MoverUnreachable", Message: fmt.Sprintf("Deployment %s in namespace %s does not answer: %v", m.Name, r.Settings.Namespace, err)}
		if waits != "" {
			s.report = orders.Report{Reason: "MoverStarting", Message: waits}
		}
		return nil
	}
	if s.mover.node = node; s.report.Head == nil || len(s.report.Head.Members) < len(service.Spec.Ports) {
		return nil
	}
	next := service.DeepCopy()
	next.Spec.Ports = r.Settings.ReplicationService(m, len(s.report.Head.Members)).Spec.Ports
	if err := r.Client.Update(ctx, next); !apierrors.IsConflict(err) {
		return err
	}
	return nil
}

func checkStore(o *v1alpha1.Replication, store *v1alpha1.BackupStore) orders.Report {
	switch err := backups.CheckNamespace(store, o.Namespace); {
	case store.Name == "" || store.DeletionTimestamp != nil:
		return orders.Report{Reason: "StoreMissing", Message: fmt.Sprintf("BackupStore %s does not exist; see kubectl get backupstores", o.Spec.Store)}
	case err != nil:
		return orders.Report{Reason: "StoreNotAllowed", Message: err.Error()}
	case store.Spec.IdentitySecret == "":
		return orders.Report{Reason: "NoIdentity", Message: fmt.Sprintf("BackupStore %s has no identitySecret; each site needs the private key, to read what the other one writes", store.Name)}
	}
	return orders.Report{}
}

// findPod returns the node of the mover, and why its pod has not started.
func (r *Reconciler) findPod(ctx context.Context, label string) (node, waits string) {
	var pods corev1.PodList
	if r.Client.List(ctx, &pods, client.InNamespace(r.Settings.Namespace), client.MatchingLabels{v1alpha1.LabelReplication: label}, client.UnsafeDisableDeepCopy) != nil {
		return "", ""
	}
	for i := range pods.Items {
		if pod := &pods.Items[i]; pod.DeletionTimestamp == nil && pod.Status.Phase != corev1.PodFailed {
			return pod.Spec.NodeName, movers.Waiting(pod)
		}
	}
	return "", ""
}

func (r *Reconciler) ensureMover(ctx context.Context, m resources.Mover) (*corev1.Service, error) {
	if _, known := r.keys.Load(m.Name); !known {
		if err := r.loadKey(ctx, m); err != nil {
			return nil, err
		}
	}
	want, have := r.Settings.MoverDeployment(m), new(appsv1.Deployment)
	err := r.Client.Get(ctx, client.ObjectKeyFromObject(want), have)
	switch {
	case apierrors.IsNotFound(err):
		err = client.IgnoreAlreadyExists(r.Client.Create(ctx, want))
	case err == nil && (have.Annotations[resources.AnnotationHash] != want.Annotations[resources.AnnotationHash] || resources.Repair(have, want) != nil):
		want.ResourceVersion = have.ResourceVersion
		err = r.Client.Update(ctx, want)
	}
	if err != nil && !apierrors.IsConflict(err) {
		return nil, fmt.Errorf("create Deployment %s: %w", m.Name, err)
	}
	service := r.Settings.ReplicationService(m, 1)
	found := new(corev1.Service)
	if err = r.Client.Get(ctx, client.ObjectKeyFromObject(service), found); !apierrors.IsNotFound(err) {
		return found, err
	}
	if err = r.Client.Create(ctx, service); apierrors.IsAlreadyExists(err) {
		return found, r.API.Get(ctx, client.ObjectKeyFromObject(service), found)
	}
	return service, err
}

// loadKey creates the Secrets of a mover, and remembers the key for its orders. The operator may
// not delete Secrets, so that one stays until its store is deleted.
func (r *Reconciler) loadKey(ctx context.Context, m resources.Mover) error {
	if err := (movers.Client{Client: r.Client, API: r.API, Settings: r.Settings}).Prepare(ctx, m); err != nil {
		return err
	}
	want, secret := r.Settings.OrdersSecret(m, peer.NewKey()), new(corev1.Secret)
	err := r.API.Get(ctx, client.ObjectKeyFromObject(want), secret)
	if apierrors.IsNotFound(err) {
		secret, err = want, r.Client.Create(ctx, want)
	}
	if err != nil {
		return fmt.Errorf("create Secret %s: %w", want.Name, err)
	}
	keys, err := peer.Given(secret.Data[peer.KeyFile])
	if err != nil {
		return fmt.Errorf("delete Secret %s, which is damaged: %w", want.Name, err)
	}
	r.keys.Store(m.Name, keys)
	return nil
}

// send forgets the key after an error: its Secret may have been deleted.
func (r *Reconciler) send(ctx context.Context, s *state, o *orders.Order) (orders.Report, error) {
	name := moverName(labelOfObject(s.replication))
	found, _ := r.keys.Load(name)
	keys, known := found.(peer.Keys)
	if !known {
		return orders.Report{}, errors.New("the key for orders is not known")
	}
	report, err := orders.Send(ctx, s.mover.orders, keys, o)
	if err != nil {
		r.keys.Delete(name)
	}
	if report.Head == nil && report.Reason == "" {
		report.Reason, report.Message = "MoverStarting", "the mover has not read the store yet"
	}
	return report, err
}

// sendOrder sends an order that the mover does not have yet. One that was decided without the head
// has no put, and must not end a long upload.
func (r *Reconciler) sendOrder(ctx context.Context, s state, o orders.Order) error {
	if s.report.Head == nil || s.report.Order == o.Digest() {
		return nil
	}
	for _, a := range o.Accesses() {
		var secret corev1.Secret
		err := r.API.Get(ctx, client.ObjectKey{Namespace: r.Settings.Namespace, Name: v1alpha1.PeerSecretName(a.Volume)}, &secret)
		if err == nil {
			a.Key, err = peer.SnapshotKey(secret.Data[peer.KeyFile])
		}
		if err != nil {
			return fmt.Errorf("read the key of volume %s: %w", a.Volume, err)
		}
	}
	_, err := r.send(ctx, &s, &o)
	return err
}

// removeMover deletes the Deployment last, because that one starts a pass after a restart.
func (r *Reconciler) removeMover(ctx context.Context, label string) error {
	name := metav1.ObjectMeta{Namespace: r.Settings.Namespace, Name: moverName(label)}
	r.keys.Delete(name.Name)
	for _, o := range []client.Object{&corev1.Service{ObjectMeta: name}, &appsv1.Deployment{ObjectMeta: name}} {
		err := r.Client.Get(ctx, client.ObjectKeyFromObject(o), o)
		if err == nil {
			err = r.Client.Delete(ctx, o)
		}
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete mover %s: %w", name.Name, err)
		}
	}
	return nil
}
