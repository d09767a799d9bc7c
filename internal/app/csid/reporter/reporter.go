//go:build linux

// Package reporter keeps a node's report of its attachments (package attachments) up to date
// in the API server. It has no state of its own: it asks the attach agent and measures the file
// systems each time.
package reporter

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/node"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

const (
	pollInterval  = 5 * time.Second
	renewInterval = 5 * time.Minute // well within the time for which clusters keep events
	callTimeout   = 10 * time.Second
)

// Agent is the attach agent of the node.
type Agent interface {
	Identify(ctx context.Context) (agent.Identity, error)
	List(ctx context.Context) ([]agent.Info, error)
}

// Reporter writes the report when it changes, and before it expires unless it is empty.
type Reporter struct {
	Client          client.Writer
	Agent           Agent
	Measure         func(context.Context, []agent.Info) []node.Measurement
	Namespace, Node string
	Log             *slog.Logger

	written    attachments.Report
	writtenAt  time.Time
	unmeasured map[string]bool // volumes whose error has been logged
}

// Start reports until ctx is done.
func (r *Reporter) Start(ctx context.Context) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	failing := false
	for {
		err := r.update(ctx, time.Now())
		if err != nil && !failing && ctx.Err() == nil {
			r.Log.Warn("cannot report the attachments of this node; trying again", "err", err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (r *Reporter) update(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	report, err := r.gather(ctx)
	if err != nil {
		return err
	}
	if !r.isDue(report, now) {
		return nil
	}
	r.writtenAt = time.Time{} // a call that fails can still take effect
	event := report.Event(r.Namespace, now)
	err = r.Client.Patch(ctx, event, client.Merge)
	if apierrors.IsNotFound(err) {
		err = r.Client.Create(ctx, event)
	}
	if err != nil {
		return fmt.Errorf("write Event %s/%s: %w", event.Namespace, event.Name, err)
	}
	r.written, r.writtenAt = report, now
	return nil
}

func (r *Reporter) isDue(report attachments.Report, now time.Time) bool {
	age := now.Sub(r.writtenAt)
	switch {
	case r.writtenAt.IsZero():
		return true
	case reflect.DeepEqual(report, r.written):
		return age >= renewInterval && len(report.Attachments) > 0
	case differsSlightly(r.written, report):
		return age >= fallInterval
	}
	return true
}

// gather asks for the identity first: the list is then that agent's or a later one's, so it has
// all that older pods still serve.
func (r *Reporter) gather(ctx context.Context) (attachments.Report, error) {
	id, err := r.Agent.Identify(ctx)
	if err != nil {
		return attachments.Report{}, err
	}
	report := attachments.Report{Node: r.Node, Agent: id.Pod}
	all, err := r.Agent.List(ctx)
	if err != nil {
		return attachments.Report{}, err
	}
	for _, i := range all {
		volume, _ := v1alpha1.ParseHandle(i.Spec.Volume)
		report.Attachments = append(report.Attachments, attachments.Attachment{Volume: volume, HostNQN: i.Spec.HostNQN, Path: i.Path, Why: i.Why, Pod: i.Pod})
	}
	r.addFullness(ctx, report, all)
	return report, nil
}
