package settings

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// deduplicatedRecordSize is the default with deduplication. The table has an entry for each record.
const deduplicatedRecordSize = "128Ki"

var atRestParameters = []parameter{
	{"encryptionAtRest", true, setEncryptionAtRest},
	{"encryptionKeySecret", true, func(s *spec, v string) error { return objectName(&s.EncryptionKeySecret, v, "Secret") }},
	{"deduplication", false, setDeduplication},
}

// boolean reads a word for yes or no.
func boolean(into *bool, v string) error {
	word := strings.ToLower(v)
	*into = slices.Contains([]string{"true", "on", "yes"}, word)
	if !*into && !slices.Contains([]string{"false", "off", "no"}, word) {
		return fmt.Errorf(`%q is neither "true" nor "false"`, v)
	}
	return nil
}

func setEncryptionAtRest(s *spec, v string) error {
	was := s.EncryptionAtRest
	if err := boolean(&s.EncryptionAtRest, v); err != nil || !was || s.EncryptionAtRest {
		return err
	}
	return errors.New("it cannot be turned off; to get a copy without it, clone the claim into another StorageClass")
}

// setDeduplication comes before recordSize, by the order of their names.
func setDeduplication(s *spec, v string) error {
	err := boolean(&s.Deduplication, v)
	if s.Deduplication {
		s.RecordSize = deduplicatedRecordSize
	}
	return err
}

func checkAtRest(s *spec) error {
	switch {
	case s.EncryptionKeySecret != "" && !s.EncryptionAtRest:
		return errors.New(`parameter "encryptionKeySecret" requires encryptionAtRest: "true"; add that, or remove it`)
	case s.Deduplication && s.RecordBytes() < 64<<10:
		return errors.New(`parameter "deduplication" requires a recordSize of 64Ki or 128Ki; change or remove recordSize`)
	}
	return nil
}
