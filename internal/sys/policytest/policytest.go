// Package policytest lets tests see whether Cask's admission policies have refused a write. The
// programs try again after a refusal, so a test can pass in spite of one. It has no state.
package policytest

import (
	"regexp"
	"strconv"
	"strings"
)

var policyLabel = regexp.MustCompile(`[{,]policy="(cask-confine-[^"]+)"`)

// CountDenials reads the API server's /metrics, and returns the number of failed validations
// of each policy that has any. One request can fail several validations.
func CountDenials(metrics []byte) map[string]int {
	denials := map[string]int{}
	for line := range strings.Lines(string(metrics)) {
		if !strings.HasPrefix(line, "apiserver_validating_admission_policy_check_total{") || !strings.Contains(line, `enforcement_action="deny"`) {
			continue
		}
		_, value, _ := strings.Cut(strings.TrimSpace(line), "} ")
		count, err := strconv.ParseFloat(value, 64)
		if policy := policyLabel.FindStringSubmatch(line); policy != nil && err == nil {
			denials[policy[1]] += int(count)
		}
	}
	return denials
}
