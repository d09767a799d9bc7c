package settings

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const maxKeepDays = 365

// setKeepDeleted reads a duration, or off. "never" is refused: it could mean never keep or never purge.
func setKeepDeleted(s *spec, value string) error {
	d, err := ParseDays(value)
	if err == nil && d == 0 || strings.EqualFold(value, "off") {
		s.KeepDeleted = nil
		return nil
	}
	if err != nil || d < time.Second || d > maxKeepDays*day {
		return fmt.Errorf("%q is neither off nor a duration from 1s to %dd, such as 24h or 7d", value, maxKeepDays)
	}
	s.KeepDeleted = &metav1.Duration{Duration: d}
	return nil
}
