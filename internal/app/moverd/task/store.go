package task

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/sys/secretfile"
)

// readSecret returns the data of a mounted Secret. One that is not mounted is empty.
func (e *Env) readSecret(dir string) (map[string][]byte, error) {
	dir = filepath.Join(e.Secrets, dir)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	data := map[string][]byte{}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "..") { // the kubelet's own
			continue
		}
		if data[entry.Name()], err = os.ReadFile(filepath.Join(dir, entry.Name())); err != nil {
			return nil, err
		}
	}
	return data, nil
}

// OpenBucket returns the store's bucket, with the credentials that are mounted now. The kubelet
// updates them, so a lasting mover opens the bucket again after an error. It does not use the network.
func (e *Env) OpenBucket() (bucket.Bucket, error) {
	secret, err := e.readSecret(mover.CredentialsDir)
	if err != nil {
		return nil, err
	}
	b, err := access.OpenBucket(e.Store.BackupStoreSpec, secret)
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Keys returns the store's recipients, with the cluster's key and the private key as far as they
// are mounted.
func (e *Env) Keys() (series.Keys, error) {
	cluster, err := e.readSecret(mover.ClusterDir)
	if err != nil {
		return series.Keys{}, err
	}
	private, err := e.readSecret(mover.IdentityDir)
	if err != nil {
		return series.Keys{}, err
	}
	identity, named := private[v1alpha1.KeyIdentity]
	if !named && len(private) == 1 { // kubectl create secret --from-file=FILE names the key after the file
		identity = slices.Collect(maps.Values(private))[0]
	}
	return series.ParseKeys(series.KeyText{Recipients: e.Store.Recipients, Private: secretfile.Line(identity), Cluster: string(cluster[mover.SeedFile])})
}

// RequirePrivateKey says what to do if the mover cannot read the data of backups.
func (e *Env) RequirePrivateKey() error {
	keys, err := e.Keys()
	switch {
	case err != nil || keys.CanRead():
		return err
	case e.Store.IdentitySecret == "":
		return Fail(mover.ReasonKey, fmt.Errorf("BackupStore %s has no private key; put it into a Secret, and name that in spec.identitySecret", e.Store.Name))
	}
	return Fail(mover.ReasonKey, fmt.Errorf("the Secret %s is missing, or lacks the key %s; create it in Cask's namespace with the private key", e.Store.IdentitySecret, v1alpha1.KeyIdentity))
}

// OpenSeries returns a series of the store. It need not exist.
func (e *Env) OpenSeries(name string) (*series.Series, error) {
	b, err := e.OpenBucket()
	if err != nil {
		return nil, err
	}
	keys, err := e.Keys()
	if err != nil {
		return nil, err
	}
	return series.New(b, name, access.OptionsOf(e.Store.BackupStoreSpec, keys))
}
