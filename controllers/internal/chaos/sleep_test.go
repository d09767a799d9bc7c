package chaos

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// whileAsleep stops the applications, and plays some operations once their volumes sleep.
func (w *world) whileAsleep(play func()) {
	w.awaitService()
	w.setSleepAfter(`"10s"`)
	for _, a := range w.apps {
		w.awaitStop(a)
	}
	w.await("an unused volume keeps its pods", func() string {
		for _, a := range w.apps {
			var v v1alpha1.Volume
			if w.find("", a.volume, &v); !v.Status.Asleep() || len(list(w, &corev1.PodList{}, ofVolume(a.volume)).Items) > 0 {
				return fmt.Sprintf("%s: %+v", a.claim, v.Status.Sleep)
			}
		}
		return ""
	})
	w.note("all volumes sleep")
	w.resting = true
	play()
	w.resting = false
	for _, a := range w.apps {
		a.runs = !a.retained
	}
	w.setSleepAfter("null")
}

func (w *world) setSleepAfter(value string) {
	for _, a := range w.apps {
		w.patch(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: a.volume}}, `{"spec":{"sleepAfter":`+value+`}}`)
	}
}
