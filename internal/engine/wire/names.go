package wire

// InboxHeader is a header of outcome messages. It names the inbox in which the handlers recorded their successes: the
// schema, "@", and the database's identity, which is empty if the handler's process does not know it. A stored message
// may lack this header.
const InboxHeader = "Mesh-Inbox"

// The engine knows this much of flows.
const (
	FlowKeyHeader      = "flow-key" // marks their requests, undos and answers
	FlowOpHeader       = "flow-op"
	FlowConsumerPrefix = "flow-" // begins the consumer of a runner
	FlowTimerType      = "flow.timer"
)

// NoInbox is the value of [InboxHeader] for handlers that are not transactional.
const NoInbox = "none"

// HeaderNoRow is set to "1" on the message of a failed event whose outbox row is gone. The owner must keep the message
// unacked until the event's retry. The name is stored in messages.
const HeaderNoRow = "mesh-no-row"

// CommandOutboxes is the entry of a stored command's headers that lists its outboxes. The name is stored.
const CommandOutboxes = "jetmesh.outboxes"

// CommandCopy is the header of an outbox row that a command.Keeper has made. The name is stored.
const CommandCopy = "command-copy"

// HeaderUnowned is set on a stored message that an old release has sent while its consumer had no owner. An owner skips it,
// and gets the event from its row.
const HeaderUnowned = "mesh-unowned"
