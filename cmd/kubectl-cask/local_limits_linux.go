package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cask-storage/cask/internal/rules/settings"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/local"
)

func localLimits(b *background) *cobra.Command {
	return &cobra.Command{Use: "limits [NAME=VALUE... | none]", Short: "Show or replace the limits of IOPS and bandwidth",
		Example: "  cask local limits maxIops=2000 maxWriteBps=50Mi burst=10s\n  cask local limits none",
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := bounded(c)
			defer cancel()
			if len(args) > 0 {
				wanted, err := parseLimits(args)
				if err != nil {
					return err
				}
				if err := local.SetLimits(ctx, b.dir, wanted); err != nil {
					return err
				}
			}
			l, err := local.ReadLimits(ctx, b.dir)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "limits    %v\n", l)
			return err
		}}
}

func parseLimits(args []string) (block.Limits, error) {
	if len(args) == 1 && strings.EqualFold(args[0], "none") {
		return block.Limits{}, nil
	}
	values := map[string]string{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok {
			return block.Limits{}, fmt.Errorf("%q is not of the form NAME=VALUE, such as maxIops=2000", arg)
		}
		values[name] = value
	}
	return settings.ParseLimits(values)
}
