package explain

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// outsidePorts names the ports that machines outside the cluster use.
var outsidePorts = map[int32]string{v1alpha1.PortNFS: "NFS", v1alpha1.PortSMB: "SMB"}

// gatherShareServices: a user who may not read Services still gets the rest.
func (g *gatherer) gatherShareServices(ctx context.Context) error {
	v := g.facts.Volume
	if v == nil || !v.Spec.Share || !v.Spec.IsOpen() {
		return nil
	}
	var list corev1.ServiceList
	err := g.List(ctx, &list, client.InNamespace(g.facts.System), client.MatchingLabels{v1alpha1.LabelVolume: v.Name})
	if err != nil && !apierrors.IsForbidden(err) {
		return fmt.Errorf("list the Services of volume %s: %w", v.Name, err)
	}
	g.facts.OutsideServices = slices.DeleteFunc(list.Items, func(s corev1.Service) bool {
		return !slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return outsidePorts[p.Port] != "" })
	})
	return nil
}

func (f *Facts) sharePod() *corev1.Pod {
	return f.pod(map[string]string{v1alpha1.LabelRole: v1alpha1.RoleShare})
}

func shareStatus(v *v1alpha1.Volume) v1alpha1.VolumeShare {
	return ptr.Deref(v.Status.Share, v1alpha1.VolumeShare{})
}

// hostGroup is the writers or the clients of a volume.
type hostGroup struct {
	hosts     v1alpha1.Hosts
	connected []string // the IDs that server reports
	server    string
}

func hostsOf(v *v1alpha1.Volume) hostGroup {
	if v.Spec.Share {
		return hostGroup{v.Spec.Clients, shareStatus(v).Clients, "the share's pod"}
	}
	return hostGroup{v.Spec.Writers, v.Status.Target.Writers, "the target"}
}

func (g hostGroup) describe(h v1alpha1.VolumeHost) string {
	switch connected := slices.Contains(g.connected, h.ID); {
	case h.Fence != "" && connected:
		return h.Fence + ", not cut off yet"
	case h.Fence != "":
		return h.Fence + ", cut off"
	case connected:
		return "admitted"
	}
	return "not admitted yet"
}

// hostFindings is about the writers or the clients of a volume.
func hostFindings(f *Facts) (all []Finding) {
	if f.Volume == nil || f.deleting() {
		return nil
	}
	g := hostsOf(f.Volume)
	for _, h := range g.hosts {
		switch node := f.node(h.Node); {
		case h.Fence != "" && slices.Contains(g.connected, h.ID):
			all = append(all, one("wait a few seconds; if this persists, check that "+g.server+" runs",
				"Node %s is fenced, but %s has not confirmed that it is cut off.", h.Node, g.server)...)
		case h.Fence == v1alpha1.FenceWithdrawn:
			all = append(all, one("its pods get the volume back if the node returns in time, or move to other nodes",
				"Node %s has failed, and its access is withdrawn. The other nodes go on.", h.Node)...)
		case h.Fence != "":
			all = append(all, one("delete the pods that still use the volume on that node; new pods there get access again",
				"The access of node %s is revoked, because its pods were started elsewhere. Their I/O there fails.", h.Node)...)
		case node != nil:
			if since, bad := notReadySince(node); bad {
				all = append(all, one("wait for the node to return, or for the operator to withdraw its access (a few seconds)",
					"Node %s uses the volume, and has not been ready for %s.", h.Node, f.age(since))...)
			}
		}
	}
	return all
}

func shareFindings(f *Facts) (all []Finding) {
	if f.Volume == nil || !f.Volume.Spec.Share || f.deleting() {
		return nil
	}
	if c := f.condition(v1alpha1.ConditionShared, metav1.ConditionFalse); c != nil {
		next := "follow the message; applications wait and lose no data"
		problem := fmt.Sprintf("The share has not been served for %s: %s: %s.", f.age(c.LastTransitionTime.Time), c.Reason, strings.TrimSuffix(oneLine(c.Message), "."))
		if pod := f.sharePod(); pod != nil {
			if why, step := f.podTrouble(pod); why != "" {
				problem, next = fmt.Sprintf("%s Its pod %s %s.", problem, pod.Name, why), step
			}
		}
		all = []Finding{{Problem: problem, Next: next}}
	}
	for _, s := range f.OutsideServices {
		if s.Spec.Type == corev1.ServiceTypeLoadBalancer && len(s.Status.LoadBalancer.Ingress) == 0 {
			all = append(all, one("see "+f.quoteKubectl("describe service "+s.Name)+"; in a cluster without load balancers, set shareService to NodePort",
				"Service %s has no address from a load balancer, so machines outside the cluster cannot reach the share.", s.Name)...)
		}
	}
	return all
}

// hosts prints the writers or the clients.
func (p *printer) hosts(f *Facts) {
	g := hostsOf(f.Volume)
	if len(g.hosts) == 0 {
		return
	}
	rows := []string{"  NODE\tID\tACCESS\tPATH"}
	for _, h := range g.hosts {
		path := "not reported"
		if report, known := f.HostPaths[h.Node]; known {
			path = fmt.Sprintf("%s (%s)", report.Path, oneLine(report.Why))
		}
		rows = append(rows, fmt.Sprintf("  %s\t%s\t%s\t%s", h.Node, h.ID, g.describe(h), path))
	}
	p.table(rows)
}

func (p *printer) sharing(f *Facts) {
	v := f.Volume
	if !v.Spec.Share {
		if len(v.Spec.Writers) > 0 {
			p.line("\nWriters")
			p.hosts(f)
		}
		return
	}
	p.line("\nShare")
	if pod := f.sharePod(); pod != nil {
		p.line("  pod %s on node %s, address %s", pod.Name, orNone(pod.Spec.NodeName), orNone(shareStatus(v).Address))
	} else if len(v.Spec.Clients) == 0 && !v.Spec.IsOpen() {
		p.line("  it has no pod while no node mounts it")
	} else {
		p.line("  it has no pod yet")
	}
	p.outside(f)
	p.hosts(f)
	if names := changingOwners(f.Consumers); len(names) > 0 {
		p.line("  at each start of %s the kubelet changes the group of every file; set securityContext.fsGroupChangePolicy: OnRootMismatch", strings.Join(names, ", "))
	}
}

func (p *printer) outside(f *Facts) {
	a := f.Volume.Spec.ShareAccess
	if !a.IsOpen() {
		p.line("  closed to machines outside the cluster")
	}
	if len(a.NFSAllow) > 0 {
		p.line("  open to plain NFS from %s", strings.Join(a.NFSAllow, ", "))
	}
	if a.SMBSecret != "" {
		p.line("  open to SMB for the accounts in Secret %s/%s, which act as %s", f.System, a.SMBSecret, cmp.Or(a.SMBOwner, "1000:1000"))
	}
	for _, s := range f.OutsideServices {
		for _, port := range s.Spec.Ports {
			if protocol := outsidePorts[port.Port]; protocol != "" {
				p.line("  %s at %s (Service %s)", protocol, outsideAddress(&s, port), s.Name)
			}
		}
	}
}

func outsideAddress(s *corev1.Service, port corev1.ServicePort) string {
	switch ingress := s.Status.LoadBalancer.Ingress; {
	case len(ingress) > 0:
		return net.JoinHostPort(cmp.Or(ingress[0].Hostname, ingress[0].IP), fmt.Sprint(port.Port))
	case port.NodePort != 0:
		return fmt.Sprintf("port %d of each node", port.NodePort)
	}
	return net.JoinHostPort(s.Spec.ClusterIP, fmt.Sprint(port.Port))
}

// changingOwners names the pods for which the kubelet walks the whole file system.
func changingOwners(pods []corev1.Pod) (names []string) {
	for _, pod := range pods {
		if c := pod.Spec.SecurityContext; c != nil && c.FSGroup != nil && ptr.Deref(c.FSGroupChangePolicy, "") != corev1.FSGroupChangeOnRootMismatch {
			names = append(names, pod.Name)
		}
	}
	return names
}
