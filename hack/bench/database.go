package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/cask-storage/cask/pkg/attach"
)

// databaseCases are pgbench with so many clients. Its pages have 8 KiB.
var databaseCases = []work{{"pgbench", 8 << 10, 1}, {"pgbench", 8 << 10, 8}}

const (
	localDisk = "local disk"
	helperArg = "attach-helper"
)

// database is PostgreSQL with its defaults, on ext4. This process attaches every disk in the
// same way, by FUSE and a loop device. It never touches the mount itself.
type database struct {
	disk *served
	dir  string
	undo []func() error
}

// databases puts one on the local disk, and one on each replicated system, which it takes over.
func (o options) databases(ctx context.Context, systems []system) ([]system, error) {
	err := os.Chmod(o.dir, 0o755)
	for i, s := range systems {
		d := &database{dir: filepath.Join(o.dir, fmt.Sprint("db", i)), undo: []func() error{s.close}}
		switch s := s.(type) {
		case raw:
			d.disk = &served{system: localDisk, o: o}
		case *caskVolume:
			d.disk = &s.served
		case *longhorn:
			d.disk = &s.served
		default:
			continue
		}
		if systems[i] = d; err == nil {
			err = d.start(ctx)
		}
	}
	return systems, err
}

// shell runs a script in which $0 is the directory, and pg runs a program of PostgreSQL.
func (d *database) shell(script string) ([]byte, error) {
	const pg = `export PGDATA=$0/mnt/data PGHOST=$0 PGDATABASE=postgres; cd /
		pg() { runuser -u postgres -- "$(ls -dv /usr/lib/postgresql/*/bin | tail -1)/$@"; }; `
	out, err := exec.Command("bash", "-ec", pg+script, d.dir).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return out, nil
}

// step runs a script, and has close run another one.
func (d *database) step(script, undo string) error {
	_, err := d.shell(script)
	if err == nil {
		d.undo = append(d.undo, func() error { _, err := d.shell(undo); return err })
	}
	return err
}

func (d *database) start(ctx context.Context) error {
	if d.disk.dev != nil {
		a, err := attach.Serve(ctx, attach.Options{Device: d.disk.dev, Name: filepath.Base(d.dir), Helper: []string{"/proc/self/exe", helperArg}})
		if err != nil {
			return err
		}
		d.undo = append(d.undo, a.Close)
		script := fmt.Sprintf(`mkfs.ext4 -q -E nodiscard,lazy_itable_init=0 %s; mount --mkdir %[1]s "$0/mnt"`, a.DevicePath())
		if err := d.step(script, `umount "$0/mnt"`); err != nil {
			return err
		}
	}
	err := d.step(`install -d -o postgres "$0" "$0/mnt"; pg initdb --no-sync; pg pg_ctl start -l "$0/log" -o "-h '' -k '$0'"`, "pg pg_ctl stop -m immediate")
	if err == nil {
		_, err = d.shell("pg pgbench -i -s 20; pg psql -c checkpoint")
	}
	return err
}

func (d *database) name() string { return d.disk.name() }

var pgbenchResult = regexp.MustCompile(`(?s)actually processed: ([1-9]\d*).*tps = (\d+)`)

// run counts the CPU time of this process, too.
func (d *database) run(ctx context.Context, w work) (Row, error) {
	all := append([]int{os.Getpid()}, d.disk.servers...)
	before := used(all)
	out, err := d.shell(fmt.Sprintf("pg pgbench -n -c %d -T %.0f", w.qd, d.disk.o.time.Seconds()))
	m := pgbenchResult.FindStringSubmatch(string(out))
	if m == nil {
		return Row{}, cmp.Or(err, fmt.Errorf("pgbench has no result: %s", out))
	}
	cost, n := used(all).minus(before), float64(number(m[1]))
	r := Row{System: d.name(), Replicas: d.disk.replicas, Frontend: d.disk.frontend, IOPS: float64(number(m[2])),
		CPU: float64(cost.cpu.Microseconds()) / n, Switches: float64(cost.switches) / n, Faults: float64(cost.faults) / n, RSS: rss(d.disk.servers)}
	_, err = d.shell("pg psql -c checkpoint") // or the next system would pay for it
	settle(ctx, all)
	return r, cmp.Or(err, ctx.Err())
}

func (d *database) close() (err error) {
	for _, undo := range slices.Backward(d.undo) {
		err = errors.Join(err, undo())
	}
	return err
}
