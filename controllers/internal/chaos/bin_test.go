package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/undelete"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// runCommand steps while a command of the kubectl plugin runs.
func (w *world) runCommand(command func(context.Context) error) (err error) {
	ended := make(chan error, 1)
	go func() { ended <- command(w.Context()) }() // ends with the test's context at the latest
	w.await("a command does not end", func() string {
		select {
		case err = <-ended:
			return ""
		default:
			return "it still runs"
		}
	})
	return err
}

func (w *world) setKeepDeleted(volume, value string) {
	w.patch(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: volume}}, `{"spec":{"keepDeleted":`+value+`}}`)
}

// deleteIntoBin deletes a claim whose data stays wanted.
func (w *world) deleteIntoBin(a *app) *v1alpha1.Volume {
	w.note("the claim of %s is deleted into the recycle bin", a.claim)
	w.awaitStop(a)
	w.setKeepDeleted(a.volume, `"1h"`)
	w.remove(claimObject(a.claim))
	return w.awaitInBin(a.volume)
}

func (w *world) awaitInBin(volume string) *v1alpha1.Volume {
	v := new(v1alpha1.Volume)
	w.await("a volume does not come into the bin", func() string {
		if !w.find("", volume, v) || !bin.CanExpire(v) {
			return fmt.Sprintf("%s has %v, and says %s", volume, v.Annotations, complaints(v))
		}
		return ""
	})
	return v
}

var errKilled = errors.New("the plugin is killed")

// mortal is the client of a plugin that is killed after some writes, and loses the last answer.
type mortal struct {
	client.Client
	writes *int
}

func (m mortal) write(err error) error {
	if *m.writes--; *m.writes == 0 {
		return errKilled
	}
	return err
}

func (m mortal) Create(ctx context.Context, o client.Object, options ...client.CreateOption) error {
	if slices.Contains(options, client.CreateOption(client.DryRunAll)) {
		return m.Client.Create(ctx, o, options...)
	}
	return m.write(m.Client.Create(ctx, o, options...))
}

func (m mortal) Patch(ctx context.Context, o client.Object, p client.Patch, options ...client.PatchOption) error {
	return m.write(m.Client.Patch(ctx, o, p, options...))
}

func (w *world) undelete(c client.Client, v *v1alpha1.Volume) error {
	return w.runCommand(func(ctx context.Context) error {
		b, err := undelete.BindingFor(v, types.NamespacedName{})
		if err == nil {
			_, err = undelete.Run(ctx, c, v, b)
		}
		return err
	})
}

// whileInBin deletes a claim, plays some operations, and brings it back with an interrupted undelete.
func (w *world) whileInBin(play func(withReplica *node)) {
	a := w.anyClaim()
	if a == nil || !w.canDeleteClaim(a) {
		return
	}
	v := w.deleteIntoBin(a)
	play(w.node(pick(w, v.Status.Replicas...).Node))
	writes := 1 + w.rng.IntN(4)
	w.note("%s is undeleted; the plugin is killed after %d writes, and runs again", a.claim, writes)
	if err := w.undelete(mortal{w.api, &writes}, v); !errors.Is(err, errKilled) {
		w.must(err)
	}
	w.must(w.undelete(w.api, v))
	w.setKeepDeleted(a.volume, `"1s"`) // so that its deletion leaves nothing
	a.runs = true
}

// drainAndDelete is replaceNode without a person who deletes Volumes, which would be a purge.
func (w *world) drainAndDelete(n *node) {
	w.awaitGuard(n)
	w.addNode()
	w.markNode(n, corev1.TaintNodeUnschedulable)
	w.finishDrains(w.beginDrain(n))
}

// canDeleteClaim is false after a person has deleted the Volume or its PersistentVolume.
func (w *world) canDeleteClaim(a *app) bool {
	v, pv := new(v1alpha1.Volume), new(corev1.PersistentVolume)
	return w.find("", a.volume, v) && v.DeletionTimestamp == nil && w.find("", a.volume, pv) && pv.DeletionTimestamp == nil &&
		pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete
}

// racePurge ends the time of a volume while it is undeleted. Either may win, but a claim that is
// reported as bound has its data.
func (w *world) racePurge() {
	w.makeRoom()
	w.addApp(1)
	w.awaitService()
	a := w.apps[len(w.apps)-1]
	v := w.deleteIntoBin(a)
	w.apps = w.apps[:len(w.apps)-1]
	w.run(1100 * time.Millisecond)
	delay := time.Duration(w.rng.IntN(60)) * time.Millisecond
	timer := time.AfterFunc(delay, func() {
		_ = w.api.Patch(w.Context(), v.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"spec":{"keepDeleted":"1s"}}`)))
	})
	w.run(time.Duration(w.rng.IntN(3)) * 20 * time.Millisecond)
	err := w.undelete(w.api, v)
	timer.Stop()
	w.setKeepDeleted(a.volume, `"1s"`)
	w.note("the time of %s ends %v into its undelete, which returns %v", a.claim, delay, err)
	if !errors.Is(err, undelete.ErrPurged) {
		w.must(err)
		a.runs, w.apps = true, append(w.apps, a)
	}
}
