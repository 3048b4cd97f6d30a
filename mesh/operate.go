package mesh

import (
	"context"
	"time"
)

// Subscriptions lists the subscriptions that have a durable or a checkpoint, by name.
func (m *Mesh) Subscriptions(ctx context.Context) ([]SubscriptionState, error) {
	return m.registry.Subscriptions(ctx)
}

// Subscription reads one subscription, or [ErrNoSubscription].
func (m *Mesh) Subscription(ctx context.Context, name string) (SubscriptionState, error) {
	return m.registry.Subscription(ctx, name)
}

// Durables lists the durables of all subscriptions, sorted by name, in one round trip per 256 durables. If the error is
// an [*UnansweredError], the list is valid but omits the durables that the error names.
func (m *Mesh) Durables(ctx context.Context) ([]Durable, error) {
	return m.registry.Durables(ctx)
}

// Durable looks up one durable by name, which is much cheaper than [Mesh.Durables]. found is false if no subscription
// has that durable.
func (m *Mesh) Durable(ctx context.Context, name string) (d Durable, found bool, err error) {
	return m.registry.Durable(ctx, name)
}

// Owners maps each owned consumer to its owner's durable. If the error is an [*UnansweredError], the map is valid but
// omits the consumers of the durables that the error names.
func (m *Mesh) Owners(ctx context.Context) (map[string]string, error) {
	return m.registry.Owners(ctx)
}

// PauseSubscription stops a subscription's deliveries until a future time, in all its processes and across restarts.
// Messages wait in the stream; once an owner lags by more than the relay's limit, its events wait in the outbox.
// Running handlers finish. After at most two seconds no handler starts, even for an event already fetched. An ordered
// subscription keeps its order. A new pause replaces the current one.
//
// The pause is stored in the checkpoint, so it survives a recreated durable. If another client pauses or resumes the
// durable, the admin API restores the stored state. PauseSubscription returns [ErrNoSubscription] if there is no
// durable to pause.
func (m *Mesh) PauseSubscription(ctx context.Context, name string, until time.Time) (SubscriptionState, error) {
	return m.registry.PauseSubscription(ctx, name, until, "")
}

// ResumeSubscription ends a pause. It does nothing if the subscription is not paused.
func (m *Mesh) ResumeSubscription(ctx context.Context, name string) (SubscriptionState, error) {
	return m.registry.ResumeSubscription(ctx, name)
}

// SetSubscription changes the settings of a running subscription. Its processes drain for at most wait (default 2 min),
// then continue from the same position with the new settings. It returns a [ChangeError] if a process does not
// stop in time. It needs the admin role, and is safe to call again after an error.
func (m *Mesh) SetSubscription(ctx context.Context, name string, to Settings, wait time.Duration) error {
	return m.registry.SetSubscription(ctx, name, to, wait)
}

// RenameSubscription renames a subscription, which keeps its position, failure records, open decisions and pending
// replays. Its dead letters keep the old name and are listed under both. A process that still uses the old name gets an
// error that reports the rename. While a process consumes the subscription, RenameSubscription returns [ErrInUse]
// unless force is set; with force, the events being handled run again.
//
// After a failure, call it again to resume.
func (m *Mesh) RenameSubscription(ctx context.Context, from, to string, force bool) error {
	return m.registry.RenameSubscription(ctx, from, to, force)
}

// RefilterSubscription changes the consumers of a subscription. Call it before deploying code that has the new
// consumers.
//
// A durable has one position for all its consumers and cannot be rewound. So the durable is recreated at its
// checkpoint, or at the first stored message of an added consumer if that is earlier. The other consumers' events from
// that position on are handled again; the result again is their number.
//
// A consumer dropped from an owner is free for another owner, which starts at the consumer's oldest stored event. To
// hand a consumer over without repeating events, use outbox's Operator.Move.
func (m *Mesh) RefilterSubscription(ctx context.Context, name string, consumers []string, o RefilterOptions) (again uint64, err error) {
	return m.registry.RefilterSubscription(ctx, name, consumers, o)
}

// RemoveSubscription is [Mesh.EndSubscription] without the report of deleted data.
func (m *Mesh) RemoveSubscription(ctx context.Context, name string, o RemoveOptions) error {
	return m.registry.RemoveSubscription(ctx, name, o)
}

// EndSubscription deletes a subscription's durable and releases its name and consumers. Unless o.Forget is set, its
// checkpoint, failure records and dead letters remain, and a later subscription of the same name resumes at the
// checkpoint. An earlier owner of its consumers that returns resumes there too.
//
// New events for an owner's consumers wait in the outbox until they have an owner again, and their failures remain in
// the outbox rows. A [Tap] gets no further copies, and the relays skip those that it has not handled.
//
// After a failure, call it again to resume.
func (m *Mesh) EndSubscription(ctx context.Context, name string, o RemoveOptions) (done Ended, err error) {
	return m.registry.EndSubscription(ctx, name, o)
}

// Place claims the names and consumers of subs and creates their durables, without running a handler. From then on the
// server tracks their positions. A new subscriber also subscribes to its topics. Of an existing durable, only the order changes.
func (m *Mesh) Place(ctx context.Context, subs ...Subscription) error {
	merged, err := merge(subs, m.cfg)
	if err != nil {
		return err
	}
	return m.pool.Place(ctx, merged)
}
