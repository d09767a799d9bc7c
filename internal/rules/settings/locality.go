package settings

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// locality also makes one replica the default of strict. The parameter replicas is read later,
// because parameters are read in the order of their names.
func locality(s *spec, v string) error {
	err := oneOf(&s.Locality, v, v1alpha1.LocalityTarget, v1alpha1.LocalityReplica, v1alpha1.LocalityStrict, v1alpha1.LocalityNone)
	if s.Locality == v1alpha1.LocalityStrict {
		s.Replicas = 1
	}
	return err
}

func checkLocality(s *spec) error {
	if s.Locality == v1alpha1.LocalityStrict && s.Replicas != 1 {
		return fmt.Errorf(`parameter "locality": strict keeps one replica, but "replicas" is %d; remove "replicas", or use locality=replica`, s.Replicas)
	}
	return nil
}

// checkLocalityChange refuses what would need another node affinity of the PersistentVolume.
func checkLocalityChange(s *spec, attributes map[string]string) error {
	next, named := attributes["locality"]
	isStrict, staysStrict := s.Locality == v1alpha1.LocalityStrict, strings.EqualFold(strings.TrimSpace(next), v1alpha1.LocalityStrict)
	if named && isStrict != staysStrict {
		return errors.New(`VolumeAttributesClass parameter "locality": only a StorageClass can choose strict, and it cannot change later; ` +
			`clone the claim into another StorageClass`)
	}
	return nil
}
