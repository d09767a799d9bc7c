package main

import (
	"fmt"
	"io"

	"github.com/cask-storage/cask/controllers"
)

// checkLimits refuses a memory request above its limit. The API server would refuse every
// pod with it. The error is also written to out, as those of the flags are.
func checkLimits(s controllers.Settings, out io.Writer) error {
	for _, of := range []struct {
		name   string
		limits controllers.Limits
	}{{"replica", s.ReplicaLimits}, {"target", s.TargetLimits}, {"ioc", s.IOCLimits}, {"mover", s.MoverLimits}, {"share", s.ShareLimits}} {
		request, limit := of.limits.Memory, of.limits.MemoryLimit
		if request.Cmp(limit) > 0 {
			err := fmt.Errorf("--%s-memory %s is more than --%s-memory-limit %s: raise the limit, or request less", of.name, request.String(), of.name, limit.String())
			fmt.Fprintln(out, err)
			return err
		}
	}
	return nil
}
