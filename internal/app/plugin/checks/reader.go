package checks

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/findings"
)

const (
	pageSize       = 500
	requestTimeout = 30 * time.Second

	labelName      = "app.kubernetes.io/name"
	labelComponent = "app.kubernetes.io/component"
)

// reader reads a cluster, and notes what it cannot read. Only one goroutine may use it.
type reader struct {
	client  client.Client
	version string // of the API server
	unread  []findings.Object
}

// connect fails if the API server does not answer.
func connect(ctx context.Context, cfg *rest.Config) (*reader, error) {
	cfg = rest.CopyConfig(cfg)
	cfg.Timeout = requestTimeout
	cfg.QPS = -1                           // the number of parallel probes bounds the load
	cfg.WarningHandler = rest.NoWarnings{} // Pod Security would warn once for each node
	d, err := discovery.NewDiscoveryClientForConfig(cfg)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	version, err := readVersion(ctx, d.RESTClient())
	if err != nil {
		return nil, fmt.Errorf("ask the API server %s for its version; check KUBECONFIG and --context: %w", cfg.Host, err)
	}
	s := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(corev1.AddToScheme, appsv1.AddToScheme, storagev1.AddToScheme, networkingv1.AddToScheme,
		authorizationv1.AddToScheme, v1alpha1.AddToScheme)
	if err := builder.AddToScheme(s); err != nil {
		return nil, err
	}
	mapper, err := newMapper(ctx, cfg)
	if err != nil {
		return nil, err
	}
	c, err := client.New(cfg, client.Options{Scheme: s, Mapper: mapper})
	return &reader{client: c, version: version}, err
}

// newMapper returns a mapper whose requests end with the context. The client's own would ignore
// Ctrl-C and --timeout for each kind that it looks up.
func newMapper(ctx context.Context, cfg *rest.Config) (meta.RESTMapper, error) {
	cfg = rest.CopyConfig(cfg)
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			both, cancel := context.WithCancel(r.Context())
			context.AfterFunc(ctx, cancel)
			return next.RoundTrip(r.WithContext(both))
		})
	})
	c, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	return apiutil.NewDynamicRESTMapper(cfg, c)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// readVersion does what the discovery client does, but ends with the context.
func readVersion(ctx context.Context, c rest.Interface) (string, error) {
	text, err := c.Get().AbsPath("/version").DoRaw(ctx)
	if err != nil {
		return "", err
	}
	var info struct{ GitVersion string }
	err = json.Unmarshal(text, &info)
	return info.GitVersion, err
}

// presence is the result of a read.
type presence int

const (
	unknown presence = iota // the read has failed
	absent                  // the object or its API does not exist
	present
)

// classify turns the error of a read into a presence, and notes a failure.
func (r *reader) classify(resource string, err error) presence {
	switch {
	case err == nil:
		return present
	case apierrors.IsNotFound(err), meta.IsNoMatchError(err):
		return absent
	}
	if !findings.HasName(r.unread, resource) {
		detail := err.Error()
		if apierrors.IsForbidden(err) {
			detail = "forbidden"
		}
		r.unread = append(r.unread, findings.Object{Name: resource, Detail: detail})
	}
	return unknown
}

func (r *reader) get(ctx context.Context, resource string, key client.ObjectKey, into client.Object) presence {
	return r.classify(resource, r.client.Get(ctx, key, into))
}

// findAPI says whether the API server serves a kind.
func (r *reader) findAPI(kind schema.GroupVersionKind) presence {
	_, err := r.client.RESTMapper().RESTMapping(kind.GroupKind(), kind.Version)
	return r.classify("the API "+kind.Group, err)
}

// query is a list request.
type query struct {
	resource string            // for the report
	empty    client.ObjectList // of the kind
	options  []client.ListOption
}

func all(resource string, empty client.ObjectList, options ...client.ListOption) query {
	return query{resource, empty, options}
}

// visit calls f for each object of a list, and keeps only one page in memory.
func visit[T client.Object](ctx context.Context, r *reader, q query, f func(T)) presence {
	for next := ""; ; {
		page := q.empty.DeepCopyObject().(client.ObjectList)
		err := r.client.List(ctx, page, append([]client.ListOption{client.Limit(pageSize), client.Continue(next)}, q.options...)...)
		if err == nil {
			err = meta.EachListItem(page, func(o runtime.Object) error { f(o.(T)); return nil })
		}
		if next = page.GetContinue(); err != nil || next == "" {
			return r.classify(q.resource, err)
		}
	}
}

// metadataOf returns an empty list of a kind, for which the API server sends only metadata.
func metadataOf(kind schema.GroupVersionKind) *metav1.PartialObjectMetadataList {
	list := &metav1.PartialObjectMetadataList{}
	list.SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
	return list
}

// getMetadata reads the metadata of one object.
func (r *reader) getMetadata(ctx context.Context, kind schema.GroupVersionKind, key client.ObjectKey) (*metav1.PartialObjectMetadata, presence) {
	o := &metav1.PartialObjectMetadata{}
	o.SetGroupVersionKind(kind)
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	return o, r.get(ctx, resource.Resource, key, o)
}

// findOperator returns the operator's Deployment. It looks in the given namespace first, and then in all.
func (r *reader) findOperator(ctx context.Context, namespace string) (*appsv1.Deployment, presence) {
	operator := &appsv1.Deployment{}
	if p := r.get(ctx, "deployments", client.ObjectKey{Namespace: namespace, Name: "cask-operator"}, operator); p != absent {
		return operator, p
	}
	found := absent
	everywhere := all("deployments", &appsv1.DeploymentList{}, client.MatchingLabels{labelName: "cask", labelComponent: "cask-operator"})
	if visit(ctx, r, everywhere, func(d *appsv1.Deployment) { operator, found = d, present }) == unknown {
		return operator, unknown
	}
	return operator, found
}

// listClasses returns Cask's StorageClasses.
func (r *reader) listClasses(ctx context.Context) (classes []storagev1.StorageClass, read presence) {
	read = visit(ctx, r, all("storageclasses", &storagev1.StorageClassList{}), func(c *storagev1.StorageClass) {
		if c.Provisioner == v1alpha1.DriverName {
			classes = append(classes, *c)
		}
	})
	return classes, read
}

// right is something that a user may be allowed to do.
type right = authorizationv1.ResourceAttributes

// listDenied returns the rights that the user lacks, in words. A right that cannot be checked counts as lacking.
func (r *reader) listDenied(ctx context.Context, rights []right) (denied []string) {
	for _, right := range rights {
		review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &right}}
		if r.classify("selfsubjectaccessreviews", r.client.Create(ctx, review)) != present || !review.Status.Allowed {
			denied = append(denied, right.Verb+" "+right.Resource)
		}
	}
	return denied
}
