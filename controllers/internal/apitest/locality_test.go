package apitest_test

import (
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// strictLocality: a volume can stop being strict, so that its data can be rescued, but not begin to.
func strictLocality(t *testing.T, c client.Client) {
	strict := func(replicas int32, node string) *v1alpha1.Volume {
		return volume("strict", func(v *v1alpha1.Volume) {
			v.Spec.Locality, v.Spec.Replicas, v.Spec.PreferredNode = v1alpha1.LocalityStrict, replicas, node
		})
	}
	refused(t, c.Create(t.Context(), strict(3, "n1")), "needs replicas 1 and a preferredNode")
	refused(t, c.Create(t.Context(), strict(1, "")), "needs replicas 1 and a preferredNode")
	v := strict(1, "n1")
	if err := c.Create(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	v.Spec.Locality = v1alpha1.LocalityReplica
	if err := c.Update(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	v.Spec.Locality = v1alpha1.LocalityStrict
	refused(t, c.Update(t.Context(), v), "cannot become strict")
}
