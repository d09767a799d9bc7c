//go:build linux

package node

import (
	"errors"
	"os"
	"path/filepath"
)

// marks is a set of volumes that outlives the process: each has an empty file of its name in dir.
type marks struct{ dir string }

// note remembers or forgets a volume.
func (m marks) note(volume string, marked bool) error {
	if m.dir == "" {
		return nil
	}
	path := filepath.Join(m.dir, filepath.Base(volume))
	if marked {
		return errors.Join(os.MkdirAll(m.dir, 0o700), os.WriteFile(path, nil, 0o600))
	}
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (m marks) has(volume string) bool {
	if m.dir == "" {
		return false
	}
	_, err := os.Stat(filepath.Join(m.dir, filepath.Base(volume)))
	return err == nil
}
