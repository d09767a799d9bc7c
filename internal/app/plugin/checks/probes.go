package checks

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/internal/rules/findings"
	"github.com/cask-storage/cask/internal/rules/preflight"
)

const (
	pollInterval = 500 * time.Millisecond
	// finishTimeout bounds each request that goes on after Ctrl-C.
	finishTimeout = 15 * time.Second
)

// prober runs the probe pods of one preflight.
type prober struct {
	client   client.Client
	options  Options
	state    *preflight.State
	template *corev1.Pod
	name     string // of this run; the start of its pods' names

	mu   sync.Mutex
	left *findings.Set // gets what could not be deleted
}

// probeNodes fills in the facts of the nodes, or why there are none.
func (g *gatherer) probeNodes(ctx context.Context, found *findings.Set) {
	var nodes []*preflight.Node
	for i := range g.state.Nodes {
		if n := &g.state.Nodes[i]; n.CanProbe() {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return
	}
	p := &prober{client: g.client, options: g.options, state: g.state, template: buildPod(g.options, g.state, g.attachPod),
		name: probeName + "-" + strings.ToLower(rand.Text()[:8]), left: found}
	if g.state.NoProbes = g.findObstacle(ctx, p); g.state.NoProbes != nil {
		return
	}
	var err error
	if g.noNamespace {
		ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: p.name, Labels: map[string]string{labelComponent: probeName, labelPodSecurity: "privileged"}}}
		defer p.remove(ctx, ns)
		err = p.moveTo(ctx, ns)
	}
	if err == nil { // one refusal says more than one for each node
		err = p.create(ctx, p.buildPodFor(nodes[0], 0), client.DryRunAll)
	}
	if err != nil {
		g.state.NoProbes = &preflight.Failure{Cause: preflight.Refused, Detail: err.Error()}
		return
	}
	p.probeAll(ctx, nodes)
}

// findObstacle returns why no probe can run, or nil. A user who could not delete the pods creates none.
func (g *gatherer) findObstacle(ctx context.Context, p *prober) *preflight.Failure {
	if p.template == nil {
		return &preflight.Failure{Cause: preflight.NoImage}
	}
	var rights []right
	namespace := g.state.Namespace
	if g.noNamespace {
		namespace, rights = p.name, []right{{Verb: "create", Resource: "namespaces"}, {Verb: "delete", Resource: "namespaces"}}
	}
	for _, verb := range []string{"create", "get", "delete"} {
		rights = append(rights, right{Verb: verb, Resource: "pods", Namespace: namespace})
	}
	if denied := g.listDenied(ctx, rights); len(denied) > 0 {
		return &preflight.Failure{Cause: preflight.NoRights, Detail: strings.Join(denied, ", ")}
	}
	return nil
}

// moveTo creates a namespace, and lets the pods run there.
func (p *prober) moveTo(ctx context.Context, ns *corev1.Namespace) error {
	p.template.Namespace = ns.Name
	if err := p.create(ctx, ns); err != nil {
		return err
	}
	// Pods are refused until their account exists, and Kubernetes creates it only a moment later.
	return client.IgnoreAlreadyExists(p.create(ctx, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ns.Name, Name: "default"}}))
}

func (p *prober) buildPodFor(n *preflight.Node, number int) *corev1.Pod {
	pod := p.template.DeepCopy()
	pod.Name, pod.Spec.NodeName = fmt.Sprintf("%s-%d", p.name, number), n.Name
	for _, pool := range p.state.PoolsOn(n) {
		pod.Spec.Containers[0].Args = append(pod.Spec.Containers[0].Args, "--pool-dir="+escapeArgument(pool.Spec.Directory))
	}
	return pod
}

func (p *prober) probeAll(ctx context.Context, nodes []*preflight.Node) {
	fmt.Fprintf(p.options.Progress, "Probing nodes with privileged pods in the namespace %s: %d\n", p.template.Namespace, len(nodes))
	var group errgroup.Group
	group.SetLimit(p.options.Parallel)
	for i, n := range nodes {
		group.Go(func() error { // ends with the node's timeout; Wait waits
			p.probe(ctx, n, p.buildPodFor(n, i))
			return nil
		})
	}
	_ = group.Wait() // failures are in the nodes
}

// probe runs one pod, and writes the result into its node.
func (p *prober) probe(ctx context.Context, n *preflight.Node, pod *corev1.Pod) {
	if ctx.Err() != nil {
		n.Failure = &preflight.Failure{Cause: preflight.OutOfTime}
		return
	}
	defer p.remove(ctx, pod) // also after an error, because the pod may exist all the same
	start := time.Now()
	if err := p.create(ctx, pod); err != nil {
		n.Failure = &preflight.Failure{Cause: preflight.Refused, Detail: describeStatus(pod, "refused", err.Error())}
		return
	}
	n.Facts, n.Failure = p.await(ctx, pod)
	// The creation time is from the API server's clock, rounded down to a second.
	n.Earliest = pod.CreationTimestamp.Time
	n.Latest = n.Earliest.Add(time.Second + time.Since(start))
}

// await polls a pod until it has an outcome, or the time is over.
func (p *prober) await(ctx context.Context, pod *corev1.Pod) (*preflight.Facts, *preflight.Failure) {
	limited, cancel := context.WithTimeout(ctx, p.options.NodeTimeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	last := "the pod is Pending"
	for {
		select {
		case <-tick.C:
		case <-limited.Done():
			if ctx.Err() != nil {
				return nil, &preflight.Failure{Cause: preflight.OutOfTime}
			}
			return nil, &preflight.Failure{Cause: preflight.DidNotStart, Detail: fmt.Sprintf("after %s: %s", p.options.NodeTimeout, cmp.Or(p.findWarning(ctx, pod), last))}
		}
		var now corev1.Pod
		switch err := p.client.Get(limited, client.ObjectKeyFromObject(pod), &now); {
		case apierrors.IsNotFound(err):
			return nil, &preflight.Failure{Cause: preflight.DidNotStart, Detail: "the pod was deleted"}
		case err == nil:
			if facts, failure := readOutcome(&now); facts != nil || failure != nil {
				return facts, failure
			}
			last = "the pod is " + cmp.Or(findWaiting(&now).Reason, string(now.Status.Phase))
		case limited.Err() == nil:
			last = describeStatus(pod, "the pod cannot be read", err.Error())
		}
	}
}

// findWarning returns the last warning about a pod, or nothing. Only events say why a sandbox or a mount fails.
func (p *prober) findWarning(ctx context.Context, pod *corev1.Pod) string {
	var events corev1.EventList
	err := p.client.List(ctx, &events, client.InNamespace(pod.Namespace), client.MatchingFields{"involvedObject.name": pod.Name, "type": corev1.EventTypeWarning})
	if err != nil || len(events.Items) == 0 {
		return ""
	}
	last := events.Items[len(events.Items)-1]
	return describeStatus(pod, last.Reason, last.Message)
}

// create is not interrupted by Ctrl-C. Otherwise the object could appear after its deletion.
func (p *prober) create(ctx context.Context, o client.Object, options ...client.CreateOption) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	return p.client.Create(ctx, o, options...)
}

// remove deletes an object, also after Ctrl-C. It does not wait for a kubelet, which may be gone.
func (p *prober) remove(ctx context.Context, o client.Object) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	err := client.IgnoreNotFound(p.client.Delete(ctx, o, client.GracePeriodSeconds(0)))
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.left.Add(findings.Problem{Severity: findings.Warning, Check: "ProbeLeft", Kind: "Object", What: "These pods or namespaces of the probe could not be deleted.",
		Remedy: fmt.Sprintf("`kubectl delete pods,namespaces --all-namespaces -l %s=%s`", labelComponent, probeName)},
		findings.Object{Name: o.GetName(), Detail: describeStatus(o, "not deleted", err.Error())})
}
