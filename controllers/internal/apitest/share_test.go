package apitest_test

import (
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// shareEncryption: a client keeps the setting that it has mounted with. A share with TLS refuses
// the others, whose calls would then wait forever.
func shareEncryption(t *testing.T, c client.Client) {
	clients := v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "n1", ID: "a"}}}
	v := volume("encrypted-share", func(v *v1alpha1.Volume) {
		v.Spec.Share, v.Spec.Authentication, v.Spec.Clients = true, v1alpha1.AuthenticationNodes, clients
	})
	if err := c.Create(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	v.Spec.Encryption = v1alpha1.EncryptionTLS
	refused(t, c.Update(t.Context(), v), "cannot become tls")
	for i, edit := range []func(){
		func() { v.Spec.Clients = nil },
		func() { v.Spec.Clients = clients },
		func() { v.Spec.Encryption = v1alpha1.EncryptionNone },
	} {
		edit()
		if err := c.Update(t.Context(), v); err != nil {
			t.Fatalf("edit %d: %v", i, err)
		}
	}
}
