// Package keys lists, adds and removes the keys in a Secret of encryption at rest. It removes a
// key only when every replica is known to use the current one: a replica that reports an older key
// may have changed to any later one since.
package keys

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/diskkey"
)

// State is a Secret, and all Volumes.
type State struct {
	secret  corev1.Secret
	ring    diskkey.Ring
	volumes []v1alpha1.Volume
}

// Read reads the Secret before the Volumes, so that their reports are not older.
func Read(ctx context.Context, c client.Reader, name client.ObjectKey) (s *State, err error) {
	s = &State{}
	if err = c.Get(ctx, name, &s.secret); err == nil {
		s.ring, err = diskkey.Parse(s.secret.Data)
	}
	if err != nil {
		return nil, fmt.Errorf("the Secret %s: %w", name, err)
	}
	var all v1alpha1.VolumeList
	if err := c.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list Volumes: %w", err)
	}
	s.volumes = all.Items
	return s, nil
}

// listUsers returns the replicas by the ID of their key. Those of a volume that names another Secret
// count while they need a key of this one.
func (s *State) listUsers() map[string][]string {
	users := map[string][]string{}
	for _, v := range s.volumes {
		named := v.Spec.KeySecret() == s.secret.Name
		if named && len(v.Status.Replicas) == 0 { // it may be about to adopt extents
			users[""] = append(users[""], v.Name)
		}
		for _, r := range v.Status.Replicas {
			if _, needs := s.ring.Find(r.KeyID); (named || needs) && !r.Releasing && !r.Released {
				users[r.KeyID] = append(users[r.KeyID], v.Name+"-"+r.ID)
			}
		}
	}
	return users
}

// Write prints how many replicas need each key.
func (s *State) Write(out io.Writer) error {
	w, users := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0), s.listUsers()
	fmt.Fprintln(w, "KEY\tSTATE\tREPLICAS")
	for i, id := range s.ring.IDs() {
		fmt.Fprintf(w, "%s\t%s\t%d\n", id, []string{"current", "previous"}[min(i, 1)], len(users[id]))
		delete(users, id)
	}
	for _, id := range slices.Sorted(maps.Keys(users)) {
		switch id {
		case "":
			fmt.Fprintf(w, "-\tnot reported yet\t%d\n", len(users[id]))
		case v1alpha1.KeyIDNone:
			fmt.Fprintf(w, "-\tnot encrypted yet\t%d\n", len(users[id]))
		default:
			fmt.Fprintf(w, "%s\tMISSING\t%d\n", id, len(users[id]))
		}
	}
	return w.Flush()
}

// Rotate makes key the current key, and keeps the others. It can be repeated.
func (s *State) Rotate(ctx context.Context, c client.Writer, key diskkey.Key) error {
	if key.ID() == s.ring[0].ID() {
		return nil
	}
	if _, used := s.ring.Find(key.ID()); used { // old reports of it would look like new ones
		return fmt.Errorf("%v is a previous key of the Secret %s, and cannot become the current one again; use a new key", key, s.secret.Name)
	}
	if len(s.ring) > diskkey.MaxPrevious {
		return fmt.Errorf("the Secret %s has %d previous keys, which is the most; run kubectl cask keys prune first", s.secret.Name, diskkey.MaxPrevious)
	}
	return s.store(ctx, c, append(diskkey.Ring{key}, s.ring...))
}

// Prune removes the previous keys.
func (s *State) Prune(ctx context.Context, c client.Writer) error {
	users := s.listUsers()
	delete(users, s.ring[0].ID())
	delete(users, v1alpha1.KeyIDNone)
	if waiting := slices.Concat(slices.Collect(maps.Values(users))...); len(waiting) > 0 {
		return fmt.Errorf("%s and %d other replicas have not reported the current key, so nothing was removed; try again in a few minutes, or see kubectl cask explain",
			slices.Min(waiting), len(waiting)-1)
	}
	return s.store(ctx, c, s.ring[:1])
}

// store fails if the Secret has changed since it was read.
func (s *State) store(ctx context.Context, c client.Writer, ring diskkey.Ring) error {
	maps.DeleteFunc(s.secret.Data, func(name string, _ []byte) bool { return strings.HasPrefix(name, diskkey.PreviousPrefix) })
	s.secret.Data[diskkey.CurrentEntry] = []byte(ring[0].Text())
	for _, k := range ring[1:] {
		s.secret.Data[diskkey.PreviousPrefix+"-"+k.ID()] = []byte(k.Text())
	}
	if err := c.Update(ctx, &s.secret); err != nil {
		return fmt.Errorf("change the Secret %s: %w", s.secret.Name, err)
	}
	s.ring = ring
	return nil
}
