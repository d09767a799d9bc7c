// Package settings is what users choose for a volume: the parameters of StorageClasses
// and VolumeAttributesClasses. Each is the field of v1alpha1.VolumeSpec of the same
// name, so one line in the table below is all that a new field needs to become a
// parameter.
package settings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/quorum"
)

type spec = v1alpha1.VolumeSpec

// parameter sets one field.
type parameter struct {
	name   string
	online bool // can change later, through a VolumeAttributesClass
	parse  func(s *spec, value string) error
}

var parameters = slices.Concat([]parameter{
	{"replicas", true, func(s *spec, v string) error { return number(&s.Replicas, v) }},
	{"consistency", true, func(s *spec, v string) error { return oneOf(&s.Consistency, v, "one", "quorum", "all") }},
	{"zones", true, func(s *spec, v string) error { return oneOf(&s.Zones, v, "", "local", "each") }},
	{"minVoters", true, func(s *spec, v string) error { return optional(&s.MinVoters, v, number) }},
	{"replaceAfter", true, func(s *spec, v string) error { return optional(&s.ReplaceAfter, v, duration) }},
	{"sleepAfter", true, func(s *spec, v string) error { return sleepAfter(&s.SleepAfter, v) }},
	{"keepDeleted", true, setKeepDeleted},
	{"locality", true, locality},
	{"durability", false, func(s *spec, v string) error { return oneOf(&s.Durability, v, "flush", "always") }},
	{"compression", false, func(s *spec, v string) error { return oneOf(&s.Compression, v, "lz4", "zstd", "off") }},
	{"recordSize", false, func(s *spec, v string) error { return recordSize(&s.RecordSize, v) }},
	{"frontend", false, func(s *spec, v string) error {
		return oneOf(&s.Frontend, v, v1alpha1.FrontendNVMe, v1alpha1.FrontendISCSI)
	}},
	{"initiators", false, func(s *spec, v string) error { return initiators(&s.Initiators, v) }},
	{"authenticationSecret", false, func(s *spec, v string) error { return objectName(&s.AuthenticationSecret, v, "Secret") }},
	{"authentication", false, func(s *spec, v string) error {
		return oneOf(&s.Authentication, v, v1alpha1.AuthenticationNone, v1alpha1.AuthenticationNodes)
	}},
	{"encryption", false, func(s *spec, v string) error {
		return oneOf(&s.Encryption, v, v1alpha1.EncryptionNone, v1alpha1.EncryptionTLS)
	}},
	{"clone", false, func(s *spec, v string) error {
		return oneOf(&s.Clone, v, v1alpha1.CloneBackground, v1alpha1.CloneLinked)
	}},
	{"pool", true, func(s *spec, v string) error { return objectName(&s.Pool, v, "StoragePool") }},
	{"poolSelector", false, func(s *spec, v string) error { return optional(&s.PoolSelector, v, selector) }},
	{"growAt", true, setGrowAt},
	{"growBy", true, setGrowBy},
	{"growTo", true, setGrowTo},
}, atRestParameters, limitParameters, shareParameters)

// Defaults are the settings of a volume whose classes set nothing.
func Defaults() v1alpha1.VolumeSpec {
	return spec{Replicas: 3, Consistency: "quorum", Durability: "flush", Compression: "lz4", RecordSize: v1alpha1.DefaultRecordSize,
		Frontend: v1alpha1.FrontendNVMe, Encryption: v1alpha1.EncryptionNone, SleepAfter: &metav1.Duration{Duration: 10 * time.Minute}}
}

// sidecarPrefix begins the parameters that the sidecars handle or add.
const sidecarPrefix = "csi.storage.k8s.io/"

// Parse reads the parameters of a StorageClass, and those of a VolumeAttributesClass,
// which override them. Authentication stays empty when neither sets it: see
// NodesAuthenticate. fileSystem is the one of parameter fsType, mostly empty. An error
// names the parameter.
func Parse(class, attributes map[string]string) (s v1alpha1.VolumeSpec, fileSystem string, err error) {
	s, own := Defaults(), map[string]string{}
	for name, value := range class {
		switch {
		case strings.HasPrefix(name, sidecarPrefix):
		case strings.EqualFold(name, fsType):
			fileSystem = strings.TrimSpace(value)
		default:
			own[name] = value
		}
	}
	if err := set(&s, own, "StorageClass", parameters); err != nil {
		return spec{}, "", err
	}
	if err := Change(&s, attributes); err != nil {
		return spec{}, "", err
	}
	return s, fileSystem, nil
}

// Change sets what a VolumeAttributesClass names; the rest stays. After an error, s is
// not to be used.
func Change(s *v1alpha1.VolumeSpec, attributes map[string]string) error {
	if err := checkLocalityChange(s, attributes); err != nil {
		return err
	}
	online := slices.DeleteFunc(slices.Clone(parameters), func(p parameter) bool { return !p.online })
	if _, moves := attributes["pool"]; moves {
		s.PoolSelector, s.MoveToPool = nil, true
	}
	if err := set(s, attributes, "VolumeAttributesClass", online); err != nil {
		return err
	}
	return check(s)
}

// set parses values in the order of their names, so that the same error comes first
// each time. kind is what they are from.
func set(s *spec, values map[string]string, kind string, known []parameter) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if strings.HasPrefix(name, sidecarPrefix) {
			continue
		}
		i := slices.IndexFunc(known, func(p parameter) bool { return p.name == name })
		if i < 0 {
			return unknown(name, kind, known)
		}
		if err := known[i].parse(s, strings.TrimSpace(values[name])); err != nil {
			return fmt.Errorf("%s parameter %q: %w; correct it in the %s", kind, name, err, kind)
		}
	}
	return nil
}

// check says which settings exclude each other.
func check(s *spec) error {
	if s.Pool != "" && s.PoolSelector != nil {
		return fmt.Errorf(`parameters "pool" and "poolSelector" exclude each other; keep one`)
	}
	if _, err := quorum.LevelOf(s.Consistency, s.Zones); err != nil {
		return fmt.Errorf(`parameters "consistency" and "zones": %w`, err)
	}
	if s.Frontend != v1alpha1.FrontendISCSI && (s.AuthenticationSecret != "" || s.Initiators != nil) {
		return fmt.Errorf(`parameters "initiators" and "authenticationSecret" require frontend=iscsi; remove them, or add that`)
	}
	if s.Authentication == v1alpha1.AuthenticationNodes && s.Frontend == v1alpha1.FrontendISCSI {
		return fmt.Errorf(`parameter "authentication": nodes can authenticate only with frontend=nvme; change one of the two`)
	}
	if s.MinVoters != nil && *s.MinVoters > s.Replicas {
		return fmt.Errorf("parameter minVoters (%d) must not exceed replicas (%d)", *s.MinVoters, s.Replicas)
	}
	return cmp.Or(checkGrowth(s), checkLocality(s), checkAtRest(s))
}

// NodesAuthenticate reports whether nodes must prove that they have the keys of a new
// volume: where they can, unless the StorageClass says none.
func NodesAuthenticate(s *v1alpha1.VolumeSpec) bool {
	return s.Frontend == v1alpha1.FrontendNVMe && s.Authentication != v1alpha1.AuthenticationNone
}

// Setting is a parameter with its value as text.
type Setting struct{ Name, Value string }

// Of lists all settings of a volume, in the order of the documentation. Values that
// older releases left out are their defaults.
func Of(s v1alpha1.VolumeSpec) []Setting {
	d := Defaults()
	s.RecordSize, s.Frontend, s.Encryption = cmp.Or(s.RecordSize, d.RecordSize), cmp.Or(s.Frontend, d.Frontend), cmp.Or(s.Encryption, d.Encryption)
	s.Authentication = cmp.Or(s.Authentication, v1alpha1.AuthenticationNone)
	s.Locality = cmp.Or(s.Locality, v1alpha1.LocalityTarget)
	var fields map[string]json.RawMessage
	if b, err := json.Marshal(s); err == nil { // always, for an API type
		_ = json.Unmarshal(b, &fields) // it is an object
	}
	out := make([]Setting, len(parameters))
	for i, p := range parameters {
		out[i] = Setting{p.name, strings.Trim(string(fields[p.name]), `"`)}
	}
	return out
}
