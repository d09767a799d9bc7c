package deploy_test

import (
	"fmt"
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const policyKind = "NetworkPolicy/cask-system/"

// TestNetworkPolicies: they open the ports that the programs use, to the peers in the values.
func TestNetworkPolicies(t *testing.T) {
	got := render(t, release{values: `networkPolicy: {enabled: true, metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}], hostsFrom: [{ipBlock: {cidr: 10.0.0.0/8}}]}`})
	for name, ingress := range map[string]string{
		"cask":         fmt.Sprintf("[{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}], ports: [{port: 8080, protocol: TCP}, {port: %d, protocol: TCP}]}]", v1alpha1.PortHealth),
		"cask-targets": fmt.Sprintf("[{from: [{ipBlock: {cidr: 10.0.0.0/8}}], ports: [{port: %d, protocol: TCP}, {port: %d, protocol: TCP}]}]", v1alpha1.PortNVMe, v1alpha1.PortISCSI),
		"cask-shares": fmt.Sprintf("[{from: [{ipBlock: {cidr: 10.0.0.0/8}}], ports: [{port: %d, protocol: TCP}]}, {ports: [{port: %d, protocol: TCP}, {port: %d, protocol: TCP}]}]",
			v1alpha1.PortShare, v1alpha1.PortNFS, v1alpha1.PortSMB),
	} {
		is, want := toYAML(t, field(t, got[policyKind+name], "spec", "ingress")), toYAML(t, parseYAML(t, "ingress: "+ingress)["ingress"])
		if is != want {
			t.Errorf("%s allows\n%s\nwant\n%s", name, is, want)
		}
	}
	role := "key: " + v1alpha1.LabelRole
	checkLines(t, "cask-snapshots", got[policyKind+"cask-snapshots"], []string{fmt.Sprint("port: ", v1alpha1.PortSnapshots), role, v1alpha1.RoleTarget})
	checkLines(t, "cask-replicas", got[policyKind+"cask-replicas"], []string{fmt.Sprint("port: ", v1alpha1.PortReplication), role, v1alpha1.RoleReplica})
}
