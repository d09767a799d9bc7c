package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// Options are a Server's.
type Options struct {
	Client           client.Client
	PlacementTimeout time.Duration
	PublishTimeout   time.Duration
	DeleteTimeout    time.Duration
	// PollInterval is how often a Volume is looked at while waiting;
	// 300 ms when zero.
	PollInterval time.Duration
	// Namespace is that of Cask's pods and of the volumes' keys;
	// v1alpha1.Namespace when empty.
	Namespace string
	Log       *slog.Logger
}

// Server is the Controller service. Use it through Locked.
type Server struct {
	csi.UnimplementedControllerServer
	opt      Options
	binSpace binSpace
}

const (
	defaultPoll = 300 * time.Millisecond
	// answerTime is kept of a caller's deadline for the answer itself.
	answerTime = time.Second
)

// New makes a Server.
func New(o Options) *Server {
	if o.PollInterval == 0 {
		o.PollInterval = defaultPoll
	}
	o.Namespace = cmp.Or(o.Namespace, v1alpha1.Namespace)
	return &Server{opt: o}
}

// ControllerGetCapabilities tells what is here.
func (s *Server) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	r := &csi.ControllerGetCapabilitiesResponse{}
	for _, c := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME,
		csi.ControllerServiceCapability_RPC_PUBLISH_READONLY,
		csi.ControllerServiceCapability_RPC_MODIFY_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES,
		csi.ControllerServiceCapability_RPC_GET_CAPACITY,
		csi.ControllerServiceCapability_RPC_GET_VOLUME,
		csi.ControllerServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.ControllerServiceCapability_RPC_LIST_VOLUME_HEALTH,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_GET_SNAPSHOT,
	} {
		r.Capabilities = append(r.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: c}},
		})
	}
	return r, nil
}

// CreateVolume makes a Volume, or finds the one it made before, and waits
// until it is placed.
func (s *Server) CreateVolume(ctx context.Context, q *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	w, err := parseCreate(q)
	if err != nil {
		return nil, err
	}
	if err := s.checkKeyNamespace(ctx, w); err != nil {
		return nil, err
	}
	if err := s.applySkipBin(ctx, &w); err != nil {
		return nil, err
	}
	if err := s.pinToNode(ctx, q.GetAccessibilityRequirements(), &w); err != nil {
		return nil, err
	}
	if err := s.source(ctx, q, &w); err != nil {
		return nil, err
	}
	v := w.object()
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationRequested, time.Now().UTC().Format(time.RFC3339))
	err = s.opt.Client.Create(ctx, v)
	if apierrors.IsAlreadyExists(err) {
		if err := s.get(ctx, w.name, v); v.InBin() {
			return nil, status.Errorf(codes.AlreadyExists, "volume %s is in the recycle bin; use another name, or run: kubectl cask purge %[1]s", w.name)
		} else if err != nil {
			return nil, err
		}
		if d := w.differs(v); d != "" {
			return nil, status.Errorf(codes.AlreadyExists, "volume %s already exists, but %s; delete it or use another name", w.name, d)
		}
		if !v.DeletionTimestamp.IsZero() {
			return nil, status.Errorf(codes.Aborted, "volume %s is being deleted; it can be created again once it is gone", w.name)
		}
	} else if err != nil {
		return nil, fromAPI(err, "create volume "+w.name)
	}
	if v, err = s.placed(ctx, w); err != nil {
		return nil, err
	}
	if err := s.awaitBackupOpened(ctx, w, v); err != nil {
		return nil, err
	}
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: v.Name, CapacityBytes: v.Spec.Size.Value(), ContentSource: q.GetVolumeContentSource(),
		AccessibleTopology: topologyOf(v)}}, nil
}

// placed waits until the volume has places for enough replicas to begin with: the
// operator records none before. The condition Placed waits for all.
func (s *Server) placed(ctx context.Context, w wanted) (*v1alpha1.Volume, error) {
	v := &v1alpha1.Volume{}
	err := s.untilOperator(ctx, s.opt.PlacementTimeout, func(ctx context.Context) (bool, error) {
		if err := s.get(ctx, w.name, v); err != nil {
			return false, err
		}
		return len(v.Status.Replicas) > 0 || meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionPlaced), nil
	})
	if !errors.Is(err, errNotYet) {
		return v, err
	}
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	existedBefore := c != nil && c.Reason == v1alpha1.ReasonPlacementLost
	if gone, err := s.claimGone(ctx, w.claim); err != nil {
		return nil, err
	} else if gone && !existedBefore {
		return nil, s.giveUp(ctx, w, v)
	}
	if c == nil {
		return nil, status.Errorf(codes.Unavailable, "volume %s has not been processed by the operator for %v; "+
			"see kubectl -n %s get pods and the log of cask-operator", w.name, s.opt.PlacementTimeout, s.opt.Namespace)
	}
	return nil, s.refuseUnplaced(ctx, w, v, c)
}

// claimGone says that the PVC which the volume was to be for is deleted.
func (s *Server) claimGone(ctx context.Context, c claim) (bool, error) {
	if c.name == "" {
		return false, nil
	}
	var pvc corev1.PersistentVolumeClaim
	err := s.opt.Client.Get(ctx, client.ObjectKey{Namespace: c.namespace, Name: c.name}, &pvc)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, fromAPI(err, fmt.Sprintf("get the claim %s/%s", c.namespace, c.name))
	}
	return !pvc.DeletionTimestamp.IsZero(), nil
}

// giveUp removes a volume that could not be placed and that no request waits for;
// it holds no data. The error is a final one.
func (s *Server) giveUp(ctx context.Context, w wanted, v *v1alpha1.Volume) error {
	err := s.opt.Client.Delete(ctx, v, client.Preconditions{UID: &v.UID})
	if err != nil && !apierrors.IsNotFound(err) {
		return fromAPI(err, "delete volume "+w.name)
	}
	return status.Errorf(codes.NotFound, "claim %s/%s was deleted before volume %s could be placed; the volume is deleted", w.claim.namespace, w.claim.name, w.name)
}

// DeleteVolume deletes a Volume and waits until the operator has let it go, or moves it to the
// recycle bin.
func (s *Server) DeleteVolume(ctx context.Context, q *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	name := q.GetVolumeId()
	if name == "" {
		return nil, invalid("a volume ID is required")
	}
	v := &v1alpha1.Volume{}
	err := s.get(ctx, name, v)
	if status.Code(err) == codes.NotFound {
		return &csi.DeleteVolumeResponse{}, nil
	}
	if err != nil {
		return nil, err
	}
	if all := v.Users(); len(all) > 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %s is attached to node %s; delete the pods that use it first", name, all[0].Node)
	}
	if v.DeletionTimestamp.IsZero() {
		if err := s.checkRelease(ctx, v); err != nil {
			return nil, err
		}
		if v.Spec.KeepDeleted != nil {
			return &csi.DeleteVolumeResponse{}, s.moveToBin(ctx, v)
		}
		// The version guards against an attachment made since.
		err := s.opt.Client.Delete(ctx, v, client.Preconditions{UID: &v.UID, ResourceVersion: &v.ResourceVersion})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, fromAPI(err, "delete volume "+name)
		}
	}
	return s.deleted(ctx, v)
}

func (s *Server) deleted(ctx context.Context, v *v1alpha1.Volume) (*csi.DeleteVolumeResponse, error) {
	uid := v.UID
	err := s.untilOperator(ctx, s.opt.DeleteTimeout, func(ctx context.Context) (bool, error) {
		err := s.get(ctx, v.Name, v)
		if status.Code(err) == codes.NotFound {
			return true, nil
		}
		return v.UID != uid, err
	})
	if err == nil {
		return &csi.DeleteVolumeResponse{}, nil
	}
	if !errors.Is(err, errNotYet) {
		return nil, err
	}
	why := "the operator has not reported what it is waiting for; see the log of cask-operator"
	if c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionDeleting); c != nil {
		why = c.Reason + ": " + c.Message
	}
	return nil, status.Errorf(codes.Unavailable, "volume %s is still being deleted: %s", v.Name, why)
}

// ValidateVolumeCapabilities confirms what CreateVolume would take.
func (s *Server) ValidateVolumeCapabilities(ctx context.Context, q *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if q.GetVolumeId() == "" {
		return nil, invalid("a volume ID is required")
	}
	if len(q.GetVolumeCapabilities()) == 0 {
		return nil, invalid("volume %s: volume capabilities are required", q.GetVolumeId())
	}
	var v v1alpha1.Volume
	if err := s.get(ctx, q.GetVolumeId(), &v); err != nil {
		return nil, err
	}
	if err := cmp.Or(capability.Check(q.GetVolumeCapabilities()), allows(v.Spec, q.GetVolumeCapabilities()...)); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil //nolint:nilerr // CSI wants the cause in the response
	}
	if _, _, err := settings.Parse(q.GetParameters(), q.GetMutableParameters()); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil //nolint:nilerr // CSI wants the cause in the response
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: q.GetVolumeContext(), VolumeCapabilities: q.GetVolumeCapabilities(), Parameters: q.GetParameters(),
	}}, nil
}

// get reads a Volume. One that only snapshots or the recycle bin keep does not exist for its users.
func (s *Server) get(ctx context.Context, name string, v *v1alpha1.Volume) error {
	err := s.opt.Client.Get(ctx, client.ObjectKey{Name: name}, v)
	if apierrors.IsNotFound(err) || err == nil && v.Retired() {
		return status.Errorf(codes.NotFound, "volume %s does not exist", name)
	}
	if err == nil && v.InBin() {
		return status.Errorf(codes.NotFound, "volume %s was deleted with its claim; see kubectl cask undelete", name)
	}
	return fromAPI(err, "get volume "+name)
}

// errNotYet: the time to wait is over.
var errNotYet = errors.New("not yet")

// until polls done for at most limit, or as long as ctx leaves time to answer.
func (s *Server) until(ctx context.Context, limit time.Duration, done wait.ConditionWithContextFunc) error {
	return poll(ctx, limit, func() time.Duration { return s.opt.PollInterval }, done)
}

// untilOperator is until for calls of which a hundred may wait at once, and for long: a full
// cluster places nothing. They must not use up the requests that an attachment needs. So the pauses
// begin short and grow.
func (s *Server) untilOperator(ctx context.Context, limit time.Duration, done wait.ConditionWithContextFunc) error {
	pauses := wait.Backoff{Duration: s.opt.PollInterval / 3, Factor: 1.5, Cap: 10 * s.opt.PollInterval, Steps: math.MaxInt32}
	return poll(ctx, limit, pauses.DelayFunc(), done)
}

func poll(ctx context.Context, limit time.Duration, pauses wait.DelayFunc, done wait.ConditionWithContextFunc) error {
	if at, ok := ctx.Deadline(); ok {
		limit = min(limit, max(0, time.Until(at)-answerTime))
	}
	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := pauses.Until(short, true, true, func(context.Context) (bool, error) {
		return done(ctx) // a call begun in time is let finish: its answer says more than "too late"
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case short.Err() != nil:
		return errNotYet
	}
	return err
}

// fromAPI gives an API server's error the CSI code that has it retried, or not.
func fromAPI(err error, doing string) error {
	if err == nil {
		return nil
	}
	code := codes.Internal
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case apierrors.IsConflict(err), apierrors.IsAlreadyExists(err):
		code = codes.Aborted
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		code = codes.InvalidArgument
	case apierrors.IsNotFound(err):
		code = codes.NotFound
	case apierrors.IsServerTimeout(err), apierrors.IsTimeout(err), apierrors.IsTooManyRequests(err), apierrors.IsServiceUnavailable(err):
		code = codes.Unavailable
	case apierrors.ReasonForError(err) == metav1.StatusReasonUnknown:
		code = codes.Unavailable // no answer of an API server at all
	}
	return status.Errorf(code, "%s: %v", doing, err)
}
