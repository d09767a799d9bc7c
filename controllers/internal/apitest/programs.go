package apitest

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/cask-storage/cask/internal/sys/kubetest"
)

// StartProgram runs kube-controller-manager or kube-scheduler against the API server until
// the test ends. The program listens on no port. The test is skipped if it is missing.
func StartProgram(t *testing.T, cfg *rest.Config, program string, args ...string) {
	t.Helper()
	binary := kubetest.FindProgram(t, program)
	log, err := os.Create(filepath.Join(t.TempDir(), program+".log"))
	if err != nil {
		t.Fatal(err)
	}
	common := []string{"--kubeconfig=" + writeKubeconfig(t, cfg), "--leader-elect=false", "--secure-port=0", "--kube-api-qps=500", "--kube-api-burst=500"}
	cmd := exec.CommandContext(t.Context(), binary, append(common, args...)...)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", binary, err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has ended, which kills the program
		_ = log.Close()
		if cmd.ProcessState.Exited() {
			text, _ := os.ReadFile(log.Name())
			t.Errorf("%s ended before the test:\n%s", program, text[max(0, len(text)-2000):])
		}
	})
}

func writeKubeconfig(t *testing.T, cfg *rest.Config) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	err := clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"test": {Server: cfg.Host, CertificateAuthorityData: cfg.CAData}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"test": {ClientCertificateData: cfg.CertData, ClientKeyData: cfg.KeyData}},
		Contexts:       map[string]*clientcmdapi.Context{"test": {Cluster: "test", AuthInfo: "test"}},
		CurrentContext: "test",
	}, path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}
