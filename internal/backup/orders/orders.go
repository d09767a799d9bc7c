// Package orders is the contract between the operator and the mover of a Replication. The operator
// decides everything. The mover has no state of its own: it reports the newest point of its series,
// and works on the last Order that it got.
//
// A connection begins like those between target and replicas (pkg/replication/peer), and is always
// encrypted, because orders have keys. It carries one request and one answer, each JSON in a
// replication.Data message. The request is an Order, or null. The answer is a Report.
//
// A mover can be older or newer than the operator. So fields are added, and none changes.
//
// Concurrency: Serve owns its goroutines. Send may be called from any goroutine.
package orders

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/cask-storage/cask/internal/rules/backups"
)

// Command is the subcommand of cask-mover, and KeyDir is where its pod has the key for orders.
const (
	Command = "replicate"
	KeyDir  = "orders"
)

// Task is the --task of the mover.
type Task struct {
	Series string `json:"series"`
	Orders string `json:"orders"` // address to listen at
	Host   string `json:"host"`   // of the ports for points; empty: all addresses
	Port   int    `json:"port"`   // the first of these
}

// SeriesOf names the series of the Replication NAMESPACE/NAME. The name can be a part of a backup's
// ID, and is never that of a volume's series, which has no dot.
func SeriesOf(origin string) string {
	_, name, _ := strings.Cut(origin, "/")
	return fmt.Sprintf("%s.%.8x", strings.TrimRight(name[:min(len(name), 12)], "-."), sha256.Sum256([]byte(origin)))
}

// Point describes one instant of all members.
type Point struct {
	ID     string `json:"id"`     // its name in the series; never used again
	Number int64  `json:"number"` // orders the points of one History
	// History is the ID of the first point since the store was last empty, or lost points.
	History    string    `json:"history"`
	Namespaces []string  `json:"namespaces,omitempty"` // that may follow and take over
	Time       time.Time `json:"time"`
	Idle       bool      `json:"idle,omitempty"`
	Members    []Member  `json:"members,omitempty"` // in the order of their claims' names
}

// Head is the state of the series. It is the zero value if there is no series.
type Head struct {
	Point // the newest; its Number is 0 if there is none

	Owner     string     `json:"owner,omitempty"`
	Released  bool       `json:"released,omitempty"`
	Handovers []Handover `json:"handovers,omitempty"`
}

// Handover is the last point of a former owner.
type Handover struct {
	From   string `json:"from"`
	ID     string `json:"id,omitempty"`
	Number int64  `json:"number,omitempty"`
}

// Member is a claim in a point.
type Member struct {
	Bytes  int64          `json:"bytes"`
	Origin backups.Origin `json:"origin"`
}

// Claim is the name of the member's claim.
func (m Member) Claim() string { return m.Origin.Claim.Name }

// Access lets the mover and the target of a volume authenticate each other.
type Access struct {
	Volume string `json:"volume"`
	Key    string `json:"key,omitempty"` // peer.SnapshotKey
}

// Local says where the mover reads the snapshots of a volume.
type Local struct {
	Access

	Address string `json:"address"`
	// The snapshot with BaseSeq has the content that the member has in the point Base. Without
	// Base, everything is compared or fetched.
	Base    string `json:"base,omitempty"`
	BaseSeq int64  `json:"baseSeq,omitempty"`
}

// Put asks for a new point. It fails unless the site owns the series, and its newest point is After.
type Put struct {
	After   string  `json:"after,omitempty"` // ID; empty: there is no point
	Point   Point   `json:"point"`
	Release bool    `json:"release,omitempty"`
	Sources []Local `json:"sources"` // one for each member, whose Origin has the Seq of the snapshot
}

// Takeover asks to make the site the owner. It fails unless From is the owner.
type Takeover struct {
	ID    string `json:"id"` // of this attempt
	From  string `json:"from"`
	Force bool   `json:"force,omitempty"` // From need not have released the series
}

// Serving asks the mover to serve a point to standby volumes.
type Serving struct {
	ID     string `json:"id"`
	Number int64  `json:"number"`
	// Members are served at one port each, in this order.
	Members []Served `json:"members"`
}

// Served is a member and the volume that may read it.
type Served struct {
	Local

	Claim     string `json:"claim"`
	BaseBytes int64  `json:"baseBytes,omitempty"` // size of the member in Base
}

// Order is all that the mover is to do now. Work on an earlier one stops.
type Order struct {
	Site string `json:"site"`
	Keep int    `json:"keep"` // points
	// KeepDeleted bounds how long older points can still be read, besides the store's own setting.
	KeepDeleted time.Duration `json:"keepDeleted"`
	Put         *Put          `json:"put,omitempty"`
	Takeover    *Takeover     `json:"takeover,omitempty"`
	Serving     *Serving      `json:"serving,omitempty"`
}

// Digest identifies an order. Its keys do not count, so the operator reads them only to send it.
func (o Order) Digest() string {
	var bare Order
	text, _ := json.Marshal(o) // plain data
	_ = json.Unmarshal(text, &bare)
	for _, a := range bare.Accesses() {
		a.Key = ""
	}
	text, _ = json.Marshal(bare)
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

// Accesses lists where the order needs keys.
func (o Order) Accesses() (all []*Access) {
	if o.Put != nil {
		for i := range o.Put.Sources {
			all = append(all, &o.Put.Sources[i].Access)
		}
	}
	if o.Serving != nil {
		for i := range o.Serving.Members {
			all = append(all, &o.Serving.Members[i].Access)
		}
	}
	return all
}

// Report is what the mover knows.
type Report struct {
	// Head is nil if the store has not answered the last time. Reason and Message then say why.
	Head    *Head  `json:"head,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`

	Order string `json:"order,omitempty"` // Digest of the present one
	// EndedID is that of the last Put or Takeover that has ended. Head was read after that. If Head
	// does not show its effect, Failure says why.
	EndedID string `json:"endedID,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Stalled says why a target cannot read its point now, or why old data is not deleted.
	Stalled string `json:"stalled,omitempty"`
}
