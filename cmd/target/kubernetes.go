//go:build !without_kubernetes

package main

import (
	"context"
	"fmt"
	"os"

	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/authority/kube"
	"github.com/cask-storage/cask/internal/app/targetd"
	"github.com/cask-storage/cask/internal/sys/kubelogs"
)

// inCluster has the Volume keep the record.
func (o options) inCluster(c targetd.Config) (targetd.Config, error) {
	kubelogs.Use(o.Log)
	api, err := rest.InClusterConfig()
	if err != nil {
		return c, fmt.Errorf("--authority=kube is for a pod: %w", err)
	}
	v, err := kube.New(kube.Options{Config: api, Volume: o.Volume, Pod: os.Getenv("POD_NAME"), Node: os.Getenv("NODE_NAME")})
	if err != nil {
		return c, err
	}
	c.Authority, c.Keeper, c.Reporter, c.Cluster, c.Refused = v, v, v, v, kube.ErrNotAdmitted
	c.ReportThrottled, c.ReportBusy, c.AwaitSuccessor = v.ReportThrottled, v.ReportBusy, v.AwaitSuccessor
	c.Describe = v.Describe
	if pod := os.Getenv("PREDECESSOR_POD"); pod != "" {
		c.AwaitPredecessor = func(ctx context.Context) { v.AwaitRelease(ctx, pod) }
	}
	return c, nil
}
