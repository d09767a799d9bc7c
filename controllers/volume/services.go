package volume

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

// A host gets the target's address once, with its attachment. So the target's Service must have
// that address while a host uses the volume. Targets follow the addresses of replicas.

// retryService is how often a Service is requested while its address is not free.
const retryService = 2 * time.Second

// findPublishedAddress returns the target's address in a publish context of the CSI driver. Writers
// and the disks of shares have keys of their own.
func findPublishedAddress(published map[string]string) string {
	return cmp.Or(published["address"], published["sharedAddress"], published["diskAddress"])
}

// readHostAddress finds the address that an attached node has got.
func (g gatherer) readHostAddress(ctx context.Context, s *State) error {
	for _, a := range s.Volume.Attachments() {
		var va storagev1.VolumeAttachment
		if err := g.cache.Get(ctx, attachmentKey(s.Volume.BlockHandle(), a.Node), &va); client.IgnoreNotFound(err) != nil {
			return err
		}
		s.HostAddress = cmp.Or(s.HostAddress, findPublishedAddress(va.Status.AttachmentMetadata))
	}
	return nil
}

// volumeOfAttachment finds the Volume when a node has got its address. The provisioner gives a
// PersistentVolume the name of its Volume; others are seen in their next pass.
func volumeOfAttachment(_ context.Context, o client.Object) []reconcile.Request {
	va, ok := o.(*storagev1.VolumeAttachment)
	if !ok || va.Spec.Attacher != v1alpha1.DriverName || va.Spec.Source.PersistentVolumeName == nil {
		return nil
	}
	name := *va.Spec.Source.PersistentVolumeName
	if shared := strings.TrimSuffix(name, resources.ShareName("")); va.Name == resources.AttachmentName(v1alpha1.DiskHandle(shared), va.Spec.NodeName) {
		name = shared
	}
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Name: name}}}
}

// reconcileServices maintains the Services of the volume, and keeps their addresses in its status.
func (p *pass) reconcileServices() {
	p.reconcileTargetService()
	for i := range p.want.Replicas {
		r := &p.want.Replicas[i]
		if members.Left(p.want, *r) {
			continue
		}
		if ip := p.maintainService(p.settings.ReplicaService(p.Volume, r.ID), hostOf(r.Address), false); ip != "" {
			r.Address = hostPort(ip, v1alpha1.PortReplication)
		}
	}
}

func (p *pass) reconcileTargetService() {
	want := p.settings.TargetService(p.Volume)
	known := hostOf(cmp.Or(p.HostAddress, p.want.Target.Address))
	required := known != "" && p.Volume.InUse()
	ip := p.maintainService(want, known, required)
	have, exists := p.Services[want.Name]
	what := fmt.Sprintf("Service %s in namespace %s", want.Name, want.Namespace)
	switch {
	case ip != "":
		p.want.Target.Address = hostPort(ip, p.Volume.FrontendPort())
		if misroutesHosts(&have, want) {
			p.reportUnreachable("ServiceEdited", what+" has another selector, ports or traffic policy, and is being repaired; "+
				"if this persists, stop the tool or admission webhook that changes it")
		}
	case exists && known != "":
		p.reportUnreachable("ServiceUnusable", what+" has another address or owner, and is replaced when it is gone; if this persists, delete it and remove its finalizers")
	case required:
		p.reportUnreachable("ServiceMissing", fmt.Sprintf("%s is being created again with the address %s, which hosts use. If this persists, the address is not available: "+
			"delete the Service that has it (kubectl get services -A --field-selector spec.clusterIP=%[2]s), or %s", what, known, p.releaseAddressAdvice()))
	}
}

// misroutesHosts looks at the frontend's port only. Services of older releases lack other ports.
func misroutesHosts(have, want *corev1.Service) bool {
	frontend := want.DeepCopy()
	frontend.Spec.Ports = frontend.Spec.Ports[:1]
	next := resources.Repair(have, frontend)
	return next != nil && !resources.SameEssentialSpec(next, have)
}

func (p *pass) releaseAddressAdvice() string {
	if len(p.Volume.Spec.Initiators) == 0 {
		return "stop the pods that use the volume until it is detached"
	}
	return fmt.Sprintf(`give the initiators a new address: kubectl patch volume %s --subresource=status --type=merge -p '{"status":{"target":{"address":null}}}'`, p.Volume.Name)
}

// maintainService creates, repairs or replaces a Service, and returns its address if it can be used.
// A new one asks for the address ip, and accepts another one unless ip is required.
func (p *pass) maintainService(want *corev1.Service, ip string, required bool) string {
	have, exists := p.Services[want.Name]
	if !exists {
		want.Spec.ClusterIP = ip
		p.plan.Create = append(p.plan.Create, want)
		if required {
			p.plan.keepAddress = want
			p.again(retryService)
		}
		return ""
	}
	if owner := metav1.GetControllerOf(&have); owner != nil && owner.UID != p.Volume.UID {
		return "" // Kubernetes deletes it with its owner
	}
	headless := net.ParseIP(have.Spec.ClusterIP) == nil
	if headless || required && have.Spec.ClusterIP != ip { // an address cannot be changed
		if have.DeletionTimestamp == nil {
			p.plan.Delete = append(p.plan.Delete, &have)
		}
		return ""
	}
	p.undoEdits(&have, want)
	return have.Spec.ClusterIP
}

// hostOf returns the host of an address, or nothing.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// create creates an object. A Service whose former address is not available gets another one, or
// is left for a later pass if hosts need that address.
func (r *Reconciler) create(ctx context.Context, o client.Object, plan Plan) error {
	err := r.Client.Create(ctx, o)
	svc, isService := o.(*corev1.Service)
	if !isService || svc.Spec.ClusterIP == "" || !apierrors.IsInvalid(err) {
		return err
	}
	if svc == plan.keepAddress {
		return nil
	}
	svc.Spec.ClusterIP = ""
	return r.Client.Create(ctx, svc)
}
