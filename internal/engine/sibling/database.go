package sibling

import "context"

// A Database is where a handler made with outbox.Once runs its transaction. The runner waits for a connection before the
// attempt begins.
type Database interface {
	// Acquire waits for a connection until ctx ends. The handler reports an error in acquiring it. ctx must outlive the result.
	Acquire(ctx context.Context) Connection
	// Shared reports whether the database is a single connection, on which handlers take turns.
	Shared() bool
	// Inbox is the value of [InboxHeader] for the handler's outcomes.
	Inbox() string
}

// A Connection is held for one run of a handler.
type Connection interface {
	// Attach returns a context in which the handler finds the connection.
	Attach(ctx context.Context) context.Context
	Release()
}

// InboxHeader, on a message of outcomes, names the inbox in which their handlers noted their successes: the schema, "@", and the
// database's identity, which is empty if the handler's process does not know it. Older handlers send no such header.
const InboxHeader = "Mesh-Inbox"

// NoInbox is the value of [InboxHeader] for handlers that were not made with outbox.Once.
const NoInbox = "none"
