package zvol

import (
	"fmt"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// passphraseProperties make ZFS read a key from its input.
var passphraseProperties = []string{"keyformat=passphrase", "keylocation=prompt", fmt.Sprint("pbkdf2iters=", diskkey.Iterations)}

// keyState is what a dataset says about its key.
type keyState struct {
	id     string // propKey. After an interrupted change it names the previous key
	loaded bool   // also without encryption
}

func parseKeys(texts []string) (keys diskkey.Ring, err error) {
	const most = 64 // each costs CPU time
	for _, text := range texts[:min(len(texts), most)] {
		k, err := diskkey.ParseKey([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", store.ErrKey, err)
		}
		keys = append(keys, k)
	}
	return keys, nil
}

// unlock returns the ID of the key that opens the volume, or "" if Cask has not encrypted it. It
// needs that key even if the kernel still has it: otherwise its loss would show only after a reboot.
func (d Dataset) unlock(texts []string) (keyID string, err error) {
	state, err := d.checkWhole()
	switch {
	case err != nil:
		return "", err
	case state.id == unset && !state.loaded:
		return "", fmt.Errorf("a parent of %s is encrypted; run zfs load-key on the node: %w", d.Name, store.ErrIO)
	case state.id == unset:
		return "", nil
	}
	keys, err := parseKeys(texts)
	if err != nil {
		return "", err
	}
	arg := []string{"load-key", "-n", "-L", "prompt", d.Name}
	if !state.loaded {
		arg = []string{"load-key", "-L", "prompt", d.Name}
		if err := d.checkRoomForReplay(); err != nil {
			return "", err
		}
	}
	var missing error = store.KeyError{ID: state.id}
	for _, k := range keys {
		_, err := d.Node.runWithInput(k.Text(), arg...)
		switch {
		case err == nil && k.ID() == state.id:
			return k.ID(), nil
		case err == nil:
			return k.ID(), d.labelKey(k)
		case k.ID() == state.id:
			missing = fmt.Errorf("%w: key %s does not open it, so a key change was interrupted, or ZFS has failed: %s", store.ErrKey, k.ID(), err.Error())
		}
	}
	return "", missing
}

// checkRoomForReplay protects the intent logs, which ZFS replays or drops when it gets their key.
func (d Dataset) checkRoomForReplay() error {
	u, err := d.readUsage()
	if err == nil && u.Available < fullBelow {
		err = fmt.Errorf("%s is unlocked when %d MiB are available for its last writes: %w", d.Name, fullBelow>>20, store.ErrNoSpace)
	}
	return err
}

// changeKey is one transaction in ZFS. The volume is unlocked.
func (d Dataset) changeKey(texts []string) error {
	keys, err := parseKeys(texts)
	if err != nil {
		return err
	}
	state, err := d.checkWhole()
	if err != nil {
		return err
	}
	if len(keys) != 1 || state.id == unset {
		return fmt.Errorf("a key change needs one key, and a volume that Cask has encrypted: %w", block.ErrRange)
	}
	if _, err := d.Node.runWithInput(keys[0].Text(), command("change-key", passphraseProperties, d.Name)...); err != nil {
		return err
	}
	return d.labelKey(keys[0])
}

func (d Dataset) labelKey(k diskkey.Key) error {
	_, err := d.Node.run("set", propKey+"="+k.ID(), d.Name)
	return err
}
