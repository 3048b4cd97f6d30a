package handlerdb

import "context"

// A Database supplies the connection on which a handler made with outbox.Handle runs its transaction. The runner waits
// for a connection before the attempt begins.
type Database interface {
	// Acquire waits for a connection until ctx ends, also while Postgres is down. After any other error, the handler
	// reports it when it runs. ctx must outlive the Connection.
	Acquire(ctx context.Context) Connection
	// Outage returns the error for which Acquire cannot reach Postgres, or "" if it can.
	Outage() string
	// Shared reports whether the database is a single connection, on which handlers take turns.
	Shared() bool
	// Inbox returns the value of wire.InboxHeader for the handler's outcomes.
	Inbox() string
	// Name returns database.schema, or "" before a handler has learned the database's identity.
	Name() string
	// Check returns the error with which Postgres would refuse a note. A Shared database must not be asked.
	Check(ctx context.Context) error
	// Exec runs a statement in a transaction of its own, with {{schema}} replaced. A Shared database must not be asked.
	Exec(ctx context.Context, statement string, args ...any) error
	// Identity is comparable, and the same for all clients of one outbox, as far as that is known.
	Identity() any
	// TakeWrote reports whether the handler has written or published an event since the last call.
	TakeWrote() bool
	// RelayState reads whether the database needs a relay, and has had one. A Shared database must not be asked.
	RelayState(ctx context.Context) (RelayState, error)
	// QueryRow is like Exec, and scans the statement's one row. On a Shared database it takes its turn.
	QueryRow(ctx context.Context, statement string, args []any, dest ...any) error
	// TakeWroteKeyless is TakeWrote for events that a second run of the handler would write again.
	TakeWroteKeyless() bool
}

// A RelayState is the result of [Database.RelayState].
type RelayState struct {
	Outbox    string // database.schema
	Source    string
	HadRelay  bool
	HasEvents bool // or schedules
}

// A Connection is held for one run of a handler.
type Connection interface {
	// Attach returns a context that carries the connection to the handler.
	Attach(ctx context.Context) context.Context
	Release()
}

// A Session is the connection on which a handler is about to run.
type Session interface {
	// ID differs for a new connection. It is "" if the driver hides the connection.
	ID() string
	// QueryRow is [Database.QueryRow] in the handler's transaction. An error leaves that transaction usable.
	QueryRow(ctx context.Context, statement string, args []any, dest ...any) error
}
