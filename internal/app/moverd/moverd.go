// Package moverd is the frame of cask-mover: it runs one subcommand, serves its health and status,
// and writes its report. internal/rules/mover has the contract with the operator, and package task
// what a subcommand gets.
//
// Concurrency: Run owns the goroutine of the HTTP server.
package moverd

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/sys/probes"
)

// Config is a mover's command line.
type Config struct {
	task.Input
	Command string
	Health  string // address of /healthz, /readyz and /status; empty: none
	Report  string // file for the report; empty: none
}

// Parse reads the subcommand and its flags. What is wrong with them has been printed.
func Parse(f *flag.FlagSet, args []string) (c Config, err error) {
	f.Func("store", "name and spec of the BackupStore, as `JSON`", func(text string) error { return json.Unmarshal([]byte(text), &c.Store) })
	f.StringVar(&c.Task, "task", "null", "what the command is to do, as `JSON`")
	f.StringVar(&c.Secrets, "secrets", mover.Root, "`directory` with the credentials and keys")
	f.StringVar(&c.Health, "health", "", "`address` of /healthz, /readyz and /status; empty disables them")
	f.StringVar(&c.Report, "report", "", "`file` that gets the result, as JSON")
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		c.Command, args = args[0], args[1:]
	}
	if err := f.Parse(args); err != nil {
		return c, err
	}
	if commands[c.Command] == nil || c.Store.Name == "" || f.NArg() > 0 {
		err = fmt.Errorf("usage: cask-mover COMMAND --store=JSON [flags]; the commands are %s", strings.Join(slices.Sorted(maps.Keys(commands)), ", "))
		fmt.Fprintln(f.Output(), err)
	}
	return c, err
}

// Run runs the subcommand until it ends, or ctx does.
func Run(ctx context.Context, c Config) mover.Report {
	env := task.NewEnv(c.Input)
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	var server sync.WaitGroup
	server.Go(func() { // ends with serving
		if err := (probes.Server{Address: c.Health, Handler: env.Mux}).Start(serving); err != nil {
			c.Log.Error("the operator cannot read this mover's status", "err", err)
		}
	})
	result, err := commands[c.Command](ctx, env)
	stop()
	server.Wait()
	report := task.ReportOf(result, err)
	if c.Report == "" {
		return report
	}
	text := report.Encode()
	if err := os.WriteFile(c.Report, text, 0o644); err != nil {
		return task.ReportOf(nil, fmt.Errorf("write the report: %w", err))
	}
	report, _ = mover.ParseReport(string(text)) // the exit code must agree with what was written
	return report
}
