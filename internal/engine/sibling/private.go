package sibling

import "context"

// A public package stores here, when it is initialised, a value whose methods reach its unexported parts. So its own
// API needs no name for them. The packages in the comments give the values their types, and describe the methods.
var (
	Mesh   any // internal/private/meshaccess
	Outbox any // internal/private/outboxaccess
	Notify any // admin/internal/notifyaccess
	Admin  any // cmd/jetmesh/internal/direct

	Command any // admin
)

// CommandOutboxes is the entry of a stored command's headers that lists its outboxes. The name is stored.
const CommandOutboxes = "jetmesh.outboxes"

// CommandCopy is the header of an outbox row that a [CommandKeeper] has made. The name is stored.
const CommandCopy = "command-copy"

// A CommandKeeper copies compensation commands to an outbox; see saga/command/keeper.go.
type CommandKeeper interface {
	Keep(ctx context.Context, id string) (revision uint64, err error)
	Run(ctx context.Context) error
}
