package zvol

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// logBlockSize is the log's volblocksize. Most records take so much, and ZFS then writes them
// without reading.
const logBlockSize = 8 << 10

// maxDatasetName leaves room for the longest name of a snapshot in ZFS's 255 bytes.
const maxDatasetName = 255 - len("/"+volName+"@") - store.MaxName

var compressionName = regexp.MustCompile(`^[a-z0-9-]{1,20}$`)

func (d Dataset) checkCreation(r request, sh shape) error {
	switch {
	case len(d.Name) > maxDatasetName:
		return fmt.Errorf("the name %s has more than %d bytes; use a parent with a shorter name: %w", d.Name, maxDatasetName, block.ErrRange)
	case !compressionName.MatchString(r.Compression):
		return fmt.Errorf("compression %.40q is not known: %w", r.Compression, block.ErrRange)
	case sh.ring == 0 || sh.ring > defaultLog || sh.ring%logBlockSize != 0:
		return fmt.Errorf("a log of %d bytes: %w", sh.ring, block.ErrRange)
	}
	return sh.check()
}

func (d Dataset) create(ctx context.Context, r request) error {
	sh := shape{size: r.Size, blockSize: r.BlockSize, ring: r.Ring}
	keys, err := parseKeys(r.Keys)
	if err == nil {
		err = d.checkCreation(r, sh)
	}
	if err == nil {
		err = d.removeIncomplete(ctx)
	}
	if err != nil {
		return err
	}
	properties := []string{"canmount=off", "mountpoint=none", "sync=standard", "checksum=on", "compression=" + r.Compression, propState + "=" + making}
	passphrase := ""
	if len(keys) > 0 {
		properties = append(append(properties, "encryption=aes-256-gcm", propKey+"="+keys[0].ID()), passphraseProperties...)
		passphrase = keys[0].Text()
	}
	if _, err := d.Node.runWithInput(passphrase, command("create", properties, d.Name)...); err != nil {
		return err
	}
	if err := d.createZvols(ctx, sh); err != nil {
		return err
	}
	_, err = d.Node.run("set", propState+"="+ready, d.Name)
	return err
}

func (d Dataset) createZvols(ctx context.Context, sh shape) error {
	create := func(name string, size, blockSize uint64, reserved any) error {
		properties := []string{fmt.Sprint("volblocksize=", blockSize), fmt.Sprint("refreservation=", reserved), "snapdev=visible", "volmode=dev"}
		_, err := d.Node.run(command("create", properties, "-V", fmt.Sprint(size), d.Name+"/"+name)...)
		return err
	}
	if err := create(volName, sh.size, uint64(sh.blockSize), "none"); err != nil {
		return err
	}
	if err := create(logName, logSize(sh.ring), logBlockSize, ringAt+sh.ring); err != nil {
		return err
	}
	f, err := d.openZvol(ctx, logName, false)
	if err != nil {
		return err
	}
	log := &blockDevice{f}
	return errors.Join(format(log, sh), log.Close())
}

// command returns the arguments of a subcommand of zfs that sets properties.
func command(name string, properties []string, rest ...string) []string {
	arg := []string{name}
	for _, p := range properties {
		arg = append(arg, "-o", p)
	}
	return append(arg, rest...)
}

func (d Dataset) removeIncomplete(ctx context.Context) error {
	switch state, err := d.readState(); {
	case errors.Is(err, store.ErrNotFound):
		return nil
	case err != nil:
		return err
	case state != making:
		return fmt.Errorf("the dataset exists, its %s is %q: destroy it, or take another name: %w", propState, state, store.ErrInUse)
	}
	return d.Node.insist(ctx, "destroy", "-r", d.Name)
}

// Remove destroys the volume with its snapshots, if it exists. It fails while the volume is open.
// It leaves a dataset of that name that is not a volume.
func (d Dataset) Remove(ctx context.Context) error {
	switch state, err := d.readState(); {
	case errors.Is(err, store.ErrNotFound), state == unset:
		return nil
	case err != nil:
		return err
	}
	return d.Node.insist(ctx, "destroy", "-r", d.Name)
}

// readState returns the volume's state; ErrNotFound when there is no such dataset.
func (d Dataset) readState() (string, error) {
	parent := path.Dir(d.Name)
	if parent == "." {
		return "", fmt.Errorf("%q is a pool, give a dataset below one: %w", d.Name, block.ErrRange)
	}
	rows, err := d.Node.listChildren(parent)
	if err != nil {
		return "", err
	}
	for _, row := range rows {
		if row[0] == d.Name {
			return row[1], nil
		}
	}
	return "", fmt.Errorf("no dataset %s: %w", d.Name, store.ErrNotFound)
}

// ListVolumes returns the bytes that each volume in a dataset takes, by the last part of its name.
func (n Node) ListVolumes(parent string) (map[string]uint64, error) {
	rows, err := n.listChildren(parent)
	used := map[string]uint64{}
	for _, row := range rows {
		if row[0] != parent && row[1] != unset {
			used[path.Base(row[0])] = parseNumber(row[2])
		}
	}
	return used, err
}

func (n Node) listChildren(parent string) ([][]string, error) {
	return n.run("list", "-Hp", "-d", "1", "-t", "filesystem", "-o", "name,"+propState+",used", parent)
}
