package moverd

import (
	"github.com/cask-storage/cask/internal/app/moverd/keep"
	"github.com/cask-storage/cask/internal/app/moverd/prove"
	"github.com/cask-storage/cask/internal/app/moverd/replicate"
	"github.com/cask-storage/cask/internal/app/moverd/serve"
	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// commands has the subcommands by name. A name is also the value of a label.
var commands = map[string]task.Command{
	mover.CommandProbe:    keep.Probe,
	mover.CommandUpload:   keep.Upload,
	mover.CommandDescribe: keep.Describe,
	mover.CommandMaintain: keep.Maintain,
	orders.Command:        replicate.Run,
	mover.CommandServe:    serve.Run,

	proof.CommandVerify:  prove.Verify,
	proof.CommandCompare: prove.Compare,
}
