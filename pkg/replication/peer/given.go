package peer

import "path/filepath"

// Given returns keys that always require proof of a key, and encrypt. The text is a result of
// NewKey or SnapshotKey.
func Given(text []byte) (Keys, error) {
	key, err := ParseKey(text)
	return Keys{given: string(key), Encrypt: true}, err
}

// ForOwnMover returns the keys for connections to a mover that has the SnapshotKey of this volume.
func (k Keys) ForOwnMover() (Keys, error) {
	text, err := readSmall(filepath.Join(k.Dir, KeyFile))
	if err != nil {
		return Keys{}, err
	}
	return SnapshotsOf(text)
}
