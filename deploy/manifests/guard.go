package manifests

import (
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// guards let `kubectl delete -f` of the manifest take away no more than what it can
// bring back. Deleting the kinds deletes every Volume and StoragePool, which then
// wait for an operator that has gone with them; deleting the namespace deletes the
// volumes' pods, addresses and keys. So both stay as long as there is a Volume or a
// StoragePool, and everything goes when there is none. The chart needs no guards: it
// has no namespace, and Helm keeps the kinds.
//
// Each guard is a policy that refuses always, and a binding that applies it once for
// each object of a kind: not at all when there is none. The API server judges by a
// list that may be a second old, and refuses when it has none.
func (p Params) guards() []client.Object {
	var objects []client.Object
	for _, kind := range []string{"Volume", "StoragePool"} {
		name := "cask-keeps-" + strings.ToLower(kind) + "s"
		objects = append(objects,
			&admissionv1.ValidatingAdmissionPolicy{
				TypeMeta: typeMeta("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy"), ObjectMeta: clusterMeta(name),
				Spec: admissionv1.ValidatingAdmissionPolicySpec{
					FailurePolicy:    ptr.To(admissionv1.Fail),
					ParamKind:        &admissionv1.ParamKind{APIVersion: v1alpha1.GroupVersion.String(), Kind: kind},
					MatchConstraints: &admissionv1.MatchResources{ResourceRules: p.guarded()},
					Validations: []admissionv1.Validation{{
						Expression: "false",
						MessageExpression: "'it stays, and no data is deleted, for there is " + kind + " ' + params.metadata.name + '. To remove Cask for good, delete " +
							"the claims and then the StoragePools while it runs, and this after them'",
					}},
				},
			},
			&admissionv1.ValidatingAdmissionPolicyBinding{
				TypeMeta: typeMeta("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding"), ObjectMeta: clusterMeta(name),
				Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
					PolicyName:        name,
					ParamRef:          &admissionv1.ParamRef{Selector: &metav1.LabelSelector{}, ParameterNotFoundAction: ptr.To(admissionv1.AllowAction)},
					ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
				},
			})
	}
	return objects
}

func (p Params) guarded() []admissionv1.NamedRuleWithOperations {
	deletion := func(group, resource string, names ...string) admissionv1.NamedRuleWithOperations {
		return admissionv1.NamedRuleWithOperations{ResourceNames: names, RuleWithOperations: admissionv1.RuleWithOperations{
			Operations: []admissionv1.OperationType{admissionv1.Delete},
			Rule:       admissionv1.Rule{APIGroups: words(group), APIVersions: words("v1"), Resources: words(resource)},
		}}
	}
	return []admissionv1.NamedRuleWithOperations{
		deletion("", "namespaces", p.Namespace),
		deletion("apiextensions.k8s.io", "customresourcedefinitions", "volumes."+v1alpha1.GroupVersion.Group, "storagepools."+v1alpha1.GroupVersion.Group,
			"snapshots."+v1alpha1.GroupVersion.Group, "protectionpolicies."+v1alpha1.GroupVersion.Group),
	}
}
