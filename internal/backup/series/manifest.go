package series

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

const (
	formatVersion = 1

	maxAllMembers     = 16384 // of all points together
	maxHandovers      = 8
	maxClusters       = 8
	maxDamagedObjects = 4096
)

// manifest is the whole state of a series. One that is stored is never changed: see clone.
type manifest struct {
	Version int    `json:"version"`
	Series  string `json:"series"`
	Number  uint64 `json:"number"`
	Nonce   string `json:"nonce"` // so that competing writers never store the same bytes

	// The key of the series, encrypted to each set of recipients that a point has, and with the keys of clusters.
	ForRecipients map[string][]byte `json:"keyForRecipients"`
	ForClusters   [][]byte          `json:"keyForClusters,omitempty"`

	Owner     Owner      `json:"owner,omitzero"`
	Handovers []Handover `json:"handovers,omitempty"`

	Points       []pointRecord     `json:"points,omitempty"`
	Draft        *pointRecord      `json:"draft,omitempty"`        // how far an unfinished write has come
	Descriptions []json.RawMessage `json:"descriptions,omitempty"` // each claim and spec once

	// LastWrite gets a new random value with each point, draft and takeover. A write fails if another one changes it.
	LastWrite string `json:"lastWrite"`
	// Floor forbids new references to objects whose IDs begin with a lower number.
	Floor uint64 `json:"floor,omitempty"`

	// Damage has the objects that are damaged, each with the number of the manifest that first said so.
	Damage map[pack.ID]uint64 `json:"damage,omitempty"`
	// Rewrite forbids building on a member whose Checked is lower.
	Rewrite uint64 `json:"rewrite,omitempty"`
	// VerifyFrom is the random half of the ID at which the next verification begins.
	VerifyFrom uint64     `json:"verifyFrom,omitempty,string"`
	Resend     resendPlan `json:"resend,omitzero"`
}

type pointRecord struct {
	Name       string            `json:"name"`
	Number     uint64            `json:"number"`
	Time       time.Time         `json:"time"`
	Stored     time.Time         `json:"stored"`
	Deleted    time.Time         `json:"deleted,omitzero"`
	Owner      string            `json:"owner,omitempty"`
	Notes      map[string]string `json:"notes,omitempty"`
	Recipients string            `json:"recipients"` // a key of ForRecipients
	Damaged    bool              `json:"damaged,omitempty"`
	Stats      Stats             `json:"stats,omitzero"`
	Members    []memberRecord    `json:"members"`
}

type memberRecord struct {
	Name     string    `json:"name"`
	Size     uint64    `json:"size"`
	Snapshot Snapshot  `json:"snapshot,omitzero"`
	Root     index.Ref `json:"root"`
	Lost     uint64    `json:"lost,omitempty"`
	// Checked is the number of a manifest. The member refers to no object that this manifest lists as damaged.
	Checked uint64 `json:"checked"`
	// Positions in Descriptions, from 1. They are valid only while a manifest is encoded or decoded.
	ClaimAt int `json:"claim,omitempty"`
	SpecAt  int `json:"spec,omitempty"`

	claim, spec json.RawMessage
}

// clone returns a copy in which all may be changed but members, notes and the draft, which may be replaced.
func (m *manifest) clone() *manifest {
	c := *m
	c.ForRecipients, c.ForClusters, c.Damage = maps.Clone(m.ForRecipients), slices.Clone(m.ForClusters), maps.Clone(m.Damage)
	c.Handovers, c.Points = slices.Clone(m.Handovers), slices.Clone(m.Points)
	return &c
}

// point returns nil if there is no such point.
func (m *manifest) point(name string) *pointRecord {
	for i := range m.Points {
		if m.Points[i].Name == name {
			return &m.Points[i]
		}
	}
	return nil
}

func (m *manifest) hasPoint(number uint64) bool {
	return slices.ContainsFunc(m.Points, func(p pointRecord) bool { return p.Number == number })
}

// pointsAndDraft returns all that refers to an index, the newest last.
func (m *manifest) pointsAndDraft() []*pointRecord {
	var all []*pointRecord
	for i := range m.Points {
		all = append(all, &m.Points[i])
	}
	if m.Draft != nil {
		all = append(all, m.Draft)
	}
	return all
}

func (m *manifest) countMembers() (n int) {
	for _, p := range m.Points {
		n += len(p.Members)
	}
	return n
}

// member returns nil if there is no such member.
func (p *pointRecord) member(name string) *memberRecord {
	for i := range p.Members {
		if p.Members[i].Name == name {
			return &p.Members[i]
		}
	}
	return nil
}

func (p *pointRecord) export() Point {
	point := Point{Name: p.Name, Number: p.Number, Time: p.Time, Stored: p.Stored, Owner: p.Owner, Notes: maps.Clone(p.Notes),
		Deleted: p.Deleted, Damaged: p.Damaged, Stats: p.Stats}
	for _, m := range p.Members {
		point.Members = append(point.Members, m.export())
	}
	return point
}

// export shares Claim and Spec with the manifest: thousands of members can have the same ones.
func (m *memberRecord) export() Member {
	return Member{Name: m.Name, Size: m.Size, Snapshot: m.Snapshot, Claim: m.claim, Spec: m.spec, Lost: m.Lost}
}

// check bounds a manifest that was decoded.
func (m *manifest) check() error {
	for _, limit := range []struct {
		what       string
		count, max int
	}{
		{"points", len(m.Points), MaxPoints}, {"members", m.countMembers(), maxAllMembers}, {"handovers", len(m.Handovers), maxHandovers},
		{"keys for clusters", len(m.ForClusters), maxClusters}, {"keys for recipients", len(m.ForRecipients), MaxPoints + 2},
		{"damaged objects", len(m.Damage), maxDamagedObjects}, {"pages of blocks to send again", len(m.Resend.Pages), maxResendPages},
	} {
		if limit.count > limit.max {
			return fmt.Errorf("it has %d %s: the limit is %d", limit.count, limit.what, limit.max)
		}
	}
	if m.Floor > m.Number || m.Resend.Done < 0 {
		return fmt.Errorf("its floor %d or its position %d in the blocks to send again is impossible", m.Floor, m.Resend.Done)
	}
	for _, h := range m.Handovers {
		if !isLabel(h.From) || !isLabel(h.To) || !isLabel(h.Point) {
			return fmt.Errorf("the handover of manifest %d has an invalid name", h.Manifest)
		}
	}
	names, previous := map[string]bool{}, uint64(0)
	for _, p := range m.Points {
		if names[p.Name] || p.Number <= previous || p.Number > m.Number {
			return fmt.Errorf("point %.220q is repeated or out of order", p.Name)
		}
		names[p.Name], previous = true, p.Number
	}
	for _, p := range m.pointsAndDraft() {
		if err := p.check(); err != nil {
			return err
		}
	}
	return m.Owner.check()
}

func (p *pointRecord) check() error {
	if err := CheckName(p.Name); err != nil {
		return err
	}
	if len(p.Members) == 0 || len(p.Members) > MaxMembers {
		return fmt.Errorf("point %s has %d members", p.Name, len(p.Members))
	}
	for i := range p.Members {
		m := &p.Members[i]
		if p.member(m.Name) != m || m.Root.IsZero() {
			return fmt.Errorf("member %d of point %s is repeated or has no index", i+1, p.Name)
		}
		if err := m.export().checkLimits(); err != nil {
			return err
		}
	}
	return Owner{ID: p.Owner, Notes: p.Notes}.check()
}
