package scale

import (
	"encoding/json"
	"flag"
	"os/exec"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/sys/repotest"
)

var kwok = flag.String("kwok", "", "path of kwok, which then plays the kubelets; hack/tool.sh kwok prints it")

// labelKubelet marks the nodes that kwok plays.
const labelKubelet = "kubelet"

// startKubelets runs kwok with its own stages for pods that start and end at once.
func (c *cluster) startKubelets() {
	if *kwok == "" {
		return
	}
	answer, err := exec.Command("go", "-C", filepath.Join(repotest.FindRoot(), "hack/tools/kwok"), "mod", "download", "-json", "sigs.k8s.io/kwok").Output()
	c.must(err)
	var module struct{ Dir string }
	c.must(json.Unmarshal(answer, &module))
	args := []string{"--kubeconfig=" + c.writeKubeconfig(c.admin), "--manage-nodes-with-label-selector=" + labelKubelet, "--cidr=10.128.0.0/12", "--node-lease-duration-seconds=0"}
	for _, stage := range []string{"node/fast/node-initialize", "pod/fast/pod-ready", "pod/fast/pod-delete"} {
		args = append(args, "--config="+filepath.Join(module.Dir, "kustomize/stage", stage+".yaml"))
	}
	c.start(*kwok, args, nil)
}

// stepKubelets does the work of kwok, if there is none: it reports each scheduled pod as ready, and
// ends those that are deleted.
func (c *cluster) stepKubelets() {
	if *kwok != "" {
		return
	}
	for _, pod := range list(c, &corev1.PodList{}).Items {
		switch {
		case pod.Spec.NodeName == "" || pod.Spec.NodeName == c.dead:
		case pod.DeletionTimestamp != nil:
			_ = c.api.Delete(c.Context(), pod.DeepCopy(), client.GracePeriodSeconds(0))
		case pod.Status.Phase != corev1.PodRunning:
			next := pod.DeepCopy()
			next.Status.Phase = corev1.PodRunning
			next.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}
			_ = c.api.Status().Update(c.Context(), next)
		}
	}
}

func nodeNamed(name string) *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

// reportNode writes the condition Ready of a node.
func (c *cluster) reportNode(name string, ready corev1.ConditionStatus) {
	var n corev1.Node
	c.must(c.api.Get(c.Context(), client.ObjectKey{Name: name}, &n))
	before := n.DeepCopy()
	condition := &n.Status.Conditions[0]
	if condition.LastHeartbeatTime = metav1.NewTime(time.Now().Add(time.Duration(c.written>>30) * time.Second)); condition.Status != ready {
		condition.Status, condition.LastTransitionTime = ready, metav1.Now()
	}
	c.must(c.api.Status().Patch(c.Context(), &n, client.MergeFrom(before)))
}

// killNode does what Kubernetes does when a kubelet falls silent.
func (c *cluster) killNode(name string) {
	c.dead = name
	c.patch(nodeNamed(name), `{"metadata":{"labels":{"`+labelKubelet+`":null}}}`)
	c.reportNode(name, corev1.ConditionUnknown)
	c.patch(nodeNamed(name), `{"spec":{"taints":[{"key":"node.kubernetes.io/unreachable","effect":"NoSchedule"}]}}`)
}

// reviveNode undoes killNode.
func (c *cluster) reviveNode() {
	c.reportNode(c.dead, corev1.ConditionTrue)
	c.patch(nodeNamed(c.dead), `{"metadata":{"labels":{"`+labelKubelet+`":"runs"}},"spec":{"taints":null}}`)
	c.dead = ""
}
