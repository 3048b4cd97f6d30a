package outbox

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// An Operator does from Go what the admin API and the jetmesh command do. It needs the admin role. Its methods are safe for
// concurrent use.
//
// A decision about an event raises its generation, so attempts that are still running no longer change it. Of two
// conflicting decisions one wins, and the other is [Refused].
type Operator struct {
	DB     *pgxpool.Pool // the methods for subscriptions and streams need none
	Mesh   *mesh.Mesh
	Schema Schema // default "mesh"
}

func (o Operator) inner() operator.Operator {
	return operator.Operator{DB: o.DB, Mesh: o.Mesh, Schema: operator.Schema(o.Schema)}
}

// An Action says who takes a decision and why. Both are stored in the failure record.
type Action struct {
	By, Reason string
	// ResetRetries gives a replayed event a fresh budget of retries. Without it an exhausted event gets one more attempt.
	ResetRetries bool
	// ErrorCode and ErrorMessage of an event that is marked failed; default "operator".
	ErrorCode, ErrorMessage string
}

func decide(ctx context.Context, op func(context.Context, string, operator.Action) (store.Row, error), id string, a Action) (Row, error) {
	row, err := op(ctx, id, operator.Action{By: a.By, Reason: a.Reason, ResetRetries: a.ResetRetries, ErrorCode: a.ErrorCode, ErrorMessage: a.ErrorMessage})
	return Row(row), err
}

// Refused reports whether a decision has failed because of its event, such as its state, and not because of a server.
func Refused(err error) bool { return operator.Refused(err) }

// Replay delivers a failed or skipped event again, to the subscription that owns its consumer. The event keeps its
// RetryCount. Replay refuses an event that was sent before if its consumer no longer has an owner. If the owner is
// merely not running, the event waits.
func (o Operator) Replay(ctx context.Context, id string, a Action) (Row, error) {
	return decide(ctx, o.inner().Replay, id, a)
}

// Skip marks an event that is not handled as skipped, so it is not delivered again. A running handler may finish;
// the event stays skipped. A flow that misses a reply or an awaited event this way is flagged when it ends.
func (o Operator) Skip(ctx context.Context, id string, a Action) (Row, error) {
	return decide(ctx, o.inner().Skip, id, a)
}

// Fail marks an event as failed, as a failed attempt does: RetryCount increases by 1, and the event is retried if it
// has retries left.
func (o Operator) Fail(ctx context.Context, id string, a Action) (Row, error) {
	return decide(ctx, o.inner().Fail, id, a)
}

// Dispatch marks an event as done.
func (o Operator) Dispatch(ctx context.Context, id string, a Action) (Row, error) {
	return decide(ctx, o.inner().Dispatch, id, a)
}

// Get is [Get], and also returns the failure record of the event's owner, or nil if there is none.
func (o Operator) Get(ctx context.Context, id string) (Row, []Attempt, *meshtype.Record, error) {
	row, attempts, record, err := o.inner().Get(ctx, id)
	return Row(row), attemptsOf(attempts), record, err
}

// A Database locates an outbox, or the inbox of handlers made with [Handle]. A zero field defaults to the [Operator]'s.
type Database struct {
	DB     *pgxpool.Pool
	Schema Schema
}

func (d Database) inner() operator.Database {
	return operator.Database{DB: d.DB, Schema: operator.Schema(d.Schema)}
}

// MoveOptions name the databases that [Operator.Move] uses. Leave it zero if everything is in the operator's database.
type MoveOptions struct {
	Inbox    Database   // database of the former owner's [Handle] handlers
	ToInbox  Database   // database of the new owner's transactional handlers; default Inbox
	NoInbox  bool       // set it if the handlers are not transactional, and so have no inbox; or if From is To, and Inbox is gone
	Outboxes []Database // other outboxes that write events for either subscription
}

// Moved is the result of [Operator.Move].
type Moved struct {
	mesh.Moved
	Notes int64 // inbox notes copied by this call
}

// Move transfers consumers to another owner while the mesh runs, and copies the inbox notes of their [Handle] handlers.
// Both subscriptions pause for a few seconds. The new owner receives exactly the events that the former owner has not
// settled, in stream order and with their failure records. Running processes continue with their subscription's new
// consumers, whatever their code declares. The notes under the former name stay until their retention ends.
//
// A subscription with transactional handlers is bound to its database; see [mesh.Subscription].AnyDatabase. If From and To
// are equal, Move binds it to ToInbox, which must be set. Its processes there then take the events, and all others wait.
//
// Move needs the admin role. It checks databases and privileges before it pauses anything. After an error, either
// nothing has changed, or the error says to run the same move again.
func (o Operator) Move(ctx context.Context, mv mesh.Move, opts MoveOptions) (Moved, error) {
	moved, err := o.inner().Move(ctx, mv, operator.MoveOptions{
		Inbox: opts.Inbox.inner(), ToInbox: opts.ToInbox.inner(), NoInbox: opts.NoInbox, Outboxes: convert(opts.Outboxes, Database.inner),
	})
	return Moved(moved), err
}

// PauseSubscription stops a subscription's deliveries until a future time, at most a year ahead, in all its processes and
// across restarts. Messages wait in the stream; once an owner lags by more than the relay's limit, its events wait in the
// outbox. Running handlers finish. After at most two seconds no handler starts, even for an event already fetched. An ordered
// subscription keeps its order. A new pause replaces the current one.
//
// The pause survives a recreated durable. If another client pauses or resumes the durable, the admin API restores the
// stored state. PauseSubscription returns [mesh.ErrNoSubscription] if there is no durable to pause.
func (o Operator) PauseSubscription(ctx context.Context, name string, until time.Time) error {
	_, err := engine.Of(o.Mesh).Registry.PauseSubscription(ctx, name, until, "")
	return err
}

// ResumeSubscription ends a pause. It does nothing if the subscription is not paused.
func (o Operator) ResumeSubscription(ctx context.Context, name string) error {
	_, err := engine.Of(o.Mesh).Registry.ResumeSubscription(ctx, name)
	return err
}

// SetSubscription changes the settings of a running subscription. Its processes drain for at most wait (default 2 min),
// then continue from the same position with the new settings. It returns a [*mesh.ChangeError] if a process does not
// stop in time. It needs the admin role, and is safe to call again after an error.
func (o Operator) SetSubscription(ctx context.Context, name string, to mesh.Settings, wait time.Duration) error {
	return engine.Of(o.Mesh).Registry.SetSubscription(ctx, name, to, wait)
}

// Blocked lists the aggregates of an ordered subscription that wait behind a retrying event, longest blocked first. It
// reads the failure records in NATS. The events that wait are in their outbox; see [Schema.HeldAggregates].
func (o Operator) Blocked(ctx context.Context, subscription string) ([]meshtype.BlockedKey, error) {
	return engine.Of(o.Mesh).Ledger.Blocked(ctx, subscription)
}

// ApplyTopology creates missing streams and buckets, and verifies the existing ones, as `jetmesh topology apply` does. Its
// error names each stream that differs. It needs the admin role.
func (o Operator) ApplyTopology(ctx context.Context, t mesh.Topology) error {
	return engine.Of(o.Mesh).Topology.ApplyTopology(ctx, t)
}
