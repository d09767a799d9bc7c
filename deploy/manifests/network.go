package manifests

import (
	"bytes"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const portOperatorMetrics = 8080

// Peers are who may read metrics, and who may connect to volumes, when NetworkPolicies
// are in force; everyone when empty.
type Peers struct {
	Metrics, Hosts []networkingv1.NetworkPolicyPeer
}

// NetworkPolicies close every port of Cask's pods but those that are needed, and
// let replicas reach nothing but replicas. They stand in a manifest of their own,
// and in the chart behind networkPolicy.enabled. They leave open what a policy
// cannot say in every cluster:
//
//   - Who reaches volumes: nodes do so from their own network, where no pod
//     selector applies and addresses are up to the network plugin, and iSCSI hosts
//     may be anywhere. Peers.Hosts narrows it.
//   - The way out to the API server: its address and port differ, and for some
//     plugins it is no address at all. Only replicas never ask it.
//
// Probes need no rule: a pod's own node always reaches it.
func (p Params) NetworkPolicies(from Peers) []client.Object {
	replicas := roles(v1alpha1.RoleReplica)
	targets := roles(v1alpha1.RoleTarget)
	return []client.Object{
		p.policy("cask", pods(), ingress(from.Metrics, portOperatorMetrics, v1alpha1.PortHealth)),
		p.policy("cask-targets", targets, ingress(from.Hosts, v1alpha1.PortNVMe, v1alpha1.PortISCSI)),
		p.policy("cask-snapshots", targets, ingress(peers(targets, metav1.LabelSelector{MatchLabels: labelsOf(saCSIController)}), v1alpha1.PortSnapshots)),
		p.policy("cask-replicas", replicas,
			ingress(peers(roles(v1alpha1.RoleTarget, v1alpha1.RoleReplica)), v1alpha1.PortReplication),
			networkingv1.NetworkPolicyEgressRule{To: peers(replicas), Ports: tcp(v1alpha1.PortReplication)}),
	}
}

// policy allows pods the connections of in and out, and with that no others of
// the same direction.
func (p Params) policy(name string, of metav1.LabelSelector, in networkingv1.NetworkPolicyIngressRule, out ...networkingv1.NetworkPolicyEgressRule) client.Object {
	types := []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
	if len(out) > 0 {
		types = append(types, networkingv1.PolicyTypeEgress)
	}
	return &networkingv1.NetworkPolicy{
		TypeMeta:   typeMeta("networking.k8s.io/v1", "NetworkPolicy"),
		ObjectMeta: p.meta(name),
		Spec:       networkingv1.NetworkPolicySpec{PodSelector: of, PolicyTypes: types, Ingress: []networkingv1.NetworkPolicyIngressRule{in}, Egress: out},
	}
}

// pods selects all of Cask's, but for those in the network of their node: what a
// policy does to them is undefined.
func pods() metav1.LabelSelector {
	return metav1.LabelSelector{
		MatchLabels:      map[string]string{"app.kubernetes.io/name": "cask"},
		MatchExpressions: []metav1.LabelSelectorRequirement{{Key: "app.kubernetes.io/component", Operator: metav1.LabelSelectorOpNotIn, Values: []string{"cask-attach"}}},
	}
}

func roles(names ...string) metav1.LabelSelector {
	return metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: v1alpha1.LabelRole, Operator: metav1.LabelSelectorOpIn, Values: names}}}
}

func peers(selectors ...metav1.LabelSelector) []networkingv1.NetworkPolicyPeer {
	var list []networkingv1.NetworkPolicyPeer
	for _, s := range selectors {
		list = append(list, networkingv1.NetworkPolicyPeer{PodSelector: &s})
	}
	return list
}

// ingress without anyone in from is open to all.
func ingress(from []networkingv1.NetworkPolicyPeer, ports ...int32) networkingv1.NetworkPolicyIngressRule {
	return networkingv1.NetworkPolicyIngressRule{From: from, Ports: tcp(ports...)}
}

func tcp(ports ...int32) []networkingv1.NetworkPolicyPort {
	var list []networkingv1.NetworkPolicyPort
	for _, n := range ports {
		list = append(list, networkingv1.NetworkPolicyPort{Protocol: ptr.To(corev1.ProtocolTCP), Port: ptr.To(intstr.FromInt32(n))})
	}
	return list
}

const networkPolicyValues = `
# NetworkPolicies that close all ports of Cask's pods, except those that are needed. Both
# lists contain NetworkPolicyPeers, for example {ipBlock: {cidr: 10.0.0.0/8}}. An empty
# list allows everyone. metricsFrom can read metrics. hostsFrom can connect to volumes: it
# must include iSCSI hosts and all nodes, with the addresses that pods see of them.
networkPolicy:
  enabled: false
  metricsFrom: []
  hostsFrom: []
`

// networkPolicyTemplate is the chart's file of them. Values kept from an earlier
// release lack its keys: the parentheses make nothing of a missing one.
func (p Params) networkPolicyTemplate() ([]byte, error) {
	token := func(name string) []networkingv1.NetworkPolicyPeer {
		return []networkingv1.NetworkPolicyPeer{{IPBlock: &networkingv1.IPBlock{CIDR: "@" + name + "@"}}}
	}
	text, err := templateOf(p.NetworkPolicies(Peers{Metrics: token("metricsFrom"), Hosts: token("hostsFrom")}))
	for _, name := range []string{"metricsFrom", "hostsFrom"} {
		peers := "from:\n    - ipBlock:\n        cidr: '@" + name + "@'\n"
		text = bytes.ReplaceAll(text, []byte(peers), []byte("from: {{ toJson (.Values.networkPolicy)."+name+" }}\n"))
	}
	return slices.Concat([]byte("{{- if (.Values.networkPolicy).enabled }}\n"), text, []byte("{{- end }}\n")), err
}
