package deploy_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// checkNotes checks what Helm prints after an installation. `helm template` leaves the notes
// out, so a copy of the chart puts them into a ConfigMap.
func checkNotes(t *testing.T, r release, want, unwanted []string) {
	t.Helper()
	r.chart = copyChart(t, map[string]string{
		"templates/notes.yaml": `{apiVersion: v1, kind: ConfigMap, metadata: {name: notes}, data: {text: {{ include "cask/templates/NOTES.txt" . | toJson }} } }`,
	})
	notes := fmt.Sprint(field(t, render(t, r)["ConfigMap//notes"], "data", "text"))
	for _, text := range want {
		if !strings.Contains(notes, text) {
			t.Errorf("%+v: want %q in\n%s", r, text, notes)
		}
	}
	for _, text := range unwanted {
		if strings.Contains(notes, text) {
			t.Errorf("%+v: do not want %q in\n%s", r, text, notes)
		}
	}
}

// TestNotes: the notes say the next step.
func TestNotes(t *testing.T) {
	checkNotes(t, release{}, []string{"Next, create a StoragePool", "claims can use the StorageClass cask."}, []string{"kubectl label", "drain"})
	checkNotes(t, release{values: `storageClass: ""`}, []string{"kubectl get storagepools"}, []string{"StorageClass"})
	checkNotes(t, release{values: `{storageClasses: [{name: a}, {name: b}], storagePool: {directory: /data}}`},
		[]string{"StorageClass a or b.", "the directory /data"}, []string{"StorageClass cask", "Next, create"})
	checkNotes(t, release{upgrade: true}, []string{"until its volumes are detached"}, []string{"StoragePool"})
}

// testNotes: the notes ask for the pod security label only if the namespace lacks it.
func (c cluster) testNotes(t *testing.T) {
	for name, labels := range map[string]map[string]string{"plain": nil, "labelled": {"pod-security.kubernetes.io/enforce": "privileged"}} {
		if err := c.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}); err != nil {
			t.Fatal(err)
		}
	}
	checkNotes(t, release{namespace: "plain", kubeconfig: c.kubeconfig}, []string{"kubectl label --overwrite namespace plain"}, []string{"drain"})
	checkNotes(t, release{namespace: "labelled", kubeconfig: c.kubeconfig}, []string{"Next, create"}, []string{"kubectl label"})
}
