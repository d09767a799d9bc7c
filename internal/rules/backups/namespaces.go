package backups

import (
	"fmt"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// CheckNamespace says why the claims of a namespace may not use a store, in either direction. An
// unknown namespace is empty, and only "*" allows it.
//
// It does not keep the namespaces of one store apart. For restores Kubernetes does that: only a
// VolumeSnapshotContent can name a backup, and that has cluster scope. Whatever lets a namespaced
// object name a series must compare its namespace with the one in the series.
func CheckNamespace(store *v1alpha1.BackupStore, namespace string) error {
	for _, allowed := range store.Spec.Namespaces {
		prefix, isPattern := strings.CutSuffix(allowed, "*")
		if isPattern && strings.HasPrefix(namespace, prefix) || namespace != "" && allowed == namespace {
			return nil
		}
	}
	return fmt.Errorf("namespace %q may not use BackupStore %s; an administrator can add it to the store's spec.namespaces", namespace, store.Name)
}
