//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func runHack(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("../../hack/"+script, args...).Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}

// TestShareOverSMB: a share without pods is served to an outside client, and its locks are those of NFS.
func TestShareOverSMB(t *testing.T) {
	long(t)
	t.Parallel()
	lab(t, "load", runHack(t, "images.sh", "smb"))
	tools, ns, node := runHack(t, "share-root.sh", "judges"), namespace(t), nodes(t)[0]
	applyForTest(t, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: cask-system}, stringData: {anna: correct-horse}}", ns))
	class(t, ns, map[string]string{"replicas": "1", "smbSecret": ns})
	apply(t, sharedFiles.in(ns))
	export := query{kind: "Service", ns: "cask-system", name: awaitBound(t, ns) + "-export"}
	awaitField(t, time.Minute, export, "{.spec.ports[*].port}", "445")
	smb := func(password, command string) (string, error) {
		const inRoot = `mount --bind /dev "$0/dev" && mount -t tmpfs tmpfs "$0/run" && mount -t tmpfs tmpfs "$0/tmp" && exec chroot "$0" "$@"`
		out, err := exec.Command("../../hack/lab/lab", "exec", number(node), "unshare", "--mount", "sh", "-c", inRoot, tools, "smbclient", "--configfile=/dev/null",
			"//"+getField(t, export, "{.spec.clusterIP}")+"/data", "--user=anna%"+password, "--command="+command).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		return string(out), err
	}
	eventually(t, 3*time.Minute, func() error { _, err := smb("correct-horse", "put /etc/protocols from-smb"); return err })
	if out, _ := smb("wrong", "ls"); !strings.Contains(out, "NT_STATUS_LOGON_FAILURE") {
		t.Errorf("a wrong password gives %q", out)
	}
	using(t, ns, "app", node, sharedFiles)
	wait := startScript(t, ns, "app", "exec 9<>/data/from-smb; flock 9; grep -m 1 tcp /data/from-smb; until [ -e /dev/shm/stop ]; do sleep 0.1; done")
	if out, _ := smb("correct-horse", "get from-smb /dev/null"); !strings.Contains(out, "NT_STATUS_FILE_LOCK_CONFLICT") {
		t.Errorf("a read of what a pod has locked gives %q", out)
	}
	sh(t, ns, "app", "touch /dev/shm/stop")
	must(t, wait())
	eventually(t, 30*time.Second, func() error { _, err := smb("correct-horse", "get from-smb /dev/null"); return err })
}
