package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	// LabelTransfer on the temporary objects has the name of their Job.
	LabelTransfer = "cask.storage/transfer"

	containerName = "mover"
	devicePath    = "/dev/cask"
	pollInterval  = 300 * time.Millisecond
	cleanUpTime   = 30 * time.Second
)

// Exec runs a command in the container of a pod, and returns when it has ended.
type Exec func(ctx context.Context, pod *corev1.Pod, command []string, in io.Reader, out io.Writer) error

// Cluster is where transfers run. Its client must know Jobs.
type Cluster struct {
	client.Client
	Exec     Exec
	System   string        // the namespace in which to look for Cask first
	Image    string        // of the mover; empty: that of the installation
	Class    string        // empty: the default StorageClass, or Cask's only one
	Patience time.Duration // for each step but the stream
	Progress io.Writer
}

// job is the temporary objects of one transfer.
type job struct {
	*Cluster
	object *batchv1.Job
	pod    *corev1.Pod
}

// findClass returns a StorageClass of Cask.
func (c *Cluster) findClass(ctx context.Context, name string) (*storagev1.StorageClass, error) {
	var all storagev1.StorageClassList
	if err := c.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list StorageClasses: %w", err)
	}
	var names []string
	var last *storagev1.StorageClass
	name = strings.ToLower(strings.TrimSpace(name))
	for _, class := range all.Items {
		if class.Provisioner != v1alpha1.DriverName {
			continue
		}
		if class.Name == name || name == "" && class.Annotations["storageclass.kubernetes.io/is-default-class"] == "true" {
			return &class, nil
		}
		names, last = append(names, class.Name), &class
	}
	switch {
	case len(names) == 0:
		return nil, fmt.Errorf("no StorageClass has the provisioner %s; create one", v1alpha1.DriverName)
	case name != "":
		return nil, fmt.Errorf("there is no StorageClass %q of Cask; give --storage-class one of %s", name, strings.Join(names, ", "))
	case len(names) > 1:
		return nil, fmt.Errorf("no StorageClass of Cask is the default; give --storage-class one of %s", strings.Join(names, ", "))
	}
	return last, nil
}

// findOperator returns a pod of the operator, which has the settings for images.
func (c *Cluster) findOperator(ctx context.Context) (*corev1.Pod, error) {
	labels := client.MatchingLabels{"app.kubernetes.io/name": "cask", "app.kubernetes.io/component": "cask-operator"}
	for _, namespace := range []string{c.System, metav1.NamespaceAll} {
		var pods corev1.PodList
		if err := c.List(ctx, &pods, labels, client.InNamespace(namespace)); err != nil {
			return nil, fmt.Errorf("find the operator: %w", err)
		}
		if len(pods.Items) > 0 {
			return &pods.Items[0], nil
		}
	}
	return nil, errors.New("no pod of cask-operator exists; install Cask first")
}

// moverImage follows the operator's flags.
func moverImage(operator corev1.Container) string {
	flags := map[string]string{}
	for _, arg := range operator.Args {
		name, value, _ := strings.Cut(arg, "=")
		flags[name] = value
	}
	return cmp.Or(flags["--mover-image"], flags["--image-prefix"]+"mover:"+flags["--image-tag"])
}

// checkNoFreeVolume: Kubernetes binds a claim to a free PersistentVolume of its class, whatever its
// dataSource is. A transfer would read or overwrite that volume, and then delete it.
func (c *Cluster) checkNoFreeVolume(ctx context.Context, class string) error {
	var all corev1.PersistentVolumeList
	if err := c.List(ctx, &all); err != nil {
		return fmt.Errorf("list PersistentVolumes: %w", err)
	}
	for _, p := range all.Items {
		ofClass := cmp.Or(p.Annotations[corev1.BetaStorageClassAnnotation], p.Spec.StorageClassName) == class
		if ofClass && p.Spec.ClaimRef == nil && ptr.Deref(p.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock {
			return fmt.Errorf("the temporary claim could be bound to the free PersistentVolume %s; give that a claim, or choose another class with --storage-class", p.Name)
		}
	}
	return nil
}

// startJob creates the Job. Its pod waits for a claim of the same name, which will have this class.
func (c *Cluster) startJob(ctx context.Context, kind, class string) (*job, error) {
	if err := c.checkNoFreeVolume(ctx, class); err != nil {
		return nil, err
	}
	operator, err := c.findOperator(ctx)
	if err != nil {
		return nil, err
	}
	name := "cask-" + kind + "-" + strings.ToLower(rand.Text()[:10])
	labels := map[string]string{LabelTransfer: name}
	j := &job{Cluster: c, object: &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Namespace: operator.Namespace, Name: name, Labels: labels},
		Spec: batchv1.JobSpec{BackoffLimit: new(int32(0)), TTLSecondsAfterFinished: new(int32(60)),
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: c.buildPod(name, &operator.Spec)}},
	}}
	if err := c.Create(ctx, j.object); err != nil {
		return nil, fmt.Errorf("create Job %s: %w", name, err)
	}
	return j, nil
}

// buildPod runs as root without capabilities, because root owns the device.
func (c *Cluster) buildPod(claim string, operator *corev1.PodSpec) corev1.PodSpec {
	return corev1.PodSpec{
		RestartPolicy:                corev1.RestartPolicyNever,
		ServiceAccountName:           "cask-attach", // it has no role, and on OpenShift it may run as root
		AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
		TerminationGracePeriodSeconds: new(int64(5)),
		NodeSelector:                  map[string]string{corev1.LabelOSStable: "linux"},
		ImagePullSecrets:              operator.ImagePullSecrets,
		Volumes: []corev1.Volume{{Name: "disk", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}}},
		Containers: []corev1.Container{{
			Name: containerName, Image: cmp.Or(c.Image, moverImage(operator.Containers[0])), ImagePullPolicy: operator.Containers[0].ImagePullPolicy,
			Args:          []string{"disk", "idle"},
			VolumeDevices: []corev1.VolumeDevice{{Name: "disk", DevicePath: devicePath}},
			Resources: corev1.ResourceRequirements{
				Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m"), corev1.ResourceMemory: resource.MustParse("64Mi")},
				Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("256Mi")},
			},
			SecurityContext: &corev1.SecurityContext{RunAsUser: new(int64(0)), AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
				Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}},
			TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		}},
	}
}

// ownedMeta is that of an object which Kubernetes deletes with the Job.
func (j *job) ownedMeta() metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: j.object.Namespace, Name: j.object.Name, Labels: map[string]string{LabelTransfer: j.object.Name},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "Job", Name: j.object.Name, UID: j.object.UID}}}
}

func (j *job) buildClaim(class string, size int64, access corev1.PersistentVolumeAccessMode) *corev1.PersistentVolumeClaim {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: j.ownedMeta(), Spec: corev1.PersistentVolumeClaimSpec{
		StorageClassName: &class, VolumeMode: new(corev1.PersistentVolumeBlock), AccessModes: []corev1.PersistentVolumeAccessMode{access},
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(size, resource.BinarySI)}},
	}}
	claim.Annotations = map[string]string{v1alpha1.AnnotationSkipBin: "true"}
	return claim
}

// startPod creates the claim, and waits until the pod runs. It returns the claim's PersistentVolume.
func (j *job) startPod(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolume, error) {
	if err := j.Create(ctx, claim); err != nil {
		return nil, fmt.Errorf("create claim %s: %w", claim.Name, err)
	}
	fmt.Fprintf(j.Progress, "Waiting for Job %s/%s and its volume.\n", j.object.Namespace, j.object.Name)
	bound := new(corev1.PersistentVolume)
	err := j.await(ctx, "the temporary claim is not bound", func(ctx context.Context) (bool, error) {
		err := j.Get(ctx, client.ObjectKeyFromObject(claim), claim)
		bound.Name = claim.Spec.VolumeName
		return bound.Name != "", err
	})
	if err == nil {
		err = j.setReclaimPolicy(ctx, bound, claim)
	}
	if err == nil {
		err = j.await(ctx, "the pod does not run", j.findRunningPod)
	}
	return bound, err
}

// setReclaimPolicy lets the claim's own volume be deleted with it, also in a class with Retain. A
// volume that has become free since checkNoFreeVolume must outlast the claim.
func (j *job) setReclaimPolicy(ctx context.Context, bound *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) error {
	set := func(policy corev1.PersistentVolumeReclaimPolicy) error {
		return j.Patch(ctx, bound, mergePatch(map[string]any{"spec": map[string]any{"persistentVolumeReclaimPolicy": policy}}))
	}
	if bound.Name == "pvc-"+string(claim.UID) {
		return set(corev1.PersistentVolumeReclaimDelete)
	}
	return cmp.Or(set(corev1.PersistentVolumeReclaimRetain),
		fmt.Errorf("the temporary claim was bound to the existing PersistentVolume %s, which keeps its data and now has the reclaim policy Retain; try again", bound.Name))
}

func (j *job) findRunningPod(ctx context.Context) (bool, error) {
	var pods corev1.PodList
	if err := j.List(ctx, &pods, client.InNamespace(j.object.Namespace), client.MatchingLabels(j.object.Labels)); err != nil || len(pods.Items) == 0 {
		return false, err
	}
	j.pod = &pods.Items[0]
	status := j.pod.Status
	for _, c := range status.ContainerStatuses {
		if w := c.State.Waiting; w != nil && (w.Reason == "ImagePullBackOff" || w.Reason == "ErrImageNeverPull" || w.Reason == "InvalidImageName") {
			return false, fmt.Errorf("%s: %s; if Cask is older than this plugin, upgrade it, or name the image of cask-mover with --image", w.Reason, w.Message)
		}
		if ended := c.State.Terminated; ended != nil {
			return false, fmt.Errorf("it has ended: %s %s", ended.Reason, ended.Message)
		}
	}
	if status.Phase == corev1.PodFailed {
		return false, fmt.Errorf("it has failed: %s %s", status.Reason, status.Message)
	}
	return status.Phase == corev1.PodRunning, nil
}

// await polls for at most Patience. problem says what is wrong if done does not succeed.
func (j *job) await(ctx context.Context, problem string, done wait.ConditionWithContextFunc) error {
	short, cancel := context.WithTimeout(ctx, j.Patience)
	defer cancel()
	err := wait.PollUntilContextCancel(short, pollInterval, true, func(context.Context) (bool, error) { return done(ctx) })
	if err != nil && short.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%s after %v (--timeout)%s", problem, j.Patience, j.quoteWarnings(ctx))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", problem, err)
	}
	return nil
}

// quoteWarnings returns the warnings about the Job and its objects, which are about to be deleted.
func (j *job) quoteWarnings(ctx context.Context) (text string) {
	var events corev1.EventList
	_ = j.List(ctx, &events, client.InNamespace(j.object.Namespace), client.MatchingFields{"type": corev1.EventTypeWarning}) // they only add to an error
	for _, e := range events.Items {
		if strings.HasPrefix(e.InvolvedObject.Name, j.object.Name) {
			text += fmt.Sprintf("\n  %s: %s: %s", e.InvolvedObject.Kind, e.Reason, e.Message)
		}
	}
	return text
}

func moverCommand(verb string, size int64) []string {
	return []string{"/cask-mover", "disk", verb, devicePath, strconv.FormatInt(size, 10)}
}

// remove deletes temporary objects, also after ctx has ended.
func (j *job) remove(ctx context.Context, objects ...client.Object) (failures error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTime)
	defer cancel()
	for _, o := range objects {
		if err := j.Delete(ctx, o, client.PropagationPolicy(metav1.DeletePropagationBackground)); client.IgnoreNotFound(err) != nil {
			failures = errors.Join(failures, fmt.Errorf("an object with the label %s=%s is left; delete it: %w", LabelTransfer, j.object.Name, err))
		}
	}
	return failures
}
