//go:build !without_kubernetes

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/restore"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// bucketFlags say how this machine reaches a bucket: as a BackupStore does, or without a cluster.
type bucketFlags struct {
	cluster *cluster
	given   bucket.Config
	caFile  string
	opened  []*bucket.S3
}

func (f *bucketFlags) addEndpoint(c *cobra.Command) {
	c.Flags().StringVar(&f.given.Endpoint, "endpoint", "", "address of the S3 service from this machine, in place of the BackupStore's")
}

func (f *bucketFlags) addAll(c *cobra.Command) {
	f.addEndpoint(c)
	c.Flags().StringVar(&f.given.Bucket, "bucket", "", "use this bucket and no cluster, with the credentials in $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY")
	c.Flags().StringVar(&f.given.Prefix, "prefix", "", "with --bucket: directory of the backups")
	c.Flags().StringVar(&f.given.Region, "region", "", "with --bucket: its region")
	c.Flags().StringVar(&f.caFile, "ca-file", "", "with --bucket: PEM file with further certificates to trust")
}

func (f *bucketFlags) direct() bool { return f.given.Bucket != "" }

// open returns the bucket of --bucket, or else that of the named BackupStore.
func (f *bucketFlags) open(ctx context.Context, name string) (restore.Store, error) {
	name = strings.ToLower(strings.TrimSpace(name))
	if err := backups.CheckStoreName(name); err != nil {
		return restore.Store{}, err
	}
	open := f.openOfStore
	if f.direct() {
		open = f.openDirectly
	}
	b, err := open(ctx, name)
	if err != nil {
		return restore.Store{}, err
	}
	f.opened = append(f.opened, b)
	return restore.Store{Name: name, Bucket: b}, nil
}

func (f *bucketFlags) close() {
	for _, b := range f.opened {
		b.Close()
	}
}

func (f *bucketFlags) openDirectly(context.Context, string) (b *bucket.S3, err error) {
	config := f.given
	config.Credentials = bucket.Credentials{AccessKeyID: os.Getenv(bucket.SecretAccessKeyID),
		SecretAccessKey: os.Getenv(bucket.SecretAccessKey), SessionToken: os.Getenv(bucket.SecretSessionToken)}
	if config.Credentials.AccessKeyID == "" || config.Credentials.SecretAccessKey == "" {
		return nil, fmt.Errorf("--bucket needs credentials; set the environment variables %s and %s", bucket.SecretAccessKeyID, bucket.SecretAccessKey)
	}
	if f.caFile != "" {
		if config.CA, err = os.ReadFile(f.caFile); err != nil {
			return nil, err
		}
	}
	return bucket.Open(config)
}

func (f *bucketFlags) openOfStore(ctx context.Context, name string) (*bucket.S3, error) {
	if f.given.Prefix != "" || f.given.Region != "" || f.caFile != "" {
		return nil, errors.New("--prefix, --region and --ca-file need --bucket; a BackupStore has its own")
	}
	c, err := f.cluster.connect()
	if err != nil {
		return nil, fmt.Errorf("%w; without a cluster, give --endpoint and --bucket", err)
	}
	store, err := getBackupStore(ctx, c, name)
	if err != nil {
		return nil, err
	}
	spec := store.Spec
	if f.given.Endpoint != "" { // the store's own endpoint may name the bucket
		at, err := bucket.Config{Endpoint: spec.Endpoint, Bucket: spec.Bucket, Prefix: spec.Prefix, Region: spec.Region}.Location()
		if err != nil {
			return nil, fmt.Errorf("BackupStore %s: %w", name, err)
		}
		spec.Endpoint, spec.Bucket, spec.Prefix, spec.Region = f.given.Endpoint, at.Bucket, at.Prefix, at.Region
	}
	var secret corev1.Secret
	if err := c.Get(ctx, client.ObjectKey{Namespace: f.cluster.system, Name: spec.Secret}, &secret); err != nil {
		return nil, fmt.Errorf("read the credentials of BackupStore %s in namespace %s (see --system-namespace): %w", name, f.cluster.system, err)
	}
	return access.OpenBucket(spec, secret.Data)
}

// advise adds the ways to a bucket that only the cluster can reach.
func (f *bucketFlags) advise(err error) error {
	if f.direct() || !errors.Is(err, bucket.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w\nThis machine must reach the bucket itself. If only the cluster can, forward a port and give --endpoint, or set $HTTPS_PROXY. "+
		"`kubectl get backups.cask.storage` shows those that this cluster has taken; see docs/restore.md", err)
}

func listBackupStores(ctx context.Context, c client.Reader) (names []string, err error) {
	var all v1alpha1.BackupStoreList
	if err := c.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list BackupStores: %w", err)
	}
	for _, store := range all.Items {
		names = append(names, store.Name)
	}
	return names, nil
}

func getBackupStore(ctx context.Context, c client.Reader, name string) (*v1alpha1.BackupStore, error) {
	store := new(v1alpha1.BackupStore)
	err := c.Get(ctx, client.ObjectKey{Name: name}, store)
	if apierrors.IsNotFound(err) {
		names, _ := listBackupStores(ctx, c) // only for the message
		return nil, fmt.Errorf("BackupStore %s does not exist; create it, or use one that this cluster has: %s", name, cmp.Or(strings.Join(names, ", "), "there is none"))
	}
	return store, err
}
