package moverd

import "github.com/cask-storage/cask/internal/app/moverd/task"

// commands has the subcommands by name. A name is also the value of a label.
var commands = map[string]task.Command{}
