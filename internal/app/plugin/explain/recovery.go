package explain

import "github.com/cask-storage/cask/internal/rules/recovery"

// recoveryFindings names the last resort of a volume that has lost too many replicas.
func recoveryFindings(f *Facts) []Finding {
	if f.Volume == nil || f.deleting() || !recovery.NeedsRevival(&recovery.State{Nodes: f.Nodes, Pools: f.Pools}, f.Volume) {
		return nil
	}
	return one("bring them back; if they are gone for good, `kubectl cask recover "+f.Volume.Name+" --accept-loss` says what may be lost, and asks",
		"The volume cannot serve without the replicas that are lost.")
}
