package checks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/internal/rules/preflight"
)

// probeName is the component label of probe pods and of their namespace, and the start of their names.
const probeName = "cask-preflight"

// buildPod returns a probe pod that has no name and no node yet. Without an image it returns nil.
func buildPod(o Options, s *preflight.State, attach corev1.PodSpec) *corev1.Pod {
	container := corev1.Container{
		Name: "probe", Image: o.Image, ImagePullPolicy: corev1.PullIfNotPresent,
		Args: []string{"probe", "--pod-uid=$(POD_UID)", "--kubelet-dir=" + escapeArgument(s.Settings.KubeletDir), "--termination-log=" + corev1.TerminationMessagePathDefault},
		Env:  []corev1.EnvVar{{Name: "POD_UID", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.uid"}}}},
		// The facts come back in the pod's status. Logs would need a connection from the API server to the kubelet.
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		SecurityContext:          &corev1.SecurityContext{Privileged: ptr.To(true), RunAsUser: ptr.To[int64](0), ReadOnlyRootFilesystem: ptr.To(true)},
		VolumeMounts:             []corev1.VolumeMount{{Name: "marker", MountPath: "/marker"}},
	}
	if o.Image == "" {
		if len(attach.Containers) == 0 {
			return nil
		}
		container.Image, container.ImagePullPolicy = attach.Containers[0].Image, attach.Containers[0].ImagePullPolicy
	}
	secrets := slices.Clone(attach.ImagePullSecrets)
	for _, name := range o.PullSecrets {
		secrets = append(secrets, corev1.LocalObjectReference{Name: name})
	}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Labels: map[string]string{labelComponent: probeName}},
		Spec: corev1.PodSpec{
			Containers: []corev1.Container{container}, ImagePullSecrets: secrets,
			ServiceAccountName:           attach.ServiceAccountName, // on OpenShift it may run privileged pods
			AutomountServiceAccountToken: ptr.To(false), EnableServiceLinks: ptr.To(false),
			HostPID:       true,
			HostNetwork:   true, // so it starts without a network plugin
			RestartPolicy: corev1.RestartPolicyNever,
			// The pod ends even if the plugin is killed.
			ActiveDeadlineSeconds: ptr.To(int64(o.NodeTimeout.Seconds()) + 1),
			Tolerations:           []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			// The kubelet mounts this volume below its own directory, which the probe then finds in the mount table.
			Volumes: []corev1.Volume{{Name: "marker", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}}}},
		},
	}
}

// escapeArgument keeps the kubelet from expanding variables in an argument.
func escapeArgument(text string) string { return strings.ReplaceAll(text, "$", "$$") }

// findWaiting returns why a container of a pod waits, or the zero value.
func findWaiting(p *corev1.Pod) corev1.ContainerStateWaiting {
	for _, c := range p.Status.ContainerStatuses {
		if c.State.Waiting != nil {
			return *c.State.Waiting
		}
	}
	return corev1.ContainerStateWaiting{}
}

// readOutcome returns the facts of a probe pod, or why it will give none. Both are nil while it may still succeed.
func readOutcome(p *corev1.Pod) (*preflight.Facts, *preflight.Failure) {
	fail := func(cause preflight.Cause, reason, message string) (*preflight.Facts, *preflight.Failure) {
		return nil, &preflight.Failure{Cause: cause, Detail: describeStatus(p, reason, message)}
	}
	if p.Status.Phase == corev1.PodFailed && p.Status.Reason != "" { // rejected or stopped by the kubelet
		return fail(preflight.DidNotStart, p.Status.Reason, p.Status.Message)
	}
	for _, c := range p.Status.ContainerStatuses {
		switch ended := c.State.Terminated; {
		case ended == nil || c.Name != "probe":
		case ended.ExitCode != 0:
			return fail(preflight.Crashed, fmt.Sprintf("%s, exit status %d", ended.Reason, ended.ExitCode), ended.Message)
		default:
			var facts preflight.Facts
			if err := json.Unmarshal([]byte(ended.Message), &facts); err != nil || facts.Time.IsZero() {
				return fail(preflight.Crashed, "its output has no facts", ended.Message)
			}
			return &facts, nil
		}
	}
	switch w := findWaiting(p); w.Reason {
	case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName":
		return fail(preflight.ImagePull, w.Reason, w.Message)
	case "CreateContainerConfigError", "CreateContainerError", "RunContainerError":
		return fail(preflight.DidNotStart, w.Reason, w.Message)
	}
	return nil, nil
}

// describeStatus returns one line without the object's name, so that nodes with the same cause can be grouped.
func describeStatus(o metav1.Object, reason, message string) string {
	message = strings.ReplaceAll(strings.Join(strings.Fields(message), " "), o.GetName(), probeName)
	return reason + ": " + cmp.Or(message, "no message")
}
