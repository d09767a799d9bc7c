//go:build e2e && vm

package e2e

import "testing"

// TestVMKeysInKernel: with attach.path=kernel, a volume with keys uses the kernel, which
// authenticates again after a failover. Pods cannot read the keys. A kernel that lacks
// authentication refuses, with the remedy.
func TestVMKeysInKernel(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	v.forceKernelPath(t, ns)
	if _, err := v.try("grep -E '^CONFIG_NVME_(HOST_)?AUTH=[ym]' /boot/config-$(uname -r)"); err != nil {
		createPodUsing(t, ns, "app", string(v), pvc{name: "log", class: ns + "-log"})
		awaitEvents(t, vmPatience, ns, "reason=FailedMount", string(v), "CONFIG_NVME_AUTH", "attach.path=auto")
		t.Log("this kernel has no authentication")
		return
	}
	startApp(t, ns, v, pvc{})
	wantDevices(t, ns, `^/dev/nvme\d+n1 /dev/nvme\d+n1$`)
	killTargets(t, ns)
	sh(t, ns, "app", "cd /sys/class/nvme; ls */dhchap_secret; ! grep -s DHHC */dhchap_*secret")
}

// forceKernelPath does what the chart does for attach.path=kernel, until the test ends.
func (v vm) forceKernelPath(t *testing.T, ns string) {
	t.Helper()
	const args = "/spec/template/spec/containers/0/args"
	v.patchAttachPod(t, `{"op": "add", "path": "`+args+`/1", "value": "--path=kernel"}`)
	t.Cleanup(func() {
		deleteAndWait(t, thePod(ns, "app"))
		v.patchAttachPod(t, `{"op": "remove", "path": "`+args+`/1"}`)
	})
}

// patchAttachPod changes the DaemonSet, and waits until the operator has replaced the node's pod.
func (v vm) patchAttachPod(t *testing.T, operation string) {
	t.Helper()
	kubectl(t, "-n", "cask-system", "patch", "daemonset", "cask-attach", "--type=json", "-p", "["+operation+"]")
	generation := kubectl(t, "-n", "cask-system", "get", "daemonset", "cask-attach", "-o", `jsonpath={.metadata.annotations.deprecated\.daemonset\.template\.generation}`)
	pods := query{kind: "Pod", ns: "cask-system", labels: "app.kubernetes.io/component=cask-attach", fields: "spec.nodeName=" + string(v)}
	awaitField(t, vmPatience, pods, `{range .items[*]}{.metadata.labels.pod-template-generation},{.status.phase};{end}`, generation+",Running;")
}
