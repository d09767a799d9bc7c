package kube

import (
	"cmp"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/store"
)

// maxKeyID is that of the schema.
const maxKeyID = 64

// describeStorage records what the replicas have reported. What an earlier target has recorded
// stays until they do.
func describeStorage(obj *v1alpha1.Volume, reports map[quorum.ReplicaID]store.Report) {
	var savings *v1alpha1.VolumeSavings
	for i := range obj.Status.Replicas {
		r := &obj.Status.Replicas[i]
		report, ok := reports[quorum.ReplicaID(r.ID)]
		if !ok {
			continue
		}
		if (obj.Spec.EncryptionAtRest || report.KeyID != "") && len(report.KeyID) <= maxKeyID {
			r.KeyID = cmp.Or(report.KeyID, v1alpha1.KeyIDNone)
		}
		if savings == nil && r.State == v1alpha1.ReplicaInSync {
			savings = &v1alpha1.VolumeSavings{DataBytes: signed(report.Data), CompressionBytes: signed(report.Compressed),
				DeduplicationBytes: signed(report.Deduplicated), TableFull: report.TableFull}
		}
	}
	if savings != nil && (savings.DataBytes > 0 || obj.Status.Savings != nil) {
		obj.Status.Savings = savings
	}
}
