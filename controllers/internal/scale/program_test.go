package scale

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// programDir has the operator and the CSI driver, once buildPrograms has returned.
var programDir string

var buildPrograms = sync.OnceValue(func() error {
	const cmd = "github.com/cask-storage/cask/cmd/"
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", programDir, cmd+"operator", cmd+"csi").CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return nil
})

func TestMain(m *testing.M) {
	var err error
	if programDir, err = os.MkdirTemp("", "cask-scale"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(programDir)
	m.Run()
}

// program is a process that runs until the test ends, or until stop is called.
type program struct {
	c    *cluster
	pid  int
	stop func()
}

// start runs a program. Its log is an artifact of the test.
func (c *cluster) start(binary string, args, env []string) *program {
	c.Helper()
	log, err := os.CreateTemp(c.ArtifactDir(), filepath.Base(binary)+"-*.log")
	c.must(err)
	ctx, cancel := context.WithCancel(c.Context())
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = append([]string{"HOME=" + c.TempDir()}, env...), log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.must(cmd.Start())
	var running sync.WaitGroup
	running.Go(func() {
		defer log.Close()
		if err := cmd.Wait(); ctx.Err() == nil {
			text, _ := os.ReadFile(log.Name())
			c.Errorf("%s has ended: %v\n%s", binary, err, text[max(0, len(text)-2000):])
		}
	})
	stop := func() {
		cancel()
		running.Wait()
	}
	c.Cleanup(stop)
	return &program{c, cmd.Process.Pid, stop}
}

func (p *program) procFile(name string) string { return fmt.Sprintf("/proc/%d/%s", p.pid, name) }

// readNumber returns the nth field after a label in a file of the process: see proc(5).
func (p *program) readNumber(file, label string, n int) int64 {
	text, err := os.ReadFile(p.procFile(file))
	p.c.must(err)
	_, after, _ := strings.Cut(string(text), label)
	number, err := strconv.ParseInt(strings.Fields(after)[n], 10, 64)
	p.c.must(err)
	return number
}

// cpuTime is what the process has used since its start.
func (p *program) cpuTime() time.Duration {
	const user, system, tick = 11, 12, 10 * time.Millisecond
	return time.Duration(p.readNumber("stat", ")", user)+p.readNumber("stat", ")", system)) * tick
}

// takePeakMemory returns the largest resident set since the last call, in bytes. That includes the
// pages of the program's file.
func (p *program) takePeakMemory() int64 {
	peak := p.readNumber("status", "VmHWM:", 0) << 10
	p.c.must(os.WriteFile(p.procFile("clear_refs"), []byte("5"), 0))
	return peak
}

func (c *cluster) writeKubeconfig(cfg *rest.Config) string {
	path := filepath.Join(c.TempDir(), "kubeconfig")
	c.must(clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"test": {Server: cfg.Host, CertificateAuthorityData: cfg.CAData}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"test": {ClientCertificateData: cfg.CertData, ClientKeyData: cfg.KeyData}},
		Contexts:       map[string]*clientcmdapi.Context{"test": {Cluster: "test", AuthInfo: "test"}},
		CurrentContext: "test",
	}, path))
	return path
}
