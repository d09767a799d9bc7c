package manifests

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Images lists all images of an installation, including those that the operator starts.
func (p Params) Images() []string {
	images := []string{p.ProvisionerImage, p.AttacherImage, p.ResizerImage, p.SnapshotterImage, p.SnapshotControllerImage}
	for _, name := range []string{"operator", "csi", "target", "replica", "ioc", "mover", "nfs", "smb"} {
		images = append(images, p.ImagePrefix+name+":"+p.ImageTag)
	}
	return images
}

// Manifest returns deploy/cask-operator.yaml with the settings of p.
func (p Params) Manifest(g Generated) ([]byte, error) {
	return YAML(p.installation(g)...)
}

// NamespaceObject returns the namespace of the installation. It allows privileged pods.
//
// Deprecated: render charts/cask with Helm, or use Params.Manifest.
func (p Params) NamespaceObject() *corev1.Namespace {
	for _, o := range p.load("cask-operator.yaml") {
		if namespace, ok := o.(*corev1.Namespace); ok {
			return namespace
		}
	}
	return nil
}

// Groups returns the objects of an installation in the order to apply them, without the
// namespace and the policies that guard it.
//
// Deprecated: render charts/cask with Helm, or use Params.Manifest.
func (p Params) Groups(g Generated) []Group {
	groups := []Group{{Name: "crds"}, {Name: "rbac"}, {Name: "priorities"}, {Name: "operator"}, {Name: "csi"}}
	groups[0].Objects = g.CRDs
	g.CRDs = nil
	for _, o := range p.installation(g) {
		if i := slices.IndexFunc(groups, func(group Group) bool { return group.Name == groupOf(o) }); i >= 0 {
			groups[i].Objects = append(groups[i].Objects, o)
		}
	}
	return groups
}

func groupOf(o client.Object) string {
	if o.GetLabels()["app.kubernetes.io/component"] == "cask-confine" {
		return "rbac"
	}
	switch kindOf(o) {
	case "Namespace", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding":
		return ""
	case "ServiceAccount", "ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding":
		return "rbac"
	case "PriorityClass", "ResourceQuota":
		return "priorities"
	}
	if o.GetName() == "cask-operator" {
		return "operator"
	}
	return "csi"
}

// NetworkPolicies returns the objects of deploy/cask-network-policies.yaml.
//
// Deprecated: render charts/cask with the value networkPolicy.enabled.
func (p Params) NetworkPolicies(from Peers) []client.Object {
	peers := map[string][]networkingv1.NetworkPolicyPeer{"cask": from.Metrics, "cask-targets": from.Hosts, "cask-shares": from.Hosts}
	objects := p.load("cask-network-policies.yaml")
	for _, o := range objects {
		if policy, ok := o.(*networkingv1.NetworkPolicy); ok && len(peers[policy.Name]) > 0 {
			policy.Spec.Ingress[0].From = peers[policy.Name]
		}
	}
	return objects
}

// SnapshotController returns the objects of deploy/cask-snapshot-controller.yaml.
//
// Deprecated: render charts/cask with the value snapshotController.enabled.
func (p Params) SnapshotController(g Generated) []client.Object {
	return slices.Concat(g.SnapshotCRDs, p.load("cask-snapshot-controller.yaml"))
}

// installation returns the objects of the manifest, with the CRDs and roles of g in place of
// the rendered ones.
func (p Params) installation(g Generated) []client.Object {
	rendered := slices.DeleteFunc(p.load("cask-operator.yaml"), isGeneratedRBAC)
	roles := slices.IndexFunc(rendered, func(o client.Object) bool { return kindOf(o) == "ClusterRole" })
	namespace, accounts, rest := rendered[:1], rendered[1:roles], rendered[roles:]
	return slices.Concat(namespace, g.CRDs, accounts, p.bindRoles(g.Roles), rest)
}

// isGeneratedRBAC reports whether o is a role from controller-gen, or its binding.
func isGeneratedRBAC(o client.Object) bool {
	isRBAC := o.GetObjectKind().GroupVersionKind().Group == rbacv1.GroupName
	return isRBAC && slices.Contains([]string{"cask-operator", "cask-target"}, o.GetName())
}

// bindRoles returns each role with a binding to the service account of the same name.
func (p Params) bindRoles(roles []client.Object) []client.Object {
	var objects []client.Object
	for _, role := range roles {
		if role.GetNamespace() == v1alpha1.Namespace {
			role.SetNamespace(p.Namespace)
		}
		labels := map[string]string{"app.kubernetes.io/name": "cask", "app.kubernetes.io/component": role.GetName()}
		role.SetLabels(labels)

		ref := rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Name: role.GetName()}
		subjects := []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: p.Namespace, Name: role.GetName()}}
		var binding client.Object
		if role.GetNamespace() == "" {
			ref.Kind = "ClusterRole"
			binding = &rbacv1.ClusterRoleBinding{RoleRef: ref, Subjects: subjects}
		} else {
			ref.Kind = "Role"
			binding = &rbacv1.RoleBinding{RoleRef: ref, Subjects: subjects}
		}
		binding.GetObjectKind().SetGroupVersionKind(rbacv1.SchemeGroupVersion.WithKind(ref.Kind + "Binding"))
		binding.SetName(role.GetName())
		binding.SetNamespace(role.GetNamespace())
		binding.SetLabels(labels)
		objects = append(objects, role, binding)
	}
	return objects
}

func kindOf(o client.Object) string { return o.GetObjectKind().GroupVersionKind().Kind }
