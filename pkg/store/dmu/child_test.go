//go:build caskzfs

package dmu_test

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// childEnv has the name of the test that a child process runs.
const childEnv = "DMU_TEST_CHILD"

// runInChild runs the test in a process of its own, in parallel with other such tests, and
// returns true. In that process it returns false:
//
//	if runInChild(t) {
//		return
//	}
//
// It is for tests that change ZFS's global state, measure their process, or take long.
func runInChild(t *testing.T) bool {
	t.Helper()
	if os.Getenv(childEnv) != "" {
		return false
	}
	t.Parallel()
	return runSerialInChild(t)
}

// runSerialInChild is runInChild for a measurement, which no other test may disturb.
func runSerialInChild(t *testing.T) bool {
	t.Helper()
	if os.Getenv(childEnv) != "" {
		return false
	}
	cmd := exec.Command(os.Args[0], childArgs(t)...)
	// The child may exit without removing its files, so they are in this test's directory.
	cmd.Env = append(os.Environ(), childEnv+"="+t.Name(), "TMPDIR="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the kernel sends Pdeathsig when this thread ends
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	reportChild(t, string(out), cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
	return true
}

// childArgs returns the arguments that run t, with this package's own flags.
func childArgs(t *testing.T) []string {
	levels := strings.Split(t.Name(), "/")
	for i, name := range levels {
		levels[i] = "^" + regexp.QuoteMeta(name) + "$"
	}
	run := getFlag("test.run")
	if asked := strings.Split(run, "/"); len(asked) > len(levels) && !strings.Contains(run, "|") {
		levels = append(levels, asked[len(levels):]...) // only some subtests
	}
	args := []string{"-test.v", "-test.run=" + strings.Join(levels, "/"), "-test.short=" + getFlag("test.short")}
	if deadline, ok := t.Deadline(); ok { // a child that hangs prints its stacks before the parent ends
		args = append(args, "-test.timeout="+(time.Until(deadline)*19/20).String())
	}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}

// reportChild copies the log of a child that has succeeded, and passes its skips on.
func reportChild(t *testing.T, out string, cpu time.Duration) {
	t.Helper()
	if !strings.Contains(out, "=== RUN   "+t.Name()+"\n") {
		t.Fatalf("the child process did not run the test:\n%s", out)
	}
	if strings.Contains(out, "--- SKIP") {
		t.Skipf("the child process skipped a test:\n%s", out)
	}
	for line := range strings.Lines(out) {
		if strings.Contains(line, "_test.go") || strings.Contains(line, "_SEED=") {
			t.Log(strings.TrimSpace(line))
		}
	}
	t.Logf("%.1f s of CPU time", cpu.Seconds())
}

// exitChild ends a child process with the test's result. It is for a test that leaves a suspended
// pool, which cannot be closed.
func exitChild(t *testing.T) {
	if t.Failed() {
		os.Exit(1)
	}
	os.Exit(0)
}
