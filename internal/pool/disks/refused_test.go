package disks_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/pool/blockdev"
	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/internal/pool/spdk"
	"github.com/cask-storage/cask/pkg/attach"
)

// TestNotBlank: nothing is written until the user runs the command of the message.
func TestNotBlank(t *testing.T) {
	for _, c := range []struct{ script, found string }{
		{"mkfs.ext4 -q $0", "ext4"},
		{"mkfs.xfs -q $0", "xfs"},
		{"mkswap $0", "swap"},
		{"echo label: gpt | sfdisk -q --no-tell-kernel $1", "gpt"},
		{"echo data | dd of=$0 bs=1k seek=1023", "unknown data"},
		{"echo data | dd of=$0 bs=1M seek=1023", "unknown data"},
	} {
		t.Run(c.found, func(t *testing.T) {
			n := newNode(t, "")
			n.bay[0].Shell(c.script + "; sync $0")
			found, command, _ := strings.Cut(n.untouched("Foreign NotBlank")[0].Message, "with: ")
			if !strings.Contains(found, c.found) {
				t.Errorf("message: %s", found)
			}
			n.bay[0].Shell(strings.ReplaceAll(command, blockdev.Links, n.Links))
			n.becomes("Ready")
		})
	}
}

func TestRefused(t *testing.T) {
	for want, prepare := range map[string]func(*node){
		"Foreign ReadOnly":      func(n *node) { n.bay[0].Shell("blockdev --setro $0") },
		"Foreign TooSmall":      func(n *node) { n.bay[0].Resize(gib / 2) },
		"Foreign VolatileCache": func(n *node) { n.Format = new(spdk.Target) },
		"Foreign InUse": func(n *node) {
			f, err := n.bay[0].Device().Claim()
			must(n.t, err)
			n.t.Cleanup(func() { f.Close() })
		},
		"Starting BackEndUnavailable": func(n *node) {
			n.bay[0].HideCache()
			n.Format = &spdk.Target{Dir: n.t.TempDir()}
		},
		"Proposed": func(n *node) {
			n.desired.Pool.Spec.Devices = &v1alpha1.PoolDevices{Match: &v1alpha1.DeviceMatch{MinSize: resource.NewQuantity(gib, "")}}
		},
	} {
		t.Run(want, func(t *testing.T) {
			n := newNode(t, "")
			prepare(n)
			n.untouched(want)
		})
	}
}

// TestIgnored: an attached volume of Cask that is listed, and a disk that does not match.
func TestIgnored(t *testing.T) {
	volume := filepath.Join(t.TempDir(), attach.FilePrefix+"pvc-1")
	must(t, os.Rename(blockdevtest.File(t, gib), volume))
	n := newNode(t, volume, "")
	n.name("disk-a", "other")
	for _, match := range []*v1alpha1.DeviceMatch{nil, {Models: []string{"PM9A3"}}, {MinSize: resource.NewQuantity(gib+1, "")}} {
		n.desired.Pool.Spec.Devices.Match = match
		n.untouched()
	}
}

// TestOwner: only its own pool and node mount a disk, also when no status has it.
func TestOwner(t *testing.T) {
	n := newNode(t, "")
	id := n.becomes("Ready")[0].ID
	as := func(uid, name string, used ...string) *node {
		n.restart()
		n.desired.Pool.UID, n.desired.Before, n.desired.Used = types.UID(uid), v1alpha1.PoolNode{Name: name}, used
		return n
	}
	as("", "other").untouched("Foreign OtherPool")
	refused := as("other", "node").untouched("Foreign OtherPool")[0].Message
	as("", "node").becomes("Ready")
	as("other", "node", id).becomes("Ready")
	key, value, _ := strings.Cut(refused[strings.LastIndexByte(refused, ' ')+1:], "=")
	as("restored", "node").desired.Pool.Annotations = map[string]string{key: value}
	n.becomes("Ready")
}

// TestCopy: one of two devices with the same ID may be out of date.
func TestCopy(t *testing.T) {
	n := newNode(t, "", "")
	n.name("disk-a")
	n.becomes("Ready")
	n.restart()
	n.bay[0].Shell("dd if=$0 count=1 bs=1M conv=fsync of=" + n.bay[1].Node)
	n.name("disk-a", "disk-b")
	n.untouched("Failed Duplicate", "Foreign Duplicate")
	n.bay[1].Pull()
	n.becomes("Ready")
}

// TestErased: a disk that suddenly reads as zeroes is not formatted.
func TestErased(t *testing.T) {
	n := newNode(t, "")
	id := n.becomes("Ready")[0].ID
	n.restart()
	n.bay[0].Shell("blkdiscard -f $0")
	n.untouched("Missing NotFound", "Foreign Erased")
	n.giveUp(id)
	if n.becomes("Ready")[0].ID == id {
		t.Error("the empty disk has the ID of the lost one")
	}
}
