package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Parameters are typed by people: spaces around a value and the letter case of a
// word make no difference, and an error names the right form.
//
//	parameter     means the same                        refused, with the right form
//	numbers       3, " 3 "                              three, 3.5, 0
//	words         quorum, Quorum, QUORUM                most
//	booleans      true, True, on, yes                   1, enabled
//	recordSize    8Ki, 8k, 8K, 8KB, 8KiB, "8 Ki", 8192  12k, 8M
//	replaceAfter  30m, 30M, "30 m"                      30, 1d
//	sleepAfter    never, Never, off                     0, 5s, false
//	keepDeleted   7d, "7 days", 168h; off, 0            7, never
//	names         data, " data "                        Data
//	fsType        as csi.storage.k8s.io/fstype
//
// Only the names of parameters must be written exactly.

// fsType is the former name of csi.storage.k8s.io/fstype, which other drivers'
// StorageClasses have. The provisioner takes it in any letter case, and passes it
// on, unlike the new name.
const fsType = "fstype"

// The limits of lists and numbers; the CRD has the same.
const (
	maxReplicas   = 7
	maxSelectors  = 16
	maxInitiators = 32
	maxISCSIName  = 223 // bytes
)

// optional parses a value for a field that is a pointer.
func optional[T any](into **T, v string, parse func(*T, string) error) error {
	var x T
	if err := parse(&x, v); err != nil {
		return err
	}
	*into = &x
	return nil
}

// number reads one from 1 to maxReplicas.
func number(into *int32, v string) error {
	n, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n < 1 || n > maxReplicas {
		return fmt.Errorf("%q is not a number from 1 to %d", v, maxReplicas)
	}
	*into = int32(n)
	return nil
}

// oneOf reads a word.
func oneOf(into *string, v string, allowed ...string) error {
	i := slices.IndexFunc(allowed, func(a string) bool { return strings.EqualFold(a, v) })
	if i < 0 {
		return fmt.Errorf("%q is not one of %s", v, strings.Join(slices.DeleteFunc(allowed, func(a string) bool { return a == "" }), ", "))
	}
	*into = allowed[i]
	return nil
}

// kibibytes is a size of some KiB in any spelling: 8k or 8KB for a record never means
// 8000 bytes.
var kibibytes = regexp.MustCompile(`^([0-9]{1,9}) *(|k|kb|ki|kib)$`)

func recordSize(into *string, v string) error {
	if m := kibibytes.FindStringSubmatch(strings.ToLower(v)); m != nil {
		n, err := strconv.Atoi(m[1])
		switch {
		case err != nil:
			return err
		case m[2] != "":
			v = fmt.Sprintf("%dKi", n)
		case n%1024 == 0:
			v = fmt.Sprintf("%dKi", n/1024)
		}
	}
	return oneOf(into, v, v1alpha1.RecordSizes()...)
}

func duration(into *metav1.Duration, v string) error {
	d, err := time.ParseDuration(strings.ToLower(strings.ReplaceAll(v, " ", "")))
	if err != nil || d < time.Second {
		return fmt.Errorf("%q is not a duration of at least 1s, such as 30m or 24h", v)
	}
	into.Duration = d
	return nil
}

// sleepAfter reads a duration, or a word for none. 0 is refused: it could mean at once or never.
func sleepAfter(into **metav1.Duration, v string) error {
	if slices.Contains([]string{"never", "off"}, strings.ToLower(v)) {
		*into = nil
		return nil
	}
	if err := optional(into, v, duration); err != nil || (*into).Duration < v1alpha1.MinSleepAfter {
		return fmt.Errorf("%q is neither never nor a duration of at least %s, such as 10m or 24h", v, v1alpha1.MinSleepAfter)
	}
	return nil
}

// objectName reads the name of a Kubernetes object.
func objectName(into *string, v, kind string) error {
	if errs := validation.IsDNS1123Subdomain(v); len(errs) > 0 {
		return fmt.Errorf("%q cannot be a %s's name: %s", v, kind, errs[0])
	}
	*into = v
	return nil
}

var initiatorShape = regexp.MustCompile(`^(iqn|eui|naa)\.[-.:a-z0-9]+$`)

// initiators reads "name,name2" and sorts it.
func initiators(into *[]string, v string) error {
	names := strings.Split(v, ",")
	for i, n := range names {
		names[i] = strings.ToLower(strings.TrimSpace(n)) // as initiators send it: RFC 3722
		if !initiatorShape.MatchString(names[i]) || len(names[i]) > maxISCSIName {
			return fmt.Errorf("%q is not an iSCSI name", n)
		}
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxInitiators {
		return fmt.Errorf("%d initiators, but at most %d are allowed", len(names), maxInitiators)
	}
	*into = names
	return nil
}

// selector reads "k=v,k2=v2".
func selector(into *metav1.LabelSelector, v string) error {
	parts := strings.Split(v, ",")
	if len(parts) > maxSelectors {
		return fmt.Errorf("%d labels, but at most %d are allowed", len(parts), maxSelectors)
	}
	into.MatchLabels = map[string]string{}
	for _, part := range parts {
		key, value, ok := strings.Cut(part, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if !ok {
			return fmt.Errorf("%q is not of the form key=value", part)
		}
		if errs := validation.IsQualifiedName(key); len(errs) > 0 {
			return fmt.Errorf("label key %q: %s", key, errs[0])
		}
		if errs := validation.IsValidLabelValue(value); len(errs) > 0 {
			return fmt.Errorf("label value %q: %s", value, errs[0])
		}
		if _, twice := into.MatchLabels[key]; twice {
			return fmt.Errorf("label %q is given twice", key)
		}
		into.MatchLabels[key] = value
	}
	return nil
}

// unknown refuses a parameter by its name.
func unknown(name, kind string, known []parameter) error {
	var names []string
	for _, p := range known {
		if strings.EqualFold(p.name, name) {
			return fmt.Errorf("%s parameter %q is unknown; write it as %q", kind, name, p.name)
		}
		names = append(names, p.name)
	}
	return fmt.Errorf("%s parameter %q is unknown; known parameters are %s; remove or correct it in the %s", kind, name, strings.Join(names, ", "), kind)
}
