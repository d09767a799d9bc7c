package main

import (
	"flag"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/pkg/quorum"
)

// flags parses a command line, and returns what was printed.
func flags(line string) (options, string, error) {
	var out strings.Builder
	f := flag.NewFlagSet("cask-target", flag.ContinueOnError)
	f.SetOutput(&out)
	o, err := parse(f, strings.Fields(line))
	return o, out.String(), err
}

const base = "--volume=v --authority=file:/r --size=1024 --replica=r0=a:1"

func TestParse(t *testing.T) {
	o, _, err := flags(base + " --replica-zone=r0=z --level=each --zone=z --min-voters=1 --durability=always --listen=:1" + ` --limits={"maxIops":200}`)
	if err != nil {
		t.Fatal(err)
	}
	if o.Frontend != frontend.NVMe || !o.AlwaysDurable || o.Listen != ":1" || o.Credentials != "" {
		t.Errorf("%+v", o.Config)
	}
	c, err := o.connect()
	s := c.Settings
	if err != nil || c.Cluster != nil || s.Size != 1024 || s.Addresses["r0"] != "a:1" || s.Layout.Level != quorum.Each ||
		s.Layout.Zones["r0"] != "z" || s.Layout.Zone != "z" || s.Layout.MinVoters != 1 || s.Limits.IOPS != 200 {
		t.Errorf("%+v, %v", c, err)
	}
	if _, _, err := flags("--volume=v --authority=kube"); err != nil {
		t.Errorf("in a cluster: %v", err)
	}
}

func TestParseRefuses(t *testing.T) {
	for line, want := range map[string]string{
		"":                               "--volume",
		"--volume=v --authority=file:/r": "--replica",
		base + " --frontend=scsi":        "use nvme or iscsi",
		base + " --frontend=nvme --frontend=iscsi":  "one frontend",
		base + " --frontend=iscsi --frontend=iscsi": "one frontend",
		base + " --replica=r1":                      "ID=HOST:PORT",
		base + ` --limits={"maxIops":1}`:            "give 100 to",
	} {
		if _, out, err := flags(line); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, said %q", line, err, out)
		}
	}
	o, _, err := flags("--volume=v --authority=/r --size=1024 --replica=r0=a:1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.connect(); err == nil {
		t.Error("an authority that there is not")
	}
}
