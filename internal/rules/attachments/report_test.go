package attachments

import (
	"reflect"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// TestDecode: a report counts only if the Event's name and source are those of its node.
func TestDecode(t *testing.T) {
	want := Report{Node: "n1", Agent: "pod", Attachments: []Attachment{{Volume: "v"}}}
	if got, ok := Decode(want.Event("storage", time.Now())); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v (%t), want %+v", got, ok, want)
	}
	for name, change := range map[string]func(*corev1.Event){
		"no annotation":           func(e *corev1.Event) { e.Annotations = nil },
		"name of another node":    func(e *corev1.Event) { e.Name = EventName("n2") },
		"written by another node": func(e *corev1.Event) { e.Source.Host = "n2" },
	} {
		event := want.Event("storage", time.Now())
		change(event)
		if got, ok := Decode(event); ok {
			t.Errorf("%s: decoded as %+v", name, got)
		}
	}
}
