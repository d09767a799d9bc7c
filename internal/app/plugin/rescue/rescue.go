// Package rescue is kubectl cask recover. It reads the orphaned extents on their nodes, shows the
// plan of package recovery, asks, and carries it out.
//
// # Interruptions
//
// The command keeps no state. Extents stay orphans until the last step of their volume, so the next
// run reads them again and creates what is missing.
//
//	step                                    after an interruption
//	--------------------------------------  ---------------------------------------------------
//	pods read the extents                   They end by themselves. The next run deletes them.
//	the Volume is created                   The operator neither places it nor adopts extents.
//	Snapshots, claim and VolumeSnapshots    They wait for the Volume.
//	the annotation chooses the extents      The operator finishes alone.
//	a revival replaces the record           The old target waits. The next run restarts it.
//
// # Concurrency
//
// Nodes are read together, and so are volumes created. Run waits for its goroutines.
package rescue

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/rules/recovery"
)

// ErrIncomplete says that a volume or a disk waits for a person. The plan has said which.
var ErrIncomplete = errors.New("not everything was recovered")

// NoClaim in place of the name of a claim recovers a volume without one.
const NoClaim = "-"

// Job is one run of the command.
type Job struct {
	Client client.Client
	// Logs returns the output of a pod that has ended.
	Logs   func(ctx context.Context, pod *corev1.Pod) ([]byte, error)
	System string // namespace of Cask's pods
	// KeySecrets have the keys of encrypted extents, besides the default Secret.
	KeySecrets []string
	recovery.Options

	Yes    bool // nothing is asked
	DryRun bool // nothing is asked or changed
	JSON   bool
	// Wait is how long the volumes may take to serve; 0 does not wait.
	Wait time.Duration

	In            io.Reader // answers
	Out, Progress io.Writer // the plan; questions and everything else
}

// Run shows the plan, and carries it out if the person agrees.
func (j *Job) Run(ctx context.Context) error {
	start := time.Now()
	state, err := gather(ctx, j.Client)
	if err != nil {
		return err
	}
	if state.Extents, err = j.readExtents(ctx, recovery.Orphans(state)); err != nil {
		return err
	}
	answers := bufio.NewScanner(j.In)
	plan, err := j.decide(ctx, state, answers)
	if err != nil {
		return err
	}
	if err := j.show(plan); err != nil {
		return err
	}
	todo := slices.DeleteFunc(slices.Clone(plan.Volumes), func(v *recovery.Volume) bool { return !v.Acts() })
	if len(todo) > 0 && !j.DryRun {
		if !j.Yes && !j.confirm(ctx, answers, len(todo)) {
			return errors.New("nothing was changed; to carry the plan out, answer yes, or add --yes")
		}
		if err := j.carryOut(ctx, todo); err != nil {
			return err
		}
		j.say("Done with %s after %s.", count(len(todo), "volume"), time.Since(start).Round(time.Second))
	}
	if len(plan.Unsearched) > 0 && len(j.Only) == 0 || slices.ContainsFunc(plan.Volumes, func(v *recovery.Volume) bool { return v.Action == recovery.Blocked }) {
		return ErrIncomplete
	}
	return nil
}

func gather(ctx context.Context, c client.Reader) (*recovery.State, error) {
	var (
		nodes     corev1.NodeList
		pools     v1alpha1.StoragePoolList
		volumes   v1alpha1.VolumeList
		snapshots v1alpha1.SnapshotList
		pvs       corev1.PersistentVolumeList
		pvcs      corev1.PersistentVolumeClaimList
	)
	for _, list := range []client.ObjectList{&nodes, &pools, &volumes, &snapshots, &pvs, &pvcs} { // a Volume must not be older than a pool's report
		if err := c.List(ctx, list); err != nil {
			return nil, fmt.Errorf("read the cluster, which needs Cask installed and an administrator's rights: %w", err)
		}
	}
	return &recovery.State{Nodes: nodes.Items, Pools: pools.Items, Volumes: volumes.Items, Snapshots: snapshots.Items,
		PersistentVolumes: pvs.Items, Claims: pvcs.Items}, nil
}

// decide asks for another name for each claim whose name is taken.
func (j *Job) decide(ctx context.Context, state *recovery.State, answers *bufio.Scanner) (*recovery.Plan, error) {
	o, passed := j.Options, map[string]bool{}
	o.Claims = map[string]types.NamespacedName{}
	maps.Copy(o.Claims, j.Claims)
	for {
		plan, err := recovery.Decide(state, o)
		if err != nil || j.Yes || j.DryRun {
			return plan, err
		}
		i := slices.IndexFunc(plan.Volumes, func(v *recovery.Volume) bool { return v.ClaimTaken && !passed[v.Name] })
		if i < 0 {
			return plan, nil
		}
		v := plan.Volumes[i]
		j.say("Volume %s: %s.", v.Name, v.Reason)
		answer := j.ask(ctx, answers, "Another name for its claim ("+NoClaim+" for no claim, Enter to leave the volume for later): ")
		namespace, _, _ := strings.Cut(v.FormerClaim, "/")
		if answer == "" {
			passed[v.Name] = true
		} else if name, err := ParseClaim(answer, namespace); err != nil {
			j.say("%v", err)
		} else {
			o.Claims[v.Name] = name
		}
	}
}

// ParseClaim reads NAME, NAMESPACE/NAME or NoClaim.
func ParseClaim(text, namespace string) (types.NamespacedName, error) {
	if strings.TrimSpace(text) == NoClaim {
		return types.NamespacedName{}, nil
	}
	return claims.ParseName(text, namespace)
}

func (j *Job) confirm(ctx context.Context, answers *bufio.Scanner, volumes int) bool {
	answer := strings.ToLower(j.ask(ctx, answers, fmt.Sprintf("Carry this out for %s? [y/N] ", count(volumes, "volume"))))
	return answer == "y" || answer == "yes"
}

// ask returns "" at the end of the input, and after Ctrl-C.
func (j *Job) ask(ctx context.Context, answers *bufio.Scanner, question string) string {
	if ctx.Err() != nil {
		return ""
	}
	fmt.Fprint(j.Progress, question)
	answer := make(chan string, 1)
	go func() { // ends with the next line, or with the process
		answers.Scan()
		answer <- strings.TrimSpace(answers.Text())
	}()
	select {
	case <-ctx.Done():
		return ""
	case text := <-answer:
		return text
	}
}

func (j *Job) say(format string, args ...any) {
	fmt.Fprintln(j.Progress, printable(fmt.Sprintf(format, args...)))
}
