package chaos

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// standsBy reports whether a new target waits for the pod that it replaces. It is ready meanwhile.
func (l *leader) standsBy() bool {
	env := l.process.pod.Spec.Containers[0].Env
	i := slices.IndexFunc(env, func(e corev1.EnvVar) bool { return e.Name == "PREDECESSOR_POD" })
	if i < 0 || l.record.Holder != "" {
		return false
	}
	for _, p := range l.w.processes {
		if p.pod.Name == env[i].Value && !p.ended {
			return true
		}
	}
	return false
}

// requestMove asks for any replica to move to any node, which the operator may refuse.
func (w *world) requestMove() {
	_, v := w.anyVolume()
	if v.Status.Moving() {
		return
	}
	m := moves.Move{Replica: pick(w, v.Status.Replicas...).ID, To: pick(w, w.nodes...).name, Pool: poolName, Reason: v1alpha1.MoveForBalance}
	w.note("replica %s of %s is to move to %s", m.Replica, v.Name, m.To)
	v.Status.Move = m.Request(time.Now())
	_ = w.api.Status().Update(w.Context(), v) // after a conflict nothing is requested
}

// moveApp starts an application again on any node, so that its target follows.
func (w *world) moveApp() {
	a, _ := w.anyVolume()
	if a.retained {
		return
	}
	w.awaitStop(a)
	a.runs, a.node = true, pick(w, w.nodes...).name
	w.note("%s starts on %s", a.claim, a.node)
}
