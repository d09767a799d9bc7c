package rescue

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/cask-storage/cask/internal/rules/recovery"
)

func (j *Job) show(plan *recovery.Plan) error {
	if j.JSON {
		e := json.NewEncoder(j.Out)
		e.SetIndent("", "  ")
		return e.Encode(plan)
	}
	_, err := io.WriteString(j.Out, format(plan))
	return err
}

// page collects lines.
type page struct{ strings.Builder }

func (p *page) line(format string, args ...any) {
	p.WriteString(printable(fmt.Sprintf(format, args...)) + "\n")
}

func (p *page) field(name, text string) {
	if text != "" {
		p.line("  %-10s%s", name, text)
	}
}

func format(plan *recovery.Plan) string {
	var p page
	actions := map[recovery.Action]int{}
	for _, v := range plan.Volumes {
		actions[v.Action]++
		p.addVolume(v)
	}
	if len(plan.Unsearched) > 0 {
		p.line("Not searched:")
		for _, place := range plan.Unsearched {
			p.line("  %s", place)
		}
		p.line("")
	}
	if len(plan.Commands) > 0 {
		p.line("If these disks are those of the lost cluster, and nothing else uses them, run this and then recover again:")
		for _, command := range plan.Commands {
			p.line("  %s", command)
		}
		p.line("")
	}
	if len(plan.Volumes) == 0 {
		p.line("Nothing to recover: no pool reports the extents of a missing volume, and no volume has lost its majority.")
	} else {
		p.line("%d to recover, %d to revive, %d blocked, %d skipped.", actions[recovery.Recover], actions[recovery.Revive], actions[recovery.Blocked], actions[recovery.Skip])
	}
	return p.String()
}

func (p *page) addVolume(v *recovery.Volume) {
	p.line("%s: %s", strings.TrimSpace(v.Name+" "+v.Size), strings.TrimSuffix(string(v.Action)+": "+v.Reason, ": "))
	claim := cmp.Or(v.Claim, "none")
	if v.FormerClaim != "" && v.FormerClaim != v.Claim {
		claim += " (it had " + v.FormerClaim + ")"
	}
	p.field("claim", claim)
	for _, r := range v.Replicas {
		p.field(map[bool]string{true: "uses", false: "leaves"}[r.Used], r.Extent+": "+r.Detail)
	}
	for _, s := range v.Snapshots {
		p.field("snapshot", strings.TrimSuffix(s.Name+" as "+s.VolumeSnapshot, " as "))
	}
	p.field("LOSS", v.Loss)
	for _, note := range v.Notes {
		p.field("note", note)
	}
	p.line("")
}

// printable keeps text from a disk from controlling the terminal, or from adding lines to the plan.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
