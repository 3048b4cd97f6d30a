package sibling

import (
	"context"
	"errors"
	"fmt"
)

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
	// Inbox returns the value of [InboxHeader] for the handler's outcomes.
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

// ErrOutage marks the postponement of an event whose database failed before its handler was called. The message is
// handed back, so that the row and the attempt's number stay as they are.
var ErrOutage = errors.New("the handler cannot use its database")

// ErrAwaitsRepair is the [ErrOutage] of a database that works, but may have gone back in time.
var ErrAwaitsRepair = fmt.Errorf("%w: it may have gone back in time", ErrOutage)

// A Connection is held for one run of a handler.
type Connection interface {
	// Attach returns a context that carries the connection to the handler.
	Attach(ctx context.Context) context.Context
	Release()
}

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

// ErrNotCalled marks the postponement of an event whose attempt ended before its handler was called.
var ErrNotCalled = errors.New("the handler was not called")

// A Repeat describes the earlier event whose note has the key of another.
type Repeat struct {
	EventID string
	Digest  *int64 // an action.Digest; nil in a note without checksums
}

// A Recall checks again what allowed an attempt, once the attempt has waited for its inbox note. It also hears how the
// attempt goes on.
type Recall interface {
	// AwaitRate waits until the subscription's rate allows the handler to start.
	AwaitRate(context.Context)
	// BeforeNote records that the attempt may wait for its note.
	BeforeNote()
	// AfterNote records that the wait for the note is over. It then waits while the handler hangs on the same event in this
	// process.
	AfterNote(context.Context) error
	// IsWithdrawn reports whether an operator has withdrawn the event, by a decision or a pause.
	IsWithdrawn(context.Context) bool
	// NoteCommitting records that the handler has succeeded, so that a slow commit is not taken for its hang.
	NoteCommitting()
	// NoteEffect records that the handler has committed, with a note under this key. found says that an earlier run has.
	NoteEffect(key string, found bool)
	// NoteRepeat records that the handler was not called, because the event's key has another event's note.
	NoteRepeat(Repeat)
	// SetApart gives the event's context a suffix, if the earlier event, which has had its key for another tenant or
	// aggregate, is of the same outbox.
	SetApart(context.Context, Repeat) (bool, error)
	// ComparesMark reports whether the attempt must call AwaitsRepair.
	ComparesMark() bool
	// AwaitsRepair reports whether the handler must not run, because its database may have gone back in time, or may not be
	// the one that the subscription is bound to.
	AwaitsRepair(context.Context, Session) bool
	// CheckFence returns an error if the event may clash with the earlier one, whose fence has stopped it.
	CheckFence(context.Context, Repeat) error
}

// A Session is the connection on which a handler is about to run.
type Session interface {
	// ID differs for a new connection. It is "" if the driver hides the connection.
	ID() string
	// QueryRow is [Database.QueryRow] in the handler's transaction. An error leaves that transaction usable.
	QueryRow(ctx context.Context, statement string, args []any, dest ...any) error
}

// RecallOf returns the [Recall] of ctx, or nil.
func RecallOf(ctx context.Context) Recall {
	r, _ := ctx.Value(recallKey{}).(Recall)
	return r
}

type recallKey struct{}

// WithRecall returns the context of an attempt that may wait for its inbox note.
func WithRecall(ctx context.Context, r Recall) context.Context {
	return context.WithValue(ctx, recallKey{}, r)
}

// AwaitRate asks the [Recall] of ctx, if it has one.
func AwaitRate(ctx context.Context) {
	if r, ok := ctx.Value(recallKey{}).(Recall); ok {
		r.AwaitRate(ctx)
	}
}

// BeforeNote tells the [Recall] of ctx, if it has one.
func BeforeNote(ctx context.Context) {
	if r := RecallOf(ctx); r != nil {
		r.BeforeNote()
	}
}

// AfterNote tells the [Recall] of an event's context, if it has one. It waits at most until ctx ends.
func AfterNote(ctx, ofEvent context.Context) error {
	if r := RecallOf(ofEvent); r != nil {
		return r.AfterNote(ctx)
	}
	return nil
}

// IsWithdrawn asks the [Recall] of ctx, if it has one.
func IsWithdrawn(ctx context.Context) bool {
	r, ok := ctx.Value(recallKey{}).(Recall)
	return ok && r.IsWithdrawn(ctx)
}

// NoteCommitting tells the [Recall] of ctx, if it has one.
func NoteCommitting(ctx context.Context) {
	if r, ok := ctx.Value(recallKey{}).(Recall); ok {
		r.NoteCommitting()
	}
}

// CodeCommittedEarly is the error code of a handler that has committed its event's inbox note, and then failed.
const CodeCommittedEarly = "committed_early"

type committedEarlyKey struct{}

// AfterEarlyCommit marks the context of an event whose last attempt failed with [CodeCommittedEarly].
func AfterEarlyCommit(ctx context.Context) context.Context {
	return context.WithValue(ctx, committedEarlyKey{}, true)
}

// FollowsEarlyCommit reports whether ctx comes from [AfterEarlyCommit].
func FollowsEarlyCommit(ctx context.Context) bool { return ctx.Value(committedEarlyKey{}) != nil }

type despiteNoteKey struct{}

// DespiteNote marks the context of an event that an operator wants to run although its key has a note.
func DespiteNote(ctx context.Context) context.Context {
	return context.WithValue(ctx, despiteNoteKey{}, true)
}

// RunsDespiteNote reports whether ctx comes from [DespiteNote].
func RunsDespiteNote(ctx context.Context) bool { return ctx.Value(despiteNoteKey{}) != nil }

type ownTransactionKey struct{}

// OwnTransaction marks the context of a transaction that is meant to commit apart from a handler's.
func OwnTransaction(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownTransactionKey{}, true)
}

// WantsOwnTransaction reports whether ctx comes from [OwnTransaction].
func WantsOwnTransaction(ctx context.Context) bool { return ctx.Value(ownTransactionKey{}) != nil }

// A Fault is a reason for which jetmesh itself postpones an event. The wait costs no attempt, but is not planned.
type Fault struct{ Err error }

func (f Fault) Error() string { return f.Err.Error() }
func (f Fault) Unwrap() error { return f.Err }
