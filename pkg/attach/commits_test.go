//go:build linux

package attach

import (
	"strings"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
)

// noting is a device that notes its requests: w a write, W one with FUA, u an unmap, f a flush.
type noting struct {
	*memory
	seen   strings.Builder
	fails  bool   // the next request
	during func() // is called within the next request
}

func (n *noting) Submit(r *block.Request) {
	name := r.Op.String()[:1]
	if r.FUA {
		name = strings.ToUpper(name)
	}
	n.seen.WriteString(name)
	if during := n.during; during != nil {
		n.during = nil
		during()
	}
	var err error
	if n.fails {
		n.fails, err = false, block.ErrIO
	}
	r.Done(r, err)
}

// A flush is left out only when all that has ended before it is stable.
func TestCommits(t *testing.T) {
	for _, c := range []struct{ name, kernel, device string }{ // !: the next one fails; +: a write ends during it
		{"the first flush is sent", "ff", "f"},
		{"commits", "wfwfwwf", "wfWWW"},
		{"a commit turns out to be more", "wfwwwwwfwf", "wfWWWWwfwf"},
		{"an unmap is not stable", "wfwuf", "wfWuf"},
		{"a write that has failed is not stable", "wf!wf", "wfWf"},
		{"a flush that has failed covers nothing", "fw!fff", "fwff"},
		{"a flush does not cover what ends after its start", "wwwww+fff", "wwwwwfwf"},
	} {
		dev := &noting{memory: newMemory(1 << 20)}
		f, err := newFile(dev)
		if err != nil {
			t.Fatal(err)
		}
		write := func() { _ = f.write(0, [][]byte{make([]byte, 4096)}) }
		for _, step := range c.kernel {
			map[rune]func(){
				'w': write,
				'u': func() { _ = f.zero(block.OpUnmap, block.Extent{Len: 4096}) },
				'f': func() { _ = f.flush() },
				'!': func() { dev.fails = true },
				'+': func() { dev.during = write },
			}[step]()
		}
		if got := dev.seen.String(); got != c.device {
			t.Errorf("%s: of %s the device gets %s, want %s", c.name, c.kernel, got, c.device)
		}
	}
}
