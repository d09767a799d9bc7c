package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/cask-storage/cask/internal/sys/waittest"
)

func writeFile(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, content, 0o755)); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func runShell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// TestArtifactKeepsModes: upload-artifact drops the modes of files, so the scripts of a release
// stay executable only inside an archive.
func TestArtifactKeepsModes(t *testing.T) {
	var workflow struct {
		Jobs map[string]struct {
			Steps []struct {
				Run  string
				With struct{ Path string }
			}
		}
	}
	if err := yaml.Unmarshal(readFile(t, "../../.github/workflows/release.yml"), &workflow); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GITHUB_REF_NAME", "v1.0.0")
	dir, artifact := t.TempDir(), ""
	writeFile(t, filepath.Join(dir, "build/release/v1.0.0/push-images.sh"), nil)
	for _, step := range workflow.Jobs["release"].Steps {
		if strings.HasPrefix(step.Run, "tar ") {
			runShell(t, dir, step.Run)
		}
		artifact += strings.ReplaceAll(step.With.Path, "${{ github.ref_name }}", "v1.0.0")
	}
	runShell(t, dir, "tar -xf "+artifact+" && test -x v1.0.0/push-images.sh")
}

// TestLoadedImagesArePinned: the kubelet deletes other unused images when the disk fills up, and
// without a registry they never come back.
func TestLoadedImagesArePinned(t *testing.T) {
	const image = "localhost/cask-target:v1.0.0"
	dir := t.TempDir()
	t.Setenv("CTR", startContainerd(t))
	writeFile(t, filepath.Join(dir, "load-images.sh"), readFile(t, "load-images.sh"))
	writeFile(t, filepath.Join(dir, "images/cask-target.tar"), buildEmptyImage(t, image))
	writeFile(t, filepath.Join(dir, "cask-images.txt"), []byte(image+"@sha256:0\n"))
	listed := runShell(t, dir, "./load-images.sh >&2 && $CTR -n k8s.io images list name=="+image)
	if !strings.Contains(listed, "io.cri-containerd.pinned=pinned") {
		t.Errorf("the image is not pinned:\n%s", listed)
	}
}

// startContainerd returns the ctr command for a containerd that only this test uses.
func startContainerd(t *testing.T) string {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	programs := strings.TrimSpace(runShell(t, ".", "../lab/runtime.sh 2>/dev/null"))
	dir := t.TempDir()
	config, socket := filepath.Join(dir, "config.toml"), filepath.Join(dir, "sock")
	writeFile(t, config, []byte("version = 2\n"+`disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]`))
	daemon := exec.CommandContext(t.Context(), programs+"/containerd", "--config", config, "--address", socket, "--root", dir+"/root", "--state", dir+"/state")
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = daemon.Wait() }) // the end of the test's context kills it
	waittest.NoError(t, func() error {
		_, err := os.Stat(socket)
		return err
	})
	t.Setenv("CONTAINERD_SNAPSHOTTER", "native")
	return programs + "/ctr --address " + socket
}

// buildEmptyImage returns an OCI archive that names its image as those of a release do.
func buildEmptyImage(t *testing.T, name string) []byte {
	t.Helper()
	files := map[string]string{"oci-layout": `{"imageLayoutVersion": "1.0.0"}`}
	addBlob := func(kind, content string) string {
		sum := sha256.Sum256([]byte(content))
		files[fmt.Sprintf("blobs/sha256/%x", sum)] = content
		return fmt.Sprintf(`"mediaType": "application/vnd.oci.image.%s.v1+json", "digest": "sha256:%x", "size": %d`, kind, sum, len(content))
	}
	config := addBlob("config", fmt.Sprintf(`{"os": "linux", "architecture": %q, "rootfs": {"type": "layers"}}`, runtime.GOARCH))
	manifest := addBlob("manifest", `{"schemaVersion": 2, "config": {`+config+`}, "layers": []}`)
	files["index.json"] = fmt.Sprintf(`{"schemaVersion": 2, "manifests": [{%s, "annotations": {"org.opencontainers.image.ref.name": %q}}]}`, manifest, name)

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for path, content := range files {
		if err := w.WriteHeader(&tar.Header{Name: path, Mode: 0o644, Size: int64(len(content))}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(content)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}
