package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	ofClaim      = []string{"policy", "persistentvolumeclaim", "claim_namespace"}
	descLate     = prometheus.NewDesc("cask_protection_late", "1 while the claim has missed two snapshots of its policy, or the policy cannot work.", ofClaim, nil)
	descLastGood = prometheus.NewDesc("cask_protection_last_good_seconds", "When the claim's last good snapshot was requested, Unix time.", ofClaim, nil)
)

func init() { described = append(described, descLate, descLastGood) }

func (w writer) policies(all []v1alpha1.ProtectionPolicy) {
	for _, p := range all {
		for _, c := range p.Status.Claims {
			w.gauge(descLate, boolean(c.Late), p.Name, c.Name, p.Namespace)
			if c.LastGoodAt != nil {
				w.gauge(descLastGood, float64(c.LastGoodAt.Unix()), p.Name, c.Name, p.Namespace)
			}
		}
	}
}
