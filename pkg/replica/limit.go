package replica

import (
	"fmt"

	"github.com/cask-storage/cask/pkg/store"
)

// MaxVolumeSize is store.MaxVolumeSize.
const MaxVolumeSize uint64 = store.MaxVolumeSize

// boundedStore is a store whose memory grows with its extent.
type boundedStore interface {
	// MaxExtent returns the largest extent that the store has memory for, in bytes.
	MaxExtent() (uint64, error)
}

// checkGrowth refuses an extent that would exceed the replica's memory. It must come before the
// extent grows: a store uses all of its extent at the next start, and an extent cannot shrink.
func checkGrowth(s store.Store, extent uint64) error {
	bounded, ok := s.(boundedStore)
	if !ok {
		return nil
	}
	limit, err := bounded.MaxExtent()
	if err != nil || extent <= limit {
		return err
	}
	const gib = 1 << 30
	return fmt.Errorf("this replica was created much smaller, and has memory for a volume of at most %dGi, snapshots included; "+
		"grow the volume to less than that, replace its replicas (annotation cask.storage/replace-replica), and then grow it again, "+
		"or raise the memory limit of replicas: %w", (limit-min(limit, ExtentSize(0)))/5*4/gib, store.ErrNoSpace)
}
