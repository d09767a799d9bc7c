package explain

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func describeSavings(v *v1alpha1.Volume) string {
	s := v.Status.Savings
	text := fmt.Sprintf("%s of data; on each replica, compression saves %s", humanBytes(s.DataBytes), humanBytes(s.CompressionBytes))
	if v.Spec.Deduplication {
		text += ", and deduplication " + humanBytes(s.DeduplicationBytes)
	}
	if s.TableFull {
		text += "; the deduplication table is full, and grows with the replicas' memory limit"
	}
	return text
}

func encryptionFindings(f *Facts) []Finding {
	c := f.condition(v1alpha1.ConditionEncrypted, metav1.ConditionFalse)
	switch {
	case c == nil || f.deleting():
		return nil
	case c.Reason == v1alpha1.ReasonEncrypting:
		return one("wait; each step needs space for one more replica", "The volume is being encrypted: %s.", c.Message)
	case c.Reason == v1alpha1.ReasonKeyChanges || c.Reason == "Starting" || c.Reason == "MakingKeys":
		return one("wait a few minutes; a replica must run to change or report its key", "Not every extent is known to have the current key: %s.", c.Message)
	}
	return one("correct the Secret before a replica restarts; if the key is lost, back up the volume now", "The key of the volume's disks is at risk: %s.", c.Message)
}
