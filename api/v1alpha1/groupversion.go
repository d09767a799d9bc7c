package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupVersion is the group and version of this package's types.
var GroupVersion = schema.GroupVersion{Group: "cask.storage", Version: "v1alpha1"}

// AddToScheme registers the types with a scheme.
func AddToScheme(s *runtime.Scheme) error {
	s.AddKnownTypes(GroupVersion, &StoragePool{}, &StoragePoolList{}, &Volume{}, &VolumeList{}, &Snapshot{}, &SnapshotList{},
		&ProtectionPolicy{}, &ProtectionPolicyList{})
	s.AddKnownTypes(GroupVersion, &BackupStore{}, &BackupStoreList{}, &Backup{}, &BackupList{})
	s.AddKnownTypes(GroupVersion, &Replication{}, &ReplicationList{})
	metav1.AddToGroupVersion(s, GroupVersion)
	return nil
}
