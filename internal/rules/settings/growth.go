package settings

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/pkg/store"
)

// The settings of automatic growth:
//
//	value        means the same                        refused, with the right form
//	growAt       80%, "80 %", 80                       0.8, 30%, 100%
//	percentages  20%, "20 %"                           20 (growBy), 0%, 12.5%
//	sizes        5Gi, 5gi, "5 GiB", 5120Mi             5, -1Gi, 5 gigs
//	             5G, 5g, 5GB (powers of ten, as in a claim)
//	off          off, Off, none, false

const (
	defaultGrowAt    = "80%"
	defaultGrowBy    = "20%"
	maxGrowAt        = 99
	maxGrowByPercent = 1000
	growthUnit       = 1 << 20 // the size of a volume is a multiple of it
	maxGrowthSize    = int64(store.MaxVolumeSize)
)

// Growth is when and how far a claim grows. Sizes are multiples of 1Mi.
type Growth struct {
	AtPercent int
	ByPercent int   // of the capacity; 0 when ByBytes is set
	ByBytes   int64 // 0 when ByPercent is set
	ToBytes   int64 // 0: the claim does not grow
}

// growthSetting is one of the three, under both its names.
type growthSetting struct {
	name, annotation string
	value            string // of the Volume, or the default
	parse            func(g *Growth, value string) error
}

// GrowthOf combines the settings of a Volume with the annotations of its claim, which override
// them one by one. An error names the annotation or the field.
func GrowthOf(s v1alpha1.VolumeGrowth, annotations map[string]string) (Growth, error) {
	var g Growth
	for _, setting := range []growthSetting{
		{"growAt", v1alpha1.AnnotationGrowAt, cmp.Or(s.GrowAt, defaultGrowAt), (*Growth).parseAt},
		{"growBy", v1alpha1.AnnotationGrowBy, cmp.Or(s.GrowBy, defaultGrowBy), (*Growth).parseBy},
		{"growTo", v1alpha1.AnnotationGrowTo, cmp.Or(s.GrowTo, v1alpha1.GrowOff), (*Growth).parseTo},
	} {
		value, source := setting.value, "spec."+setting.name+" of the Volume"
		if text, overrides := annotations[setting.annotation]; overrides {
			value, source = text, "annotation "+setting.annotation+" of the claim"
		}
		if err := setting.parse(&g, value); err != nil {
			return Growth{}, fmt.Errorf("%s: %w", source, err)
		}
	}
	_, limited := annotations[v1alpha1.AnnotationGrowTo]
	if !limited && s.GrowTo == "" && (AnnotatesGrowth(annotations) || s != v1alpha1.VolumeGrowth{}) {
		return Growth{}, fmt.Errorf("automatic growth needs a limit: give the claim the annotation %s, such as 100Gi", v1alpha1.AnnotationGrowTo)
	}
	return g, nil
}

// AnnotatesGrowth reports whether the annotations of a claim have a setting of growth.
func AnnotatesGrowth(annotations map[string]string) bool {
	for _, name := range []string{v1alpha1.AnnotationGrowAt, v1alpha1.AnnotationGrowBy, v1alpha1.AnnotationGrowTo} {
		if _, has := annotations[name]; has {
			return true
		}
	}
	return false
}

// At is growAt in its clean form.
func (g Growth) At() string { return strconv.Itoa(g.AtPercent) + "%" }

// By is growBy in its clean form.
func (g Growth) By() string {
	if g.ByBytes == 0 {
		return strconv.Itoa(g.ByPercent) + "%"
	}
	return resource.NewQuantity(g.ByBytes, resource.BinarySI).String()
}

// To is growTo in its clean form.
func (g Growth) To() string {
	if g.ToBytes == 0 {
		return v1alpha1.GrowOff
	}
	return resource.NewQuantity(g.ToBytes, resource.BinarySI).String()
}

func setGrowAt(s *spec, value string) error {
	var g Growth
	err := g.parseAt(value)
	s.GrowAt = g.At()
	return err
}

func setGrowBy(s *spec, value string) error {
	var g Growth
	err := g.parseBy(value)
	s.GrowBy = g.By()
	return err
}

func setGrowTo(s *spec, value string) error {
	var g Growth
	err := g.parseTo(value)
	s.GrowTo = g.To()
	return err
}

func checkGrowth(s *spec) error {
	if s.GrowTo == "" && (s.GrowAt != "" || s.GrowBy != "") {
		return errors.New(`parameters "growAt" and "growBy" require "growTo"; add the largest size, such as 100Gi, or off if each claim sets its own`)
	}
	return nil
}

func (g *Growth) parseAt(value string) error {
	n, ok := parsePercent(value)
	if !ok || n < attachments.MinPercent || n > maxGrowAt {
		return fmt.Errorf("%.40q is not a whole percentage from %d%% to %d%%, such as 80%%", value, attachments.MinPercent, maxGrowAt)
	}
	g.AtPercent = n
	return nil
}

func (g *Growth) parseBy(value string) error {
	if n, ok := parsePercent(value); ok && strings.Contains(value, "%") && n >= 1 && n <= maxGrowByPercent {
		g.ByPercent = n
		return nil
	}
	if n, ok := parseGrowthSize(value); ok {
		g.ByBytes = (n + growthUnit - 1) / growthUnit * growthUnit
		return nil
	}
	return fmt.Errorf("%.40q is neither a whole percentage from 1%% to %d%%, such as 20%%, nor a size from 1Mi to %dTi, such as 5Gi", value, maxGrowByPercent, maxGrowthSize>>40)
}

func (g *Growth) parseTo(value string) error {
	switch strings.ToLower(strings.TrimSpace(value)) {
	case v1alpha1.GrowOff, "none", "false": // YAML 1.1 reads an unquoted off as false
		return nil
	}
	n, ok := parseGrowthSize(value)
	if !ok {
		return fmt.Errorf("%.40q is neither a size from 1Mi to %dTi, such as 100Gi, nor off", value, maxGrowthSize>>40)
	}
	g.ToBytes = n / growthUnit * growthUnit
	return nil
}

var (
	percentShape    = regexp.MustCompile(`^([0-9]{1,9}) *%?$`)
	growthSizeShape = regexp.MustCompile(`^([0-9]{1,15}(?:\.[0-9]{1,9})?) *(?:([kmgt])(i?))?b?$`)
)

func parsePercent(value string) (int, bool) {
	m := percentShape.FindStringSubmatch(strings.TrimSpace(value))
	if m == nil {
		return 0, false
	}
	n, err := strconv.Atoi(m[1])
	return n, err == nil
}

// parseGrowthSize reads a quantity in any letter case, so 500m is 500M and not half a byte.
func parseGrowthSize(value string) (int64, bool) {
	m := growthSizeShape.FindStringSubmatch(strings.ToLower(strings.TrimSpace(value)))
	if m == nil {
		return 0, false
	}
	unit := strings.ToUpper(m[2]) + m[3]
	if unit == "K" {
		unit = "k"
	}
	q, err := resource.ParseQuantity(m[1] + unit)
	if err != nil || q.CmpInt64(growthUnit) < 0 || q.CmpInt64(maxGrowthSize) > 0 {
		return 0, false
	}
	return q.Value(), true
}
