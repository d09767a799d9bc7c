// Package capability decides which CSI volume capabilities a Cask volume has.
// It is pure.
package capability

import (
	"errors"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

// ErrUnsupported means: the volume cannot be used so.
var ErrUnsupported = errors.New("unsupported volume capability")

// single are the access modes of one node.
var single = []csi.VolumeCapability_AccessMode_Mode{
	csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER,
	csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY,
	csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER,
	csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER,
}

// Check checks the capabilities of a request, of which there must be one at
// least.
func Check(caps []*csi.VolumeCapability) error {
	if len(caps) == 0 {
		return fmt.Errorf("%w: none is given", ErrUnsupported)
	}
	for _, c := range caps {
		if err := CheckOne(c); err != nil {
			return err
		}
	}
	return nil
}

// CheckOne checks one.
func CheckOne(c *csi.VolumeCapability) error {
	if c == nil {
		return fmt.Errorf("%w: none is given", ErrUnsupported)
	}
	mode := c.GetAccessMode().GetMode()
	if !slices.Contains(single, mode) && !Shared(c) && !MultiWriter(c) {
		return fmt.Errorf("%w: access mode %v: use ReadWriteOnce, ReadWriteOncePod or ReadWriteMany in the PVC", ErrUnsupported, mode)
	}
	if c.GetBlock() == nil && c.GetMount() == nil {
		return fmt.Errorf("%w: neither block nor mount access is requested", ErrUnsupported)
	}
	return checkFileSystem(c.GetMount().GetFsType())
}

// ReadOnly says that c never writes.
func ReadOnly(c *csi.VolumeCapability) bool {
	return c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY || Shared(c)
}

// Shared says that c is ReadOnlyMany, which only a volume that shows a snapshot can be.
func Shared(c *csi.VolumeCapability) bool {
	return c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
}

// MultiWriter says that c is ReadWriteMany.
func MultiWriter(c *csi.VolumeCapability) bool {
	return c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
}
