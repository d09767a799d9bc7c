package journal

import (
	"cmp"
	"math/rand/v2"
	"time"
)

// MaxAge is how long a write stays in a table, as in a transaction group of ZFS. After so long
// without a write, the pool has everything and names no key.
const MaxAge = 5 * time.Second

// Drain returns when the pool has all writes before it, and names no key.
func (j *Journal) Drain() error {
	j.changing.Lock()
	defer j.changing.Unlock()
	if t := j.active; t.key != 0 || !t.empty() {
		j.freeze(false)
	}
	return j.awaitFrozen()
}

// Tick begins the write-back that is due at now. It does not wait.
func (j *Journal) Tick(now time.Time) {
	if !j.changing.TryLock() {
		return
	}
	defer j.changing.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	switch t := j.active; {
	case j.frozen != nil || j.err != nil:
	case now.Sub(j.wrote) >= MaxAge && (t.key != 0 || !t.empty()):
		j.freezeLocked(false)
	case !t.empty() && now.Sub(t.since) >= MaxAge:
		j.freezeLocked(t.key != 0)
	}
}

// freeze begins the write-back of the active table, after the one before it has ended, unless
// that has failed. changing is held.
func (j *Journal) freeze(ring bool) {
	if j.awaitFrozen() == nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.freezeLocked(ring)
	}
}

// freezeLocked replaces the active table. ring: the next one can be appended to the ring.
func (j *Journal) freezeLocked(ring bool) {
	t := j.active
	var next Key
	if ring {
		// rand's generator is ChaCha8, with a seed from the kernel.
		next = cmp.Or(t.key, Key(rand.Uint64()>>2)) + 1 //nolint:gosec // see above
	}
	j.frozen, j.active = t, newTable(next, t.size)
	j.pace.began = time.Now()
	go j.writeBack(t, WriteBack{t.records(), t.mark, next}) // ends with the pool's calls; await waits
}

func (j *Journal) writeBack(t *table, w WriteBack) {
	defer close(t.done)
	var err error
	if w.Key != 0 {
		err = j.pool.Append(head{key: w.Key, size: headSize}.seal(Aligned(page)), w.Key.half(j.cfg.Ring))
	}
	if err == nil {
		err = j.pool.WriteBack(w)
	}
	if err != nil {
		j.fail(err) // t stays, for reads
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.pace.took = time.Since(j.pace.began)
	if j.frozen = nil; t.memory != nil {
		j.spare = t.memory
	}
}

func (j *Journal) fail(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.err = cmp.Or(j.err, err)
}

// await waits for the write-back of t, which has begun unless the Journal has ended.
func (j *Journal) await(t *table) error {
	if err := j.Err(); err != nil {
		return err
	}
	<-t.done
	return j.Err()
}

func (j *Journal) awaitFrozen() error {
	j.mu.Lock()
	t, err := j.frozen, j.err
	j.mu.Unlock()
	if t == nil {
		return err
	}
	return j.await(t)
}

// pace spreads the room of the active table over the time that a write-back is expected to take.
// Then many writes wait a little. Without it, a few would wait for a whole write-back.
type pace struct {
	began time.Time     // of the write-back that is under way
	took  time.Duration // by the one before it
}

// headStart is the part of a table that is free at once.
const headStart = 1. / 8

// room returns how many bytes of a table of that size may be in use at now.
func (p pace) room(now time.Time, size int) int {
	if since := now.Sub(p.began); since < p.took {
		return int(float64(size) * (headStart + (1-headStart)*float64(since)/float64(p.took)))
	}
	return size
}

// when returns the time from which on n bytes may be in use.
func (p pace) when(n, size int) time.Time {
	return p.began.Add(time.Duration(float64(p.took) * (float64(n+1)/float64(size) - headStart) / (1 - headStart)))
}
