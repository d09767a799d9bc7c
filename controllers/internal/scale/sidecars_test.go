package scale

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/identity"
)

// The sidecars' defaults, and the timeout that the chart gives them.
const (
	provisionerWorkers = 100
	attacherWorkers    = 10
	firstRetry         = time.Second
	lastRetry          = 5 * time.Minute
	callTimeout        = 30 * time.Second
)

var singleWriter = &csi.VolumeCapability{
	AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
	AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
}

// newWorkers returns a semaphore for the workers of a sidecar.
func (c *cluster) newWorkers(container string, n int) chan struct{} {
	for _, arg := range c.containers[container].Args {
		if value, ok := strings.CutPrefix(arg, "--worker-threads="); ok {
			var err error
			n, err = strconv.Atoi(value)
			c.must(err)
		}
	}
	return make(chan struct{}, n)
}

// retry calls the driver as a sidecar does: with one of its workers, and with pauses that double.
func (c *cluster) retry(workers chan struct{}, call func(context.Context) error) error {
	for pause := firstRetry; ; pause = min(2*pause, lastRetry) {
		workers <- struct{}{}
		ctx, cancel := context.WithTimeout(c.Context(), callTimeout)
		err := call(ctx)
		cancel()
		<-workers
		switch status.Code(err) {
		case codes.Aborted, codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
		default:
			return err
		}
		select {
		case <-time.After(pause):
		case <-c.Context().Done():
			return err
		}
	}
}

// claim creates claims, and provisions and binds each. prefer names the node for a claim's number.
func (c *cluster) claim(n int, prefer func(int) string) {
	workers := c.newWorkers("csi-provisioner", provisionerWorkers)
	for range n {
		node := prefer(c.claims)
		c.claims++
		pvc := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("data", c.claims)},
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{"storage": *resource.NewQuantity(claimSize, resource.BinarySI)}}}}
		c.must(c.api.Create(c.Context(), pvc))
		c.calls.Go(func() { c.report(c.provision(workers, pvc, node)) })
	}
}

func (c *cluster) provision(workers chan struct{}, pvc *corev1.PersistentVolumeClaim, node string) error {
	request := &csi.CreateVolumeRequest{Name: "pvc-" + string(pvc.UID), CapacityRange: &csi.CapacityRange{RequiredBytes: claimSize},
		Parameters:                map[string]string{"csi.storage.k8s.io/pvc/namespace": pvc.Namespace, "csi.storage.k8s.io/pvc/name": pvc.Name, "sleepAfter": "24h"},
		VolumeCapabilities:        []*csi.VolumeCapability{singleWriter},
		AccessibilityRequirements: &csi.TopologyRequirement{Preferred: []*csi.Topology{{Segments: map[string]string{identity.TopologyKey: node}}}}}
	err := c.retry(workers, func(ctx context.Context) error {
		_, err := c.csi.CreateVolume(ctx, request)
		return err
	})
	if err != nil {
		return err
	}
	err = c.api.Create(c.Context(), &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: request.GetName()}, Spec: corev1.PersistentVolumeSpec{
		Capacity: pvc.Spec.Resources.Requests, AccessModes: pvc.Spec.AccessModes, ClaimRef: &corev1.ObjectReference{Namespace: pvc.Namespace, Name: pvc.Name, UID: pvc.UID},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: request.GetName()}}}})
	if err != nil {
		return err
	}
	pvc.Spec.VolumeName = request.GetName()
	return c.api.Update(c.Context(), pvc)
}

func attachmentOf(volume, node string) *storagev1.VolumeAttachment {
	return &storagev1.VolumeAttachment{ObjectMeta: metav1.ObjectMeta{Name: volume + "-" + node},
		Spec: storagev1.VolumeAttachmentSpec{Attacher: v1alpha1.DriverName, NodeName: node, Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: &volume}}}
}

// attach asks for all attachments at once, and waits for them. nodeOf names the node for an index.
func (c *cluster) attach(volumes []string, nodeOf func(int) string) {
	c.Helper()
	c.runAttacher("attached volumes", volumes, func(ctx context.Context, i int) error {
		if err := c.api.Create(ctx, attachmentOf(volumes[i], nodeOf(i))); client.IgnoreAlreadyExists(err) != nil {
			return err
		}
		_, err := c.csi.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{VolumeId: volumes[i], NodeId: nodeOf(i), VolumeCapability: singleWriter})
		return err
	})
}

func (c *cluster) detach(volumes []string, node string) {
	c.Helper()
	c.runAttacher("detached volumes", volumes, func(ctx context.Context, i int) error {
		if _, err := c.csi.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: volumes[i], NodeId: node}); err != nil {
			return err
		}
		return c.api.Delete(ctx, attachmentOf(volumes[i], node))
	})
}

func (c *cluster) runAttacher(what string, volumes []string, call func(ctx context.Context, i int) error) {
	c.Helper()
	workers := c.newWorkers("csi-attacher", attacherWorkers)
	var done atomic.Int64
	for i := range volumes {
		c.calls.Go(func() {
			c.report(c.retry(workers, func(ctx context.Context) error { return call(ctx, i) }))
			done.Add(1)
		})
	}
	c.await(what, len(volumes), func() int { return int(done.Load()) })
}
