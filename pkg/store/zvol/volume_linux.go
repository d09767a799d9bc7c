package zvol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/store"
)

// Options say where a volume is, and how Create makes it.
type Options struct {
	Dataset     string // of the volume: pool/…/name
	Size        uint64 // bytes, a multiple of BlockSize; Create only
	BlockSize   uint32 // volblocksize, a power of two; DefaultBlockSize when 0; Create only
	Compression string // ZFS's name for it; lz4 when empty; Create only
	ring        uint64 // bytes; tests make it small
}

// DefaultBlockSize is ZFS's own default for a zvol since 2.2.
const DefaultBlockSize = 16 << 10

// Access says how a process reaches a volume. With the zero value it runs zfs itself, as root.
type Access struct {
	// Connect returns a socket for one call, which Dataset.Serve answers in another process.
	// It tries once even if ctx has ended. Options.Dataset is then only a name for errors.
	Connect func(ctx context.Context) (*os.File, error)
	// Keys open an encrypted volume. Create encrypts with the first one, if there is any.
	Keys diskkey.Ring
}

// Create is Access.Create for root.
func Create(ctx context.Context, o Options) (*Store, error) { return Access{}.Create(ctx, o) }

// Open is Access.Open for root.
func Open(ctx context.Context, o Options) (*Store, error) { return Access{}.Open(ctx, o) }

// Create makes an empty volume and opens it. It destroys what an interrupted Create has left.
func (a Access) Create(ctx context.Context, o Options) (*Store, error) {
	_, err := a.client(ctx, o).call(request{Op: opCreate, Size: o.Size, BlockSize: cmp.Or(o.BlockSize, DefaultBlockSize),
		Compression: cmp.Or(o.Compression, "lz4"), Ring: cmp.Or(o.ring, defaultLog), Keys: keyTexts(a.Keys)})
	if err != nil {
		return nil, fmt.Errorf("create volume %s: %w", o.Dataset, err)
	}
	return a.Open(ctx, o)
}

// Open opens a volume and performs what its log has. ctx ends waits for as long as it is open.
func (a Access) Open(ctx context.Context, o Options) (*Store, error) {
	m, err := a.openMachine(ctx, o, false)
	if err != nil {
		return nil, err
	}
	s, err := open(o.Dataset, m)
	if err == nil {
		_, _ = s.Report() // for Space, which can do without
	}
	return s, err
}

// Inspect calls look with a volume that is not in use, and does not change it.
func (a Access) Inspect(ctx context.Context, o Options, look func(store.View) error) error {
	m, err := a.openMachine(ctx, o, true)
	if err != nil {
		return err
	}
	v, err := readView(m)
	if err == nil {
		err = look(v)
	}
	return errors.Join(err, m.close())
}

func (a Access) client(ctx context.Context, o Options) client {
	if a.Connect == nil {
		return client{ctx, Dataset{Name: o.Dataset}.perform}
	}
	return client{ctx, func(ctx context.Context, r request) (answer, error) {
		socket, err := a.Connect(ctx)
		if err != nil {
			return answer{}, unanswered(r, err)
		}
		return exchange(ctx, socket, r)
	}}
}

func (a Access) openMachine(ctx context.Context, o Options, viewing bool) (m machine, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("open volume %s: %w", o.Dataset, err)
		}
	}()
	c := a.client(ctx, o)
	unlocked, err := c.call(request{Op: opUnlock, Keys: keyTexts(a.Keys)})
	if err != nil {
		return m, err
	}
	// When a process ends, the kernel closes its files from last to first: log before vol.
	vol, err := c.openDevice(request{Op: opOpen, Name: volName, ReadOnly: viewing})
	if err != nil {
		return m, err
	}
	log, err := c.openDevice(request{Op: opOpen, Name: logName, ReadOnly: viewing})
	if err == nil {
		err = log.moveAbove(vol)
	}
	if err != nil {
		_ = vol.Close()
		return m, err
	}
	return machine{vol: vol, log: log, node: c, upkeep: c, keyID: unlocked.KeyID}, nil
}

func keyTexts(keys diskkey.Ring) (texts []string) {
	for _, k := range keys {
		texts = append(texts, k.Text())
	}
	return texts
}
