package checks

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/preflight"
	"github.com/cask-storage/cask/internal/rules/settings"
)

const labelPodSecurity = "pod-security.kubernetes.io/enforce"

var (
	kindSCC            = schema.GroupVersionKind{Group: "security.openshift.io", Version: "v1", Kind: "SecurityContextConstraints"}
	kindVolumeSnapshot = schema.GroupVersionKind{Group: "snapshot.storage.k8s.io", Version: "v1", Kind: "VolumeSnapshot"}
	kindCiliumPolicy   = schema.GroupVersionKind{Group: "cilium.io", Version: "v2", Kind: "CiliumNetworkPolicy"}
)

// gatherer fills in the state for preflight.
type gatherer struct {
	*reader
	options Options
	state   *preflight.State

	noNamespace bool           // Cask's namespace does not exist
	attachPod   corev1.PodSpec // of the installation; the probe runs like it
}

func (g *gatherer) key(name string) client.ObjectKey {
	return client.ObjectKey{Namespace: g.state.Namespace, Name: name}
}

func (g *gatherer) gather(ctx context.Context) error {
	s := g.state
	s.OpenShift = g.findAPI(kindSCC) == present
	s.NoSnapshots = g.findAPI(kindVolumeSnapshot) == absent
	if err := g.gatherNodes(ctx); err != nil {
		return err
	}
	switch operator, found := g.findOperator(ctx, s.Namespace); found {
	case present:
		g.gatherInstallation(ctx, operator)
	case absent:
		s.Denied = g.listDenied(ctx, listInstallRights(s.Namespace))
	}
	var ns corev1.Namespace
	g.noNamespace = g.get(ctx, "namespaces", client.ObjectKey{Name: s.Namespace}, &ns) == absent
	if g.noNamespace && len(g.options.PullSecrets) > 0 { // the temporary namespace would not have them
		return fmt.Errorf("--image-pull-secret names a Secret in the namespace %[1]s, which does not exist; run `kubectl create namespace %[1]s`, and create the Secret there", s.Namespace)
	}
	s.PodSecurity = ns.Labels[labelPodSecurity]
	pools := visit(ctx, g.reader, all("storagepools", &v1alpha1.StoragePoolList{}), func(p *v1alpha1.StoragePool) {
		if p.DeletionTimestamp == nil { // otherwise it takes no replicas
			s.Pools = append(s.Pools, *p)
		}
	})
	s.NoPools = pools != unknown && len(s.Pools) == 0
	var classes presence
	if s.Classes, classes = g.listClasses(ctx); classes != unknown && len(s.Classes) == 0 {
		s.Settings.Replicas = cmp.Or(s.Settings.Replicas, settings.Defaults().Replicas)
	}
	applyDefaults(s)
	if ctx.Err() != nil {
		return fmt.Errorf("read the cluster: %w", context.Cause(ctx))
	}
	return nil
}

// applyDefaults assumes the chart's defaults and the example pool for what is still unknown.
func applyDefaults(s *preflight.State) {
	set := &s.Settings
	set.KubeletDir = cmp.Or(set.KubeletDir, "/var/lib/kubelet")
	set.AttachPath = cmp.Or(set.AttachPath, preflight.PathAuto)
	if s.OpenShift && !s.Installed {
		set.SELinuxType = cmp.Or(set.SELinuxType, "spc_t")
	}
	if s.NoPools {
		set.PoolDirectory = cmp.Or(set.PoolDirectory, "/var/lib/cask/pool")
	}
}

func listInstallRights(namespace string) []right {
	const rbac = "rbac.authorization.k8s.io"
	return []right{
		{Verb: "create", Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"},
		{Verb: "create", Group: rbac, Resource: "clusterroles"},
		{Verb: "create", Group: rbac, Resource: "clusterrolebindings"},
		{Verb: "create", Group: "storage.k8s.io", Resource: "csidrivers"},
		{Verb: "create", Group: "storage.k8s.io", Resource: "storageclasses"},
		{Verb: "create", Group: "scheduling.k8s.io", Resource: "priorityclasses"},
		{Verb: "create", Group: "admissionregistration.k8s.io", Resource: "validatingadmissionpolicies"},
		{Verb: "create", Group: "admissionregistration.k8s.io", Resource: "validatingadmissionpolicybindings"},
		{Verb: "create", Group: "apps", Resource: "daemonsets", Namespace: namespace},
		{Verb: "create", Group: "apps", Resource: "deployments", Namespace: namespace},
	}
}

func (g *gatherer) gatherNodes(ctx context.Context) error {
	selector, err := labels.Parse(g.options.Selector)
	if err != nil {
		return err
	}
	listed := visit(ctx, g.reader, all("nodes", &corev1.NodeList{}), func(n *corev1.Node) {
		ready := slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		})
		g.state.Nodes = append(g.state.Nodes, preflight.Node{Name: n.Name, Labels: n.Labels, Taints: n.Spec.Taints, Info: n.Status.NodeInfo,
			Ready: ready, Skipped: !selector.Matches(labels.Set(n.Labels))})
	})
	if listed == present && !selector.Empty() && !slices.ContainsFunc(g.state.Nodes, func(n preflight.Node) bool { return !n.Skipped }) {
		return fmt.Errorf("--selector %q matches no node; see `kubectl get nodes --show-labels`", g.options.Selector)
	}
	return nil
}

// gatherInstallation reads the settings that no flag has set, and the health of Cask's pods.
func (g *gatherer) gatherInstallation(ctx context.Context, operator *appsv1.Deployment) {
	s, set := g.state, &g.state.Settings
	s.Installed, s.Namespace = true, operator.Namespace
	var controller appsv1.Deployment
	if operator.Status.AvailableReplicas == 0 {
		s.Unavailable = append(s.Unavailable, operator.Name)
	}
	if g.get(ctx, "deployments", g.key("cask-csi-controller"), &controller) != unknown && controller.Status.AvailableReplicas == 0 {
		s.Unavailable = append(s.Unavailable, "cask-csi-controller")
	}
	var node, attach appsv1.DaemonSet
	g.get(ctx, "daemonsets", g.key("cask-csi-node"), &node)
	g.get(ctx, "daemonsets", g.key("cask-attach"), &attach)
	g.attachPod = attach.Spec.Template.Spec
	if dir := findFlag(node.Spec.Template.Spec, "--kubelet-dir"); dir != "" {
		set.KubeletDir = cmp.Or(set.KubeletDir, path.Clean(dir))
	}
	set.AttachPath = cmp.Or(set.AttachPath, map[string]string{"kernel": preflight.PathKernel, "user": preflight.PathUser}[findFlag(g.attachPod, "--path")])
	set.SELinuxType = cmp.Or(set.SELinuxType, findFlag(operator.Spec.Template.Spec, "--pool-selinux-type"))
	g.gatherNodePods(ctx, "cask-csi-node")
	g.gatherNodePods(ctx, "cask-attach")
	s.CiliumBlocks = g.findCiliumBlock(ctx)
}

// findFlag returns the value that a flag has in the arguments of a pod. The last one counts.
func findFlag(pod corev1.PodSpec, flag string) (value string) {
	for _, c := range pod.Containers {
		for i, arg := range c.Args {
			if v, found := strings.CutPrefix(arg, flag+"="); found {
				value = v
			} else if arg == flag && i+1 < len(c.Args) {
				value = c.Args[i+1]
			}
		}
	}
	return value
}

// nodePods are the pods of one of Cask's DaemonSets on one node.
type nodePods struct {
	up, retiredUp bool
	started       bool   // the DaemonSet's pod has left the phase Pending
	state         string // of that pod
}

func (n *nodePods) add(p *corev1.Pod) {
	up := isUp(p, time.Now())
	switch {
	case attachments.IsRetired(p):
		n.retiredUp = n.retiredUp || up
	case p.Labels[labelName] != "cask":
	case p.DeletionTimestamp != nil:
		n.started, n.state = true, "Terminating"
	default:
		n.up, n.started = n.up || up, n.started || p.Status.Phase != corev1.PodPending
		n.state = cmp.Or(findWaiting(p).Reason, string(p.Status.Phase))
	}
}

// gatherNodePods notes the nodes on which a DaemonSet has no ready pod.
func (g *gatherer) gatherNodePods(ctx context.Context, component string) {
	byNode := map[string]nodePods{}
	pods := all("pods", &corev1.PodList{}, client.InNamespace(g.state.Namespace), client.MatchingLabels{labelComponent: component})
	if visit(ctx, g.reader, pods, func(p *corev1.Pod) {
		here := byNode[p.Spec.NodeName]
		here.add(p)
		byNode[p.Spec.NodeName] = here
	}) == unknown {
		return
	}
	for i := range g.state.Nodes {
		n := &g.state.Nodes[i]
		here := byNode[n.Name]
		switch why := cmp.Or(here.state, "there is no pod"); {
		case here.up:
		case here.retiredUp && !here.started: // nothing has taken over from the retired pod
			n.NoSuccessor = why
		default:
			if n.DownPods == nil {
				n.DownPods = map[string]string{}
			}
			n.DownPods[component] = why
		}
	}
}

// readinessDelay covers the first readiness probe of cask-attach, which runs every 30 seconds.
const readinessDelay = time.Minute

// isUp reports whether a pod is ready, or has only just started. A terminating attach pod stays
// ready while it waits for its volumes, but refuses new ones.
func isUp(p *corev1.Pod, now time.Time) bool {
	if p.DeletionTimestamp != nil {
		return false
	}
	ready := slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
	return ready || slices.ContainsFunc(p.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.RestartCount == 0 && c.State.Running != nil && now.Sub(c.State.Running.StartedAt.Time) < readinessDelay
	})
}

// findCiliumBlock reports whether Cilium is known to keep nodes away from targets.
func (g *gatherer) findCiliumBlock(ctx context.Context) bool {
	var policy networkingv1.NetworkPolicy
	if g.findAPI(kindCiliumPolicy) != present || g.get(ctx, "networkpolicies", g.key("cask-targets"), &policy) != present {
		return false
	}
	admitsAll := slices.ContainsFunc(policy.Spec.Ingress, func(r networkingv1.NetworkPolicyIngressRule) bool { return len(r.From) == 0 })
	if _, own := g.getMetadata(ctx, kindCiliumPolicy, g.key("cask-targets")); admitsAll || own != absent {
		return false
	}
	matchesNodes := false
	configs := all("configmaps", &corev1.ConfigMapList{}, client.MatchingFields{"metadata.name": "cilium-config"})
	read := visit(ctx, g.reader, configs, func(c *corev1.ConfigMap) {
		matchesNodes = matchesNodes || strings.Contains(c.Data["policy-cidr-match-mode"], "nodes")
	})
	return read == present && !matchesNodes
}
