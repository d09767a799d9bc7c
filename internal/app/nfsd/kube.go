//go:build linux

package nfsd

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/share/gate"
)

const (
	callTimeout   = 5 * time.Second
	watchSeconds  = 300
	retryInterval = time.Second
)

// Kube is the Roster of a Volume. status.share.clients covers every client that may be connected:
// a client is cut off before its ID is dropped, and admitted after its ID is written. While the API
// server is away, the last list holds.
type Kube struct {
	Config            *rest.Config
	Volume, Pod, Node string
	Log               *slog.Logger

	api *rest.RESTClient
}

// Follow is a Roster.
func (k Kube) Follow(ctx context.Context, door Door) error {
	scheme := runtime.NewScheme()
	err := v1alpha1.AddToScheme(scheme)
	if err != nil {
		return err
	}
	config := rest.CopyConfig(k.Config)
	config.GroupVersion, config.APIPath, config.QPS = &v1alpha1.GroupVersion, "/apis", 50
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	if k.api, err = rest.RESTClientFor(config); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := k.followOnce(ctx, door); err != nil && !apierrors.IsConflict(err) && ctx.Err() == nil {
			k.Log.Warn("cannot follow the clients of the Volume; trying again", "err", err)
			select {
			case <-ctx.Done():
			case <-time.After(retryInterval):
			}
		}
	}
	return nil
}

// followOnce watches from the version of a list. That of a quiet Volume can be too old for a watch.
func (k Kube) followOnce(ctx context.Context, door Door) error {
	var list v1alpha1.VolumeList
	o := &metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, k.Volume).String()}
	if err := k.api.Get().Resource("volumes").VersionedParams(o, metav1.ParameterCodec).Timeout(callTimeout).Do(ctx).Into(&list); err != nil {
		return err
	}
	if len(list.Items) == 0 {
		return fmt.Errorf("volume %s does not exist", k.Volume)
	}
	if err := k.apply(ctx, &list.Items[0], door); err != nil {
		return err
	}
	o.Watch, o.ResourceVersion, o.TimeoutSeconds = true, list.ResourceVersion, new(int64(watchSeconds))
	w, err := k.api.Get().Resource("volumes").VersionedParams(o, metav1.ParameterCodec).Watch(ctx)
	if err != nil {
		return err
	}
	defer w.Stop()
	for e := range w.ResultChan() {
		next, ok := e.Object.(*v1alpha1.Volume)
		if !ok || e.Type == watch.Deleted {
			return fmt.Errorf("the watch has ended with an event of type %s", e.Type)
		}
		if err := k.apply(ctx, next, door); err != nil {
			return err
		}
	}
	return nil
}

// apply writes only to the version that it has decided on.
func (k Kube) apply(ctx context.Context, v *v1alpha1.Volume, door Door) error {
	clients := gate.Clients{}
	a := v.Spec.Attachment
	hasDisk := a != nil && a.Node == k.Node
	for _, h := range v.Spec.Clients {
		if h.Fence == "" && (hasDisk || a == nil) {
			clients[h.ID] = h.Node
		}
	}
	if err := door.Restrict(ctx, clients); err != nil || !hasDisk { // the status is the next pod's
		return err
	}
	s, ids := v.Status.Share, v.Spec.Clients.Admitted()
	if s == nil || s.Node != k.Node || !slices.Equal(s.Clients, ids) || s.Pod != k.Pod {
		if err := k.publish(ctx, v.ResourceVersion, ids); err != nil {
			return err
		}
	}
	door.Admit(clients)
	return nil
}

// publish uses a patch. An update would drop the fields of a newer release, and so be refused.
func (k Kube) publish(ctx context.Context, version string, ids []string) error {
	type object = map[string]any
	patch, err := json.Marshal(object{
		"metadata": object{"resourceVersion": version},
		"status":   object{"share": object{"pod": k.Pod, "node": k.Node, "clients": ids}},
	})
	if err != nil {
		return err
	}
	return k.api.Patch(types.MergePatchType).Resource("volumes").Name(k.Volume).SubResource("status").Body(patch).Timeout(callTimeout).Do(ctx).Error()
}
