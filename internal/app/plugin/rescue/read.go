package rescue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/rules/recovery"
)

const (
	// readerName is the component label of the pods that read extents, and the start of their names.
	readerName     = "cask-recover"
	labelComponent = "app.kubernetes.io/component"
	replicaUser    = 65532

	extentsPerPod = 32 // so that the kubelet does not rotate a pod's log
	nodesAtOnce   = 32
	podStartTime  = 2 * time.Minute  // with the image pull
	podTime       = 10 * time.Minute // cask-replica gives up on one extent after a minute
	finishTime    = 15 * time.Second // of a request that goes on after Ctrl-C
	pollInterval  = 500 * time.Millisecond
)

// place is a node's part of a pool.
type place struct{ node, pool string }

// readExtents fills in the reports. A node that cannot be read is no error: its reports say why.
func (j *Job) readExtents(ctx context.Context, all []recovery.Extent) ([]recovery.Extent, error) {
	byPlace := map[place][]*recovery.Extent{}
	for i, x := range all {
		if at := (place{x.Node, x.Pool}); !x.Damaged && !slices.Contains(j.Without, x.Name()) && !slices.Contains(j.Without, x.Name()+"@"+x.Node) {
			byPlace[at] = append(byPlace[at], &all[i])
		}
	}
	if len(byPlace) == 0 {
		return all, nil
	}
	j.say("Reading %s, with pods in the namespace %s.", count(len(all), "extent"), j.System)
	j.removeEndedPods(ctx)
	var group errgroup.Group
	group.SetLimit(nodesAtOnce)
	for at, extents := range byPlace {
		group.Go(func() error { // ends with its last pod; Wait waits
			j.readPlace(ctx, at, extents)
			return nil
		})
	}
	return all, cmp.Or(group.Wait(), ctx.Err())
}

// readPlace gives up on a node after the first pod that fails.
func (j *Job) readPlace(ctx context.Context, at place, extents []*recovery.Extent) {
	var ioc appsv1.DaemonSet
	err := j.Client.Get(ctx, client.ObjectKey{Namespace: j.System, Name: "ioc-" + at.pool}, &ioc)
	for batch := range slices.Chunk(extents, extentsPerPod) {
		var log []byte
		if err == nil {
			log, err = j.runPod(ctx, &ioc, at.node, batch)
		}
		reports := inspection.Parse(log)
		for _, x := range batch {
			if x.Report = reports[x.Name()]; x.Report.Extent == "" {
				x.Report.Error = cmp.Or(err, fmt.Errorf("the pod gave no report; its output begins with %.200q", log)).Error()
			}
		}
	}
}

func (j *Job) runPod(ctx context.Context, ioc *appsv1.DaemonSet, node string, extents []*recovery.Extent) ([]byte, error) {
	pod, err := buildPod(ioc, node, extents)
	if err != nil {
		return nil, err
	}
	mountKeys(&pod.Spec, append([]string{v1alpha1.DefaultKeySecret}, j.KeySecrets...))
	if err := j.Client.Create(ctx, pod); err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTime)
		defer cancel()
		_ = j.Client.Delete(ctx, pod, client.GracePeriodSeconds(0)) // else the next run does
	}()
	if err := j.awaitPod(ctx, pod); err != nil {
		return nil, fmt.Errorf("the pod on node %s: %w", node, err)
	}
	return j.Logs(ctx, pod)
}

func (j *Job) awaitPod(ctx context.Context, pod *corev1.Pod) error {
	start := time.Now()
	return wait.PollUntilContextTimeout(ctx, pollInterval, podTime, false, func(ctx context.Context) (bool, error) {
		if err := j.Client.Get(ctx, client.ObjectKeyFromObject(pod), pod); apierrors.IsNotFound(err) {
			return false, errors.New("it was deleted")
		}
		switch st := &pod.Status; {
		case st.Phase == corev1.PodFailed && st.Reason != "": // rejected or stopped by the kubelet
			return false, fmt.Errorf("%s: %s", st.Reason, st.Message)
		case st.Phase == corev1.PodPending && time.Since(start) > podStartTime:
			return false, fmt.Errorf("it has not started within %s%s", podStartTime, describeWaiting(st))
		}
		return hasEnded(pod), nil
	})
}

func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func describeWaiting(st *corev1.PodStatus) string {
	for _, c := range st.ContainerStatuses {
		if w := c.State.Waiting; w != nil {
			return ": " + strings.TrimSpace(w.Reason+" "+w.Message)
		}
	}
	return ""
}

// removeEndedPods deletes what a run that was killed has left. Young pods may be those of another run.
func (j *Job) removeEndedPods(ctx context.Context) {
	var pods corev1.PodList
	_ = j.Client.List(ctx, &pods, client.InNamespace(j.System), client.MatchingLabels{labelComponent: readerName}) // they do no harm
	for i := range pods.Items {
		if pod := &pods.Items[i]; time.Since(pod.CreationTimestamp.Time) > podTime {
			_ = j.Client.Delete(ctx, pod)
		}
	}
}

// buildPod returns a pod that has no more rights than a replica, but sees the whole pool. The IO
// container passes it each extent as an open file, whatever the engine.
func buildPod(ioc *appsv1.DaemonSet, node string, extents []*recovery.Extent) (*corev1.Pod, error) {
	from, image := &ioc.Spec.Template.Spec, ioc.Annotations[v1alpha1.AnnotationReplicaImage]
	dir := slices.IndexFunc(from.Volumes, func(v corev1.Volume) bool { return v.Name == "pool" && v.HostPath != nil })
	if image == "" || dir < 0 || from.SecurityContext == nil {
		return nil, fmt.Errorf("DaemonSet %s does not name the image of replicas; upgrade Cask to the release of this plugin", ioc.Name)
	}
	var names []string
	for _, x := range extents {
		names = append(names, x.Name())
	}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: ioc.Namespace, GenerateName: readerName + "-",
			Labels: map[string]string{"app.kubernetes.io/name": "cask", labelComponent: readerName}},
		Spec: corev1.PodSpec{
			NodeName: node, RestartPolicy: corev1.RestartPolicyNever, ActiveDeadlineSeconds: new(int64(podTime.Seconds())),
			ServiceAccountName: "cask-replica", AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false), DNSPolicy: corev1.DNSDefault,
			ImagePullSecrets: from.ImagePullSecrets, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: new(true), RunAsUser: new(int64(replicaUser)), RunAsGroup: new(int64(replicaUser)),
				SeccompProfile: from.SecurityContext.SeccompProfile, SELinuxOptions: from.SecurityContext.SELinuxOptions},
			Containers: []corev1.Container{{
				Name: "inspect", Image: image, ImagePullPolicy: from.Containers[0].ImagePullPolicy,
				Args: []string{"--ioc=/pool/ioc.sock", "--inspect=" + strings.Join(names, ",")},
				SecurityContext: &corev1.SecurityContext{AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
					Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}},
				VolumeMounts: []corev1.VolumeMount{{Name: "pool", MountPath: "/pool", ReadOnly: true}, {Name: "tmp", MountPath: "/tmp"}},
			}},
			Volumes: []corev1.Volume{
				{Name: "pool", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: from.Volumes[dir].HostPath.Path, Type: new(corev1.HostPathDirectory)}}},
				{Name: "tmp", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
			},
		},
	}, nil
}

// mountKeys gives the pod those of the Secrets that exist.
func mountKeys(pod *corev1.PodSpec, secrets []string) {
	c := &pod.Containers[0]
	var paths []string
	for i, secret := range secrets {
		name := fmt.Sprint("keys-", i)
		paths = append(paths, "/"+name)
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/" + name, ReadOnly: true})
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: secret, Optional: new(true)}}})
	}
	c.Env = append(c.Env, corev1.EnvVar{Name: inspection.KeysVariable, Value: strings.Join(paths, ":")})
}
