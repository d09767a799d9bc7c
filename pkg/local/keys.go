package local

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/cask-storage/cask/internal/sys/atomicfile"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// makeKeys has the volume in dir have the key that its processes prove to each
// other: others of this machine reach the replicas' ports too. Folders of releases
// without keys get one here.
func makeKeys(dir string) (peer.Keys, error) {
	keys := peer.Keys{Dir: filepath.Join(dir, "keys")}
	path := filepath.Join(keys.Dir, peer.KeyFile)
	_, err := os.Stat(path)
	if !errors.Is(err, os.ErrNotExist) {
		return keys, err
	}
	if err := os.MkdirAll(keys.Dir, 0o700); err != nil {
		return keys, err
	}
	// All processes are of one release, and the key comes last.
	if err := os.WriteFile(filepath.Join(keys.Dir, peer.RequiredFile), nil, 0o600); err != nil {
		return keys, err
	}
	return keys, atomicfile.Write(path, []byte(peer.NewKey()+"\n"))
}

// keyArgs are the flags that say where the keys are.
func (s *supervisor) keyArgs() []string {
	args := []string{"--peer-keys=" + s.keys.Dir}
	if s.spec.Encrypt {
		args = append(args, "--encrypt")
	}
	return args
}
