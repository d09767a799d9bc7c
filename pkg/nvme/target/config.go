package target

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
)

// Config of a Target. The zero value admits every host.
type Config struct {
	// Admit decides whether a host may use the subsystems. nil admits all hosts. After
	// ErrNotAdmitted the Connect fails with status Connect Invalid Host, and after any
	// other error with Controller Busy. The host may retry after both.
	Admit func(ctx context.Context, hostNQN string) error
	// Locate is called before the target looks up the subsystem that a host connects
	// to. It may wait until it is known which subsystem is served. After ErrReplaced
	// the Connect fails permanently, with status Restart Discovery. After any other error
	// it fails with Controller Busy, and the host retries. nil: the target serves what
	// was added.
	Locate func(ctx context.Context, subNQN string) error
	// Advertise is the host:port in the discovery log. If it is empty, the log has the
	// local address of the connection.
	Advertise string
	// Authenticate returns the secrets of a host. If both are empty, or Authenticate is
	// nil, the host need not authenticate. Errors have the same meaning as those of
	// Admit.
	Authenticate func(ctx context.Context, hostNQN string) (dhchap.Secrets, error)
	Tunnel       Tunnel // zero: there is none
	PortID       uint16 // in the discovery log: 1
	Log          *slog.Logger
	// Logf takes the lines of the log when Log is nil.
	//
	// Deprecated: set Log.
	Logf   func(format string, args ...any)
	Limits Limits
}

// Limits of what hosts can make a Target hold. Zero fields get defaults.
type Limits struct {
	Connections    int           // open connections, all subsystems: 128
	Controllers    int           // associations of one subsystem, without those that have not authenticated yet: 32
	Queues         int           // I/O queues of one controller: 16
	QueueDepth     int           // commands outstanding on one queue: 128
	InflightBytes  int           // data in memory for one connection: 8 MiB
	TotalBytes     int           // data in memory for all connections, without one command of each: 256 MiB
	MaxTransfer    int           // data of one command: 1 MiB
	Handshake      time.Duration // from Accept to a complete Connect: 10 s
	Displace       time.Duration // wait for a displaced association: 10 s
	WriteStall     time.Duration // a host that does not read: 30 s
	IdleController time.Duration // without keep-alive, discovery or not enabled: 2 min
}

// Fixed limits.
const (
	adminDepth    = 32       // entries of the admin queue
	maxInCapsule  = 64 << 10 // in-capsule data of an I/O queue; a commit with more needs a round trip more
	adminCapsule  = 8 << 10  // in-capsule data of an admin queue, set by the specification
	maxH2CData    = 1 << 20  // data of one H2CData PDU
	asyncEvents   = 4        // Asynchronous Event Requests held
	maxNamespaces = 1024     // of one subsystem
	maxSubsystems = 256
	maxKeepAlive  = time.Hour
	lingerTime    = time.Second // for a host to read the TermReq
	tickInterval  = 250 * time.Millisecond
	readBuffer    = 32 << 10
	keepTime      = 10 * time.Second // for Reservations.Keep
	anaTransition = 30               // ANATT: how many seconds hosts wait for the end of a change
)

func (l *Limits) setDefaults() {
	def := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	def(&l.Connections, 128)
	def(&l.Controllers, 32)
	def(&l.Queues, 16)
	def(&l.QueueDepth, 128)
	def(&l.InflightBytes, 8<<20)
	def(&l.TotalBytes, 256<<20)
	def(&l.MaxTransfer, 1<<20)
	defTime := func(p *time.Duration, v time.Duration) {
		if *p == 0 {
			*p = v
		}
	}
	defTime(&l.Handshake, 10*time.Second)
	defTime(&l.Displace, 10*time.Second)
	defTime(&l.WriteStall, 30*time.Second)
	defTime(&l.IdleController, 2*time.Minute)
}

func (l *Limits) check() error {
	switch {
	case l.Connections < 1, l.Controllers < 1, l.Queues < 1 || l.Queues > 1024:
		return errors.New("nvme target: limits: connections, controllers and queues must be at least 1, queues at most 1024")
	case l.QueueDepth < 2 || l.QueueDepth > 4096:
		return fmt.Errorf("nvme target: limits: queue depth %d, must be 2 to 4096", l.QueueDepth)
	case l.MaxTransfer < 2*nvme.PageSize || l.MaxTransfer > 1<<30:
		return fmt.Errorf("nvme target: limits: largest transfer %d, must be 8 KiB to 1 GiB", l.MaxTransfer)
	case l.TotalBytes < 0:
		return fmt.Errorf("nvme target: limits: %d bytes for all connections, must not be negative", l.TotalBytes)
	case l.InflightBytes < l.MaxTransfer:
		return fmt.Errorf("nvme target: limits: %d bytes in flight are less than one transfer of %d", l.InflightBytes, l.MaxTransfer)
	}
	return nil
}

// Subsystem is an NVM subsystem as its owner describes it.
type Subsystem struct {
	NQN string
	// Serial must never change for a subsystem. If it is empty, it is derived from the
	// NQN.
	Serial     string
	Model      string // empty is "Cask volume"
	Firmware   string // at most 8 characters; empty is "1"
	Namespaces []Namespace
	// Controllers are the controller identifiers that this target may assign. Targets
	// that serve the same subsystem at the same time must have disjoint ones. Zero:
	// all.
	Controllers ControllerRange
}

// ControllerRange is a range of controller identifiers, both included.
type ControllerRange struct{ First, Last nvme.CNTLID }

// Namespace is one block device of a Subsystem. The Target never closes the Device.
type Namespace struct {
	ID     nvme.NSID
	Device block.Device
	UUID   nvme.UUID // identity of the content; NGUID and EUI64 are derived from it
	// ANAGroup is the ANA group. All its namespaces change their state together.
	// Default: 1.
	ANAGroup uint32
	ANAState nvme.ANAState // at the start; the same for all namespaces of a group. Default: optimized
	// Reservations store the reservations of the namespace, so that they survive a
	// restart of the target if hosts request that (PTPL).
	Reservations Reservations
}

// Reservations stores the reservations of a namespace.
type Reservations struct {
	// State is what Keep stored last. Empty: there are no reservations.
	State []byte
	// Keep stores a state for the next target of this namespace. It is called before
	// the state takes effect. A nil state means no reservations. If Keep is nil, hosts
	// cannot persist reservations.
	Keep func(ctx context.Context, state []byte) error
}

// SerialOf returns the serial number of a subsystem whose Serial is empty.
func SerialOf(nqn string) string {
	h := sha256.Sum256([]byte(nqn))
	return hex.EncodeToString(h[:10])
}

func (s *Subsystem) prepare() error {
	if err := nvme.CheckNQN(s.NQN); err != nil {
		return fmt.Errorf("nvme target: subsystem %q: %w", s.NQN, err)
	}
	if s.NQN == nvme.DiscoveryNQN {
		return fmt.Errorf("nvme target: subsystem %q: this name is reserved for discovery", s.NQN)
	}
	if len(s.Namespaces) > maxNamespaces {
		return fmt.Errorf("nvme target: subsystem %q: more than %d namespaces", s.NQN, maxNamespaces)
	}
	if s.Controllers == (ControllerRange{}) {
		s.Controllers = ControllerRange{1, maxControllerID}
	}
	if r := s.Controllers; r.First == 0 || r.First > r.Last || r.Last > maxControllerID {
		return fmt.Errorf("nvme target: subsystem %q: controller identifiers %d to %d, must be 1 to %d", s.NQN, r.First, r.Last, maxControllerID)
	}
	for _, n := range s.Namespaces {
		if err := n.check(); err != nil {
			return fmt.Errorf("nvme target: subsystem %q: %w", s.NQN, err)
		}
	}
	if s.Serial == "" {
		s.Serial = SerialOf(s.NQN)
	}
	if s.Model == "" {
		s.Model = "Cask volume"
	}
	if s.Firmware == "" {
		s.Firmware = "1"
	}
	return nil
}

func (n *Namespace) check() error {
	if n.ID == 0 || n.ID > 1<<20 || n.Device == nil || n.UUID.IsZero() {
		return fmt.Errorf("namespace %d: must have an ID from 1 to 2^20, a device and a UUID", n.ID)
	}
	if n.ANAState != 0 && !n.ANAState.Valid() {
		return fmt.Errorf("namespace %d: unknown ANA state %d", n.ID, n.ANAState)
	}
	g := n.Device.Geometry()
	if g.BlockSize < 512 || bits.OnesCount32(g.BlockSize) != 1 || g.BlockSize > nvme.PageSize {
		return fmt.Errorf("namespace %d: block size %d, must be a power of two from 512 to 4096", n.ID, g.BlockSize)
	}
	if g.MaxTransfer < 2*nvme.PageSize {
		return fmt.Errorf("namespace %d: largest transfer %d, must be at least 8 KiB", n.ID, g.MaxTransfer)
	}
	return nil
}

// eui64 derives a locally administered EUI-64 from the UUID.
func (n *Namespace) eui64() (e [8]byte) {
	h := sha256.Sum256(n.UUID[:])
	copy(e[:], h[:])
	e[0] = e[0]&^1 | 2
	return e
}
