package restore

import (
	"strings"
	"testing"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestWarnsOfOpenShare(t *testing.T) {
	class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "office"}, Parameters: map[string]string{"smbSecret": "people"}}
	for mode, want := range map[string]bool{"ReadWriteMany": true, "ReadWriteOnce": false} {
		claim, err := buildClaim(Backup{Claim: v1alpha1.BackupClaim{Namespace: "shop", Name: "files", StorageClass: "office", AccessModes: []string{mode}}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		Claims{Client: fake.NewClientBuilder().WithObjects(class).Build(), Out: &out}.warnIfOpen(t.Context(), claim)
		if strings.Contains(out.String(), "smbSecret: people") != want {
			t.Errorf("%s: %q", mode, &out)
		}
	}
}
