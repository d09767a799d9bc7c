package controller

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/internal/rules/settings"
	"github.com/cask-storage/cask/pkg/replica"
)

const (
	mib         = 1 << 20
	defaultSize = 1 << 30
	maxSize     = 1 << 50 // of a request; earlier releases made volumes above maxNewSize
	maxNewSize  = int64(replica.MaxVolumeSize)
	maxCSIName  = 128
)

// NameAnnotation holds the CSI name of a Volume whose object name is not it.
const NameAnnotation = "cask.storage/csi-name"

var objectNameShape = regexp.MustCompile(`^[a-z]([-a-z0-9]*[a-z0-9])?$`)

// objectName is the CSI name itself where it can be, as all that the
// provisioner makes are (pvc-<uid>), and a hash of it otherwise.
func objectName(name string) string {
	if len(name) <= v1alpha1.MaxVolumeName && objectNameShape.MatchString(name) {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return "cask-" + hex.EncodeToString(sum[:16])
}

// wanted is a CreateVolume request, checked.
type wanted struct {
	name        string // of the object
	csiName     string
	spec        v1alpha1.VolumeSpec // the settings of the classes
	size, limit int64               // size rounded up; limit 0: none
	required    int64
	fileSystem  string // empty: a block device, or not said
	preferred   string // node
	claim       claim
}

// claim is the PVC, when the provisioner says so.
type claim struct{ namespace, name string }

func (c claim) String() string {
	if c.name == "" {
		return ""
	}
	return c.namespace + "/" + c.name
}

func parseCreate(q *csi.CreateVolumeRequest) (wanted, error) {
	w := wanted{csiName: q.GetName(), name: objectName(q.GetName())}
	if q.GetName() == "" || len(q.GetName()) > maxCSIName {
		return w, invalid("a volume name must have 1 to %d bytes, this one has %d", maxCSIName, len(q.GetName()))
	}
	if err := capability.Check(q.GetVolumeCapabilities()); err != nil {
		return w, invalid("volume %s: %v", w.csiName, err)
	}
	spec, named, err := settings.Parse(q.GetParameters(), q.GetMutableParameters())
	if err != nil {
		return w, invalid("volume %s: %v", w.csiName, err)
	}
	w.spec = spec
	w.spec.ReadOnly = q.GetVolumeContentSource() != nil && capability.Shared(q.GetVolumeCapabilities()[0])
	if err := w.forSeveralWriters(q.GetVolumeCapabilities()); err != nil {
		return w, err
	}
	severalNodes := w.spec.ReadOnly || slices.ContainsFunc(q.GetVolumeCapabilities(), capability.MultiWriter)
	if severalNodes && w.spec.Locality == v1alpha1.LocalityStrict {
		w.spec.Locality = v1alpha1.LocalityNone
	}
	if err := allows(w.spec, q.GetVolumeCapabilities()...); err != nil {
		return w, invalid("volume %s: %v", w.csiName, err)
	}
	if w.spec.Authentication == v1alpha1.AuthenticationNodes && w.name != w.csiName {
		return w, invalid("volume %s: with parameter %q its object must have the same name, because the StorageClass derives the name of the Secret from it; use a name of at most "+
			"%d lowercase letters, digits and - that starts with a letter, or omit the parameter", w.csiName, ParamNodesProve, v1alpha1.MaxVolumeName)
	}
	w.fileSystem = capability.FileSystemOf(q.GetVolumeCapabilities()...)
	if named != "" && w.fileSystem != "" && named != w.fileSystem {
		return w, invalid("volume %s: the StorageClass's fsType is %q, but file system %q is requested; name it in csi.storage.k8s.io/fstype only", w.csiName, named, w.fileSystem)
	}
	if w.spec.Share {
		w.fileSystem = capability.XFS
	}
	if err := w.capacity(q.GetCapacityRange()); err != nil {
		return w, err
	}
	if w.size > maxNewSize {
		return w, status.Errorf(codes.OutOfRange, "volume %s: %s is more than the largest volume; request at most %dTi",
			w.csiName, resource.NewQuantity(w.size, resource.BinarySI), maxNewSize>>40)
	}
	w.preferred = preferredNode(q.GetAccessibilityRequirements())
	w.claim = claim{q.GetParameters()["csi.storage.k8s.io/pvc/namespace"], q.GetParameters()["csi.storage.k8s.io/pvc/name"]}
	return w, nil
}

func (w *wanted) capacity(r *csi.CapacityRange) error {
	w.required, w.limit = r.GetRequiredBytes(), r.GetLimitBytes()
	if w.required < 0 || w.limit < 0 || (w.limit > 0 && w.limit < w.required) {
		return status.Errorf(codes.OutOfRange, "volume %s: a capacity range of %d to %d bytes is empty", w.csiName, w.required, w.limit)
	}
	w.size = w.required
	if w.size == 0 {
		w.size = defaultSize
		if w.limit > 0 {
			w.size = min(w.size, w.limit/mib*mib)
		}
	}
	if w.size > maxSize {
		return status.Errorf(codes.OutOfRange, "volume %s: %d bytes are more than the largest possible volume; request at most %dTi", w.csiName, w.size, maxNewSize>>40)
	}
	w.size = (w.size + mib - 1) / mib * mib
	if least := capability.LeastSize(w.fileSystem); w.size > 0 && w.size < least {
		if w.limit > 0 && w.limit < least {
			return status.Errorf(codes.OutOfRange, "volume %s: a file system %s needs at least %dMi, but %d bytes are the limit; request more, or use ext4", w.csiName, w.fileSystem, least/mib, w.limit)
		}
		w.size = least
	}
	if w.size == 0 || (w.limit > 0 && w.size > w.limit) {
		return status.Errorf(codes.OutOfRange, "volume %s: no multiple of 1Mi lies between %d and %d bytes; raise the limit", w.csiName, w.required, w.limit)
	}
	return nil
}

func preferredNode(r *csi.TopologyRequirement) string {
	for _, t := range r.GetPreferred() {
		if n := t.GetSegments()[identity.TopologyKey]; n != "" {
			return identity.TopologyNode(n)
		}
	}
	return ""
}

// object is the Volume to create.
func (w wanted) object() *v1alpha1.Volume {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: w.name}, Spec: w.spec}
	if w.csiName != w.name {
		v.Annotations = map[string]string{NameAnnotation: w.csiName}
	}
	v.Spec.Size = *resource.NewQuantity(w.size, resource.BinarySI)
	v.Spec.PreferredNode, v.Spec.Claim = w.preferred, w.claim.String()
	v.Spec.Authentication = ""
	if settings.NodesAuthenticate(&w.spec) {
		v.Spec.Authentication = v1alpha1.AuthenticationNodes
	}
	if v.Spec.Source == nil {
		unusedYet(v)
	}
	return v
}

// differs names the first thing that keeps v from being what is wanted.
func (w wanted) differs(v *v1alpha1.Volume) string {
	size := v.Spec.Size.Value()
	if size < w.required || (w.limit > 0 && size > w.limit) {
		return fmt.Sprintf("its size is %d bytes, requested are %d to %d", size, w.required, w.limit)
	}
	if own := v.Annotations[NameAnnotation]; own != "" && own != w.csiName {
		return fmt.Sprintf("it was created for the name %s", own)
	}
	if a, b := sourceOf(v.Spec), sourceOf(w.spec); a != b {
		return fmt.Sprintf("its content comes from snapshot %q, requested is %q", a, b)
	}
	if v.Spec.ReadOnly != w.spec.ReadOnly || v.Spec.Share != w.spec.Share {
		return "it has another access mode"
	}
	want := settings.Of(w.spec)
	for i, have := range settings.Of(v.Spec) {
		if have.Name == ParamNodesProve && w.spec.Authentication == "" || have.Name == "sleepAfter" && have.Value == "" {
			continue // the volume may have been created by a release with another default
		}
		if have.Name == "keepDeleted" {
			continue // it also depends on the claim, which may be gone
		}
		if have != want[i] {
			return fmt.Sprintf("its %s is %q, requested is %q", have.Name, have.Value, want[i].Value)
		}
	}
	return ""
}

// sourceOf is the name of the snapshot that a volume is a copy of.
func sourceOf(s v1alpha1.VolumeSpec) string {
	if s.Source == nil {
		return ""
	}
	return s.Source.Snapshot
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}
