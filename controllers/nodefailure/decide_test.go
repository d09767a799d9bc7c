package nodefailure

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// lost is a node "dead", not heard of for so long, and one volume "v" that a pod
// there uses, served from the node "live"; it has a replica on each, and on "third".
func lost(since time.Duration) *State {
	return &State{
		Node:        node("dead", corev1.ConditionUnknown),
		Nodes:       []corev1.Node{*node("dead", corev1.ConditionUnknown), *node("live", corev1.ConditionTrue), *node("third", corev1.ConditionTrue)},
		Heard:       map[string]bool{"live": true, "third": true},
		Volumes:     []v1alpha1.Volume{*volume("v")},
		PVs:         []corev1.PersistentVolume{persistent("v", "v")},
		Attachments: []storagev1.VolumeAttachment{attachment(v1alpha1.DriverName, "v", "dead")},
		Pods:        []corev1.Pod{*pod("app", "v")},
		Now:         now, Since: now.Add(-since), Grace: 10 * time.Second, Namespace: v1alpha1.Namespace,
	}
}

func node(name string, ready corev1.ConditionStatus) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, UID: "node"}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}}
	if ready != corev1.ConditionTrue {
		n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule}}
	}
	for _, v := range []string{"v", "w"} {
		n.Status.VolumesInUse = append(n.Status.VolumesInUse, corev1.UniqueVolumeName("kubernetes.io/csi/csi.cask.storage^"+v))
	}
	return n
}

func volume(name string) *v1alpha1.Volume {
	v := &v1alpha1.Volume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       v1alpha1.VolumeSpec{Replicas: 3, Consistency: "quorum", Attachment: &v1alpha1.VolumeAttachment{Node: "dead", ID: "a1"}},
		Status:     v1alpha1.VolumeStatus{Epoch: 3, Voters: []string{"r0", "r1", "r2"}, Target: v1alpha1.VolumeTarget{Pod: "ctrl", Node: "live", Attachment: "a1"}},
	}
	for i, n := range []string{"dead", "live", "third"} {
		v.Status.Replicas = append(v.Status.Replicas, v1alpha1.VolumeReplica{ID: v.Status.Voters[i], Node: n})
	}
	return v
}

func persistent(name, volume string) corev1.PersistentVolume {
	return corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeSpec{
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: volume}},
		ClaimRef:               &corev1.ObjectReference{Namespace: "shop", Name: "claim-" + volume},
	}}
}

// pod belongs to a StatefulSet and has the claims of these volumes.
func pod(name string, volumes ...string) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, OwnerReferences: []metav1.OwnerReference{{Kind: "StatefulSet", Name: "s", Controller: ptr.To(true)}}}}
	for _, v := range volumes {
		mount(p, v, corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "claim-" + v}})
	}
	return p
}

// mount has the pod write to one more volume.
func mount(p *corev1.Pod, name string, source corev1.VolumeSource) {
	p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	p.Spec.Containers = append(p.Spec.Containers, corev1.Container{VolumeMounts: []corev1.VolumeMount{{Name: name}}})
}

func attachment(driver, volume, node string) storagev1.VolumeAttachment {
	return storagev1.VolumeAttachment{ObjectMeta: metav1.ObjectMeta{UID: "record"}, Spec: storagev1.VolumeAttachmentSpec{
		Attacher: driver, NodeName: node, Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: ptr.To(volume)},
	}}
}

// withdrawn is the same after the attachment was taken away, and the target
// has confirmed it.
func withdrawn() *State {
	s := lost(time.Minute)
	v := &s.Volumes[0]
	text, _ := json.Marshal(Withdrawn{*v.Spec.Attachment, "record"})
	v.Annotations = map[string]string{v1alpha1.AnnotationFenced: string(text)}
	v.Spec.Attachment = nil
	v.Status.Target.Attachment = ""
	return s
}

func (s *State) volume() *v1alpha1.Volume { return &s.Volumes[0] }
func (s *State) pod() *corev1.Pod         { return &s.Pods[0] }

func (s *State) become(ready corev1.ConditionStatus) { s.Node.Status.Conditions[0].Status = ready }

func (s *State) tell(ago time.Duration) {
	s.pod().DeletionTimestamp = &metav1.Time{Time: now.Add(-ago)}
}

// target adds one of the volume on the node.
func (s *State) target() {
	s.Pods = append(s.Pods, corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: "ctrl",
		Labels: map[string]string{v1alpha1.LabelRole: v1alpha1.RoleTarget, v1alpha1.LabelVolume: "v"}}})
	s.volume().Status.Target.Node = "dead"
}

// second adds a volume "w", which is not fenced.
func (s *State) second() {
	s.Volumes = append(s.Volumes, *volume("w"))
	s.PVs = append(s.PVs, persistent("w", "w"))
	s.Attachments = append(s.Attachments, attachment(v1alpha1.DriverName, "w", "dead"))
}

func (s *State) removed() {
	s.Node, s.Removed = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "dead"}}, true
	s.Nodes = s.Nodes[1:]
}

func (s *State) taintedByOlder() {
	s.Node.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService}}
	s.Node.Annotations = map[string]string{v1alpha1.AnnotationTainted: "true"}
}

type decision struct {
	name string
	s    *State
	edit func(*State)
	want string // what is planned, in words
}

func check(t *testing.T, cases []decision) {
	t.Helper()
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			if tc.edit != nil {
				tc.edit(tc.s)
			}
			if got := words(Decide(tc.s)); got != tc.want {
				t.Errorf("plan is %q, want %q", got, tc.want)
			}
		})
	}
}

// TestWithdraw: an attachment is taken away only when another node takes over.
func TestWithdraw(t *testing.T) {
	nfs := corev1.VolumeSource{NFS: &corev1.NFSVolumeSource{Server: "files", Path: "/"}}
	check(t, []decision{
		{"node is ready", lost(time.Minute), func(s *State) { s.become(corev1.ConditionTrue) }, ""},
		{"briefly lost", lost(9 * time.Second), nil, "again in 1s"},
		{"long lost", lost(10 * time.Second), nil, "withdraw v, again in 1s"},
		{"never withdraws", lost(time.Hour), func(s *State) { s.Grace = 0 }, ""},
		{"no volume of ours", lost(time.Minute), func(s *State) { s.Volumes, s.Attachments = nil, nil }, ""},
		{"volume on another node", lost(time.Minute), func(s *State) { s.volume().Spec.Attachment.Node, s.Attachments = "live", nil }, ""},
		{"attached by our word only", lost(time.Minute), func(s *State) { s.Attachments = nil }, "withdraw v, again in 1s"},
		{"PersistentVolume of another name", lost(time.Minute), func(s *State) {
			s.PVs[0] = persistent("mine", "v")
			s.Attachments[0] = attachment(v1alpha1.DriverName, "mine", "dead")
		}, "withdraw v, again in 1s"},
		{"node was removed", lost(time.Minute), func(s *State) { s.removed() }, "withdraw v, again in 1s"},

		{"most nodes are not ready", lost(time.Minute), func(s *State) { s.Nodes[1] = *node("live", corev1.ConditionUnknown) }, "wait, again in 5s"},
		{"most kubelets are silent, which Kubernetes has not noticed yet", lost(time.Minute), func(s *State) { s.Heard = nil }, "wait, again in 5s"},
		{"most nodes are just back", lost(time.Minute), func(s *State) {
			s.Nodes[1].Status.Conditions[0].LastTransitionTime = metav1.NewTime(now.Add(-9 * time.Second))
		}, "wait, again in 5s"},
		{"half of the nodes are lost", lost(time.Minute), func(s *State) {
			s.Nodes = append(s.Nodes, *node("fourth", corev1.ConditionUnknown))
		}, "withdraw v, again in 1s"},
		{"its only replica is there", lost(time.Minute), func(s *State) { s.volume().Status.Voters = []string{"r0"} }, "wait, again in 5s"},
		{"too few replicas elsewhere", lost(time.Minute), func(s *State) {
			s.volume().Status.Replicas[1].Node = "dead"
		}, "wait, again in 5s"},

		{"the pod also has other storage", lost(time.Minute), func(s *State) { mount(s.pod(), "files", nfs) }, "wait, refuse, again in 5s"},
		{"other storage only to read", lost(time.Minute), func(s *State) {
			mount(s.pod(), "files", nfs)
			s.pod().Spec.Containers[1].VolumeMounts[0].ReadOnly = true
		}, "withdraw v, again in 1s"},
		{"storage of its own", lost(time.Minute), func(s *State) {
			mount(s.pod(), "scratch", corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
		}, "withdraw v, again in 1s"},
		{"a pod that is not started again", lost(time.Minute), func(s *State) { s.pod().OwnerReferences = nil }, "wait, again in 5s"},
		{"... and was told to end", lost(time.Minute), func(s *State) { s.pod().OwnerReferences = nil; s.tell(0) }, "withdraw v, again in 1s"},
		{"a pod for this node only", lost(time.Minute), func(s *State) { s.pod().Spec.NodeSelector = map[string]string{"disk": "here"} }, "wait, again in 5s"},
		{"other nodes are cordoned", lost(time.Minute), func(s *State) {
			s.Nodes[1].Spec.Unschedulable, s.Nodes[2].Spec.Unschedulable = true, true
		}, "wait, again in 5s"},
		{"what keeps one volume keeps the next", lost(time.Minute), func(s *State) {
			s.second()
			s.Volumes[1].Status.Voters = []string{"r0"}
			s.Pods = append(s.Pods, *pod("both", "v", "w"))
		}, "wait, again in 5s"},
		{"the others go", lost(time.Minute), func(s *State) {
			s.second()
			s.Volumes[1].Status.Voters = []string{"r0"}
			s.Pods = append(s.Pods, *pod("other", "w"))
		}, "withdraw v, wait, again in 1s"},
	})
}

// TestKubeletWorks: a node that says itself that it is not ready ends its pods, and
// writes back what they wrote.
func TestKubeletWorks(t *testing.T) {
	answers := func(s *State) { s.become(corev1.ConditionFalse) }
	check(t, []decision{
		{"pods go on", lost(time.Minute), answers, "wait, again in 5s"},
		{"a pod is ending", lost(time.Minute), func(s *State) { answers(s); s.tell(9 * time.Second) }, "wait, again in 5s"},
		{"a pod does not end", lost(time.Minute), func(s *State) { answers(s); s.tell(10 * time.Second) }, "withdraw v, again in 1s"},
		{"a volume without a pod", lost(time.Minute), func(s *State) { answers(s); s.Pods = nil }, "wait, again in 5s"},
		{"... that was withdrawn", withdrawn(), func(s *State) { answers(s); s.Pods = nil }, "detach v, again in 1s"},
		{"targets stay for a while", lost(9 * time.Second), func(s *State) { answers(s); s.target() }, "again in 1s"},
	})
}

// TestTargets: a target is replaced at once when another one can serve.
func TestTargets(t *testing.T) {
	check(t, []decision{
		{"lost", lost(0), (*State).target, "delete ctrl, again in 1s"},
		{"without the volume's user", lost(0), func(s *State) { s.target(); s.volume().Spec.Attachment, s.Attachments = nil, nil }, "delete ctrl, again in 1s"},
		{"two during an update", lost(0), func(s *State) { s.target(); s.target(); s.Pods[2].Name = "next" }, "delete ctrl, delete next, again in 1s"},
		{"nothing is ever withdrawn", lost(0), func(s *State) { s.target(); s.Grace = 0 }, "delete ctrl, again in 1s"},
		{"the next one could be placed there again", lost(0), func(s *State) { s.target(); s.Node.Spec.Taints = nil }, "again in 1s"},
		{"node was removed", lost(0), func(s *State) { s.target(); s.removed() }, "delete ctrl, again in 1s"},
		{"all nodes are lost", lost(0), func(s *State) { s.target(); s.Heard = nil }, "wait, again in 5s"},
		{"too few replicas elsewhere", lost(0), func(s *State) { s.target(); s.volume().Status.Voters = []string{"r0"} }, "wait, again in 5s"},
		{"another namespace's pod", lost(0), func(s *State) { s.target(); s.Pods[1].Namespace = "shop" }, "again in 10s"},
	})
}

// TestMove: pods go when all that they can write to is fenced, and then their volumes.
func TestMove(t *testing.T) {
	check(t, []decision{
		{"fenced", withdrawn(), nil, "delete app, detach v, again in 1s"},
		{"never served", withdrawn(), func(s *State) { s.volume().Status = v1alpha1.VolumeStatus{} }, "delete app, detach v, again in 1s"},
		{"target admits the old attachment", withdrawn(), func(s *State) { s.volume().Status.Target.Attachment = "a1" }, "wait, again in 1s"},
		{"target is on the node", withdrawn(), func(s *State) { s.volume().Status.Target.Node = "dead" }, "wait, again in 1s"},
		{"target says not where", withdrawn(), func(s *State) { s.volume().Status.Target.Node = "" }, "wait, again in 1s"},
		{"most nodes are lost by now", withdrawn(), func(s *State) { s.Heard = nil }, "wait, again in 5s"},
		{"a pod without volumes of ours", withdrawn(), func(s *State) { s.Pods = append(s.Pods, *pod("other")) }, "delete app, detach v, again in 1s"},
		{"a pod that has ended", withdrawn(), func(s *State) { s.pod().Status.Phase = corev1.PodSucceeded }, "detach v, again in 1s"},
		{"its second volume is not fenced", withdrawn(), func(s *State) { s.second(); s.Pods[0] = *pod("app", "v", "w") }, "withdraw w, again in 1s"},
		{"detached already", withdrawn(), func(s *State) { s.Attachments[0].DeletionTimestamp = &metav1.Time{Time: now} }, "delete app"},
		{"serves another node already", withdrawn(), func(s *State) {
			s.volume().Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "live", ID: "a2"}
			s.volume().Status.Target.Attachment = "a2"
		}, "delete app, detach v, forget v, again in 1s"},
		{"attached elsewhere, target is not that far", withdrawn(), func(s *State) {
			s.volume().Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "live", ID: "a2"}
			s.volume().Status.Target.Attachment = "a1"
		}, "wait, forget v, again in 1s"},
		{"moved on", withdrawn(), func(s *State) {
			s.volume().Spec.Attachment, s.Attachments = &v1alpha1.VolumeAttachment{Node: "live", ID: "a2"}, nil
		}, "forget v"},
		{"node was removed", withdrawn(), func(s *State) { s.removed() }, "delete app, recall, again in 1s"},
		{"... and Kubernetes was told", withdrawn(), func(s *State) { s.removed(); s.Recalled = now.Add(-time.Second) }, "delete app, again in 1s"},
		{"a Node was left over by that", withdrawn(), func(s *State) {
			s.removed()
			s.Node.UID, s.Attachments = "moment", nil
		}, "recall"},
	})
}

// TestReturn: a node that is back has its attachments as they were, or none.
func TestReturn(t *testing.T) {
	back := func(s *State) { s.become(corev1.ConditionTrue) }
	check(t, []decision{
		{"in time", withdrawn(), back, "restore v"},
		{"after its volume was detached", withdrawn(), func(s *State) { back(s); s.Attachments = nil }, "forget v"},
		{"while that goes on", withdrawn(), func(s *State) { back(s); s.Attachments[0].DeletionTimestamp = &metav1.Time{Time: now} }, "forget v"},
		{"attached again by Kubernetes", withdrawn(), func(s *State) { back(s); s.Attachments[0].UID = "newer" }, "forget v"},
		{"after the move", withdrawn(), func(s *State) {
			back(s)
			s.volume().Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "live", ID: "a2"}
		}, "forget v"},
		{"another node is back", withdrawn(), func(s *State) { back(s); s.Node.Name = "third" }, ""},
		{"tainted by an older release", withdrawn(), func(s *State) { back(s); s.taintedByOlder() }, "untaint, restore v"},
		{"a person's taint stays", withdrawn(), func(s *State) { back(s); s.taintedByOlder(); s.Node.Annotations = nil }, "restore v"},
		{"unreadable annotation", withdrawn(), func(s *State) { back(s); s.volume().Annotations[v1alpha1.AnnotationFenced] = "{" }, ""},
	})
}

// words says what a plan does.
func words(p Plan) string {
	var w []string
	list := func(verb string, volumes []*v1alpha1.Volume) {
		for _, v := range volumes {
			w = append(w, verb+" "+v.Name)
		}
	}
	flag := func(word string, on bool) {
		if on {
			w = append(w, word)
		}
	}
	for _, x := range p.Withdraw {
		w = append(w, "withdraw "+x.Volume.Name)
	}
	for _, c := range p.Hosts {
		verb := cmp.Or(c.Fence, "admit")
		if c.Remove {
			verb = "remove"
		}
		w = append(w, verb+" "+c.Volume.Name)
	}
	flag("reattach", len(p.Reattach) > 0)
	flag("wait", len(p.Waiting) > 0)
	flag("untaint", p.Untaint)
	for i := range p.Delete {
		w = append(w, "delete "+p.Delete[i].Name)
	}
	for _, name := range p.Detach {
		w = append(w, "detach "+strings.TrimPrefix(string(name), "kubernetes.io/csi/csi.cask.storage^"))
	}
	flag("recall", p.Recall)
	list("restore", p.Restore)
	list("forget", p.Forget)
	flag("refuse", slices.ContainsFunc(p.Events, func(e Event) bool { return e.Reason == "OutOfServiceRefused" }))
	flag("again in "+p.Again.String(), p.Again > 0)
	return strings.Join(w, ", ")
}

// TestEvents: people read on the node, the volume and the pod what was done, or what
// they have to do.
func TestEvents(t *testing.T) {
	s := withdrawn()
	s.second()
	s.Pods = append(s.Pods, *pod("mixed", "w"))
	mount(&s.Pods[1], "files", corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}})
	said := map[string]string{}
	for _, e := range Decide(s).Events {
		about := "node"
		if e.Volume != nil {
			about = e.Volume.Name
		} else if e.Pod != nil {
			about = e.Pod.Name
		}
		said[about+" "+e.Reason] = e.Message
	}
	for event, want := range map[string]string{
		"node OutOfService":         "dead is not ready, and everything that these pods can write to is fenced from it: shop/app",
		"v NodeOutOfService":        "volume v is fenced from it and may be attached to another node",
		"node OutOfServiceRefused":  "shop/mixed",
		"mixed OutOfServiceRefused": "files, which Cask cannot fence, so the pod stays. Make sure that the node is off, then run `kubectl taint node dead node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`",
		"node WaitingForFence":      "pod shop/mixed can also write to files",
	} {
		if !strings.Contains(said[event], want) {
			t.Errorf("event %q lacks %q: %q", event, want, said[event])
		}
	}
}

// TestWithdrawRestore: what is taken away is given back exactly.
func TestWithdrawRestore(t *testing.T) {
	plan := Decide(lost(time.Minute))
	w := plan.Withdraw[0]
	v, before := w.Volume, *w.Volume.Spec.Attachment
	if err := w.apply(v); err != nil || v.Spec.Attachment != nil {
		t.Fatalf("withdraw: %v, %+v", err, v.Spec.Attachment)
	}
	if kept, ok := Kept(v); !ok || kept.Record != "record" {
		t.Errorf("kept %+v", kept)
	}
	if err := restoreAttachment(v); err != nil || *v.Spec.Attachment != before || len(v.Annotations) != 0 {
		t.Errorf("restore: %v, %+v", err, v)
	}
}
