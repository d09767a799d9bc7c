package moves

import (
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Wanted reports whether Due may return moves, now or when time has passed.
func Wanted(c *Cluster) bool {
	for i := range c.Volumes {
		if LacksLocalReplica(&c.Volumes[i]) {
			return true
		}
	}
	return slices.ContainsFunc(c.Pools, func(p v1alpha1.StoragePool) bool { return SettingsOf(&p).Automatic })
}

// Due returns the moves that the operator requests now. Those for locality come first.
func Due(c *Cluster) []Move {
	s := newSurvey(c)
	if due := s.listFollowers(); len(due) > 0 {
		return due // the next survey counts them
	}
	var due []Move
	busy := map[string]bool{} // a volume can be in several pools
	for i := range c.Pools {
		pool := s.pools[c.Pools[i].Name]
		settings := SettingsOf(pool.StoragePool)
		if !settings.Automatic || pool.degraded != "" || !pool.hasFreeTurn() {
			continue
		}
		b := s.newBalancer(pool, settings.TolerancePercent)
		for b.busy = busy; pool.hasFreeTurn(); pool.moving++ {
			m, found := b.next()
			if !found {
				break
			}
			due, busy[m.Volume] = append(due, m), true
		}
	}
	return due
}

func (p *poolSurvey) hasFreeTurn() bool { return p.moving < int(SettingsOf(p.StoragePool).MovesAtOnce) }

func (s *survey) listFollowers() (due []Move) {
	for i := range s.Volumes {
		if !LacksLocalReplica(&s.Volumes[i]) {
			continue
		}
		if m, whyNot := s.follow(&s.Volumes[i]); whyNot == "" && s.pools[m.Pool].hasFreeTurn() {
			s.pools[m.Pool].moving++
			s.pools[m.Pool].sites[m.To].add(m.Bytes)
			due = append(due, m)
		}
	}
	return due
}

// Progress sorts the moves of a Plan that have not been requested yet.
type Progress struct {
	Start    []Move // to be requested now
	Later    []Move
	Obsolete []Move // the volume or the replica is gone, or a pod now uses the replica on its node
	Degraded string // a volume that all moves wait for
}

// Continue decides how a plan goes on. The moves of each volume keep their order.
func Continue(c *Cluster, pool string, remaining []Move) Progress {
	s := newSurvey(c)
	p := s.pools[pool]
	if p == nil {
		return Progress{Obsolete: remaining}
	}
	volumes := map[string]*v1alpha1.Volume{}
	for i := range c.Volumes {
		volumes[c.Volumes[i].Name] = &c.Volumes[i]
	}
	progress, hasEarlier := Progress{Degraded: p.degraded}, map[string]bool{}
	for _, m := range remaining {
		switch v := volumes[m.Volume]; {
		case v == nil || isObsolete(v, m):
			progress.Obsolete = append(progress.Obsolete, m)
			continue
		case p.degraded == "" && p.hasFreeTurn() && !hasEarlier[m.Volume] && s.whyStays(v) == "":
			progress.Start = append(progress.Start, m)
			p.moving++
		default:
			progress.Later = append(progress.Later, m)
		}
		hasEarlier[m.Volume] = true
	}
	return progress
}

func isObsolete(v *v1alpha1.Volume, m Move) bool {
	return v.DeletionTimestamp != nil || !slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool {
		return r.ID == m.Replica && r.Leaving == "" && !IsLocal(v, r)
	})
}
