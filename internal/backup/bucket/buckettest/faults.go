package buckettest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

// Verb is a kind of call.
type Verb string

// The values of Verb.
const (
	Put    Verb = "put"
	Get    Verb = "get" // also GetRange
	List   Verb = "list"
	Delete Verb = "delete"
	Retain Verb = "retain"
)

// Call is one use of a bucket. The key of a list is its prefix.
type Call struct {
	Verb Verb
	Key  string
}

// Fault says how a call fails. Its zero value lets the call pass.
type Fault struct {
	Err    error // what the caller gets, such as bucket.ErrUnavailable
	Effect Effect
}

// Effect says whether the store carries out a call that fails.
type Effect int

// The values of Effect.
const (
	Dropped    Effect = iota // never
	AnswerLost               // at once
	Delayed                  // at the next [Memory.Deliver]
)

// SetFaults installs a function that is asked before each call; nil removes it. The function runs without the
// bucket's lock: it may block, and it may use the bucket to play another writer.
func (m *Memory) SetFaults(faults func(Call) Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults = faults
}

// Deliver carries out the delayed calls, in their order.
func (m *Memory) Deliver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, apply := range m.delayed {
		_ = apply() // its caller has gone
	}
	m.delayed = nil
}

// call runs apply with the lock held, unless a fault prevents that.
func (m *Memory) call(ctx context.Context, c Call, apply func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if c.Verb != List {
		if err := bucket.CheckKey(c.Key); err != nil {
			return err
		}
	}
	fault := m.faultOf(c)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.traffic.Calls++
	err := fault.Err
	switch {
	case err == nil:
		err = apply()
	case fault.Effect == AnswerLost:
		_ = apply() // this is the lost answer
	case fault.Effect == Delayed:
		m.delayed = append(m.delayed, apply)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", c.Verb, c.Key, err)
	}
	return nil
}

func (m *Memory) faultOf(c Call) Fault {
	m.mu.Lock()
	faults := m.faults
	m.mu.Unlock()
	if faults == nil {
		return Fault{}
	}
	return faults(c)
}

// Damage replaces the content of an object as a bad disk would, despite any lock. If change returns nil, the object is
// lost. Damage reports whether the object existed.
func (m *Memory) Damage(key string, change func(data []byte) []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	stored, ok := m.objects[key]
	if !ok {
		return false
	}
	if stored.data = change(stored.data); stored.data == nil {
		delete(m.objects, key)
	}
	return true
}

// Keys returns all keys in order, without faults.
func (m *Memory) Keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.objects))
}

// Size returns the bytes of all objects.
func (m *Memory) Size() (size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, stored := range m.objects {
		size += int64(len(stored.data))
	}
	return size
}

// RetainedUntil returns the end of an object's lock, or the zero time.
func (m *Memory) RetainedUntil(key string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if stored, ok := m.objects[key]; ok {
		return stored.retainUntil
	}
	return time.Time{}
}

// Traffic returns the counts since the bucket was created.
func (m *Memory) Traffic() Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.traffic
}
