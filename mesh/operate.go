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

// Durables lists the durables of all subscriptions, by name. One listing is one round trip per 256
// durables of the stream. With an [*UnansweredError] the list is valid and lacks those named there.
func (m *Mesh) Durables(ctx context.Context) ([]Durable, error) {
	return m.registry.Durables(ctx)
}

// Durable looks up the durable of a name: for a few of them that is much cheaper than [Mesh.Durables]. found is false if the
// subscriptions have none of that name.
func (m *Mesh) Durable(ctx context.Context, name string) (d Durable, found bool, err error) {
	return m.registry.Durable(ctx, name)
}

// Owners lists the consumers that have an owner, and the owner's durable. With an [*UnansweredError]
// the list is valid and lacks the consumers of the durables that the error names.
func (m *Mesh) Owners(ctx context.Context) (map[string]string, error) {
	return m.registry.Owners(ctx)
}

// Gaps lists the ranges of events that a tap has missed, the oldest first; see [Gap].
func (m *Mesh) Gaps(ctx context.Context, subscription string) ([]Gap, error) {
	return m.registry.Gaps(ctx, subscription)
}

// PauseSubscription stops a subscription's deliveries until a time in the future, for all its processes and across their
// restarts; messages wait in the stream, and an owner's rows in the outbox once it lags by more than the relay's bound.
// Running handlers finish. Within two seconds no process starts another, not even for an event that it has already fetched, and an
// ordered subscription keeps its order. A new pause replaces the current one.
//
// The pause is kept in the checkpoint, and the durable follows it even after being recreated, or paused or resumed by another
// client: the admin API sees to that. The error is [ErrNoSubscription] where no durable is there to pause.
func (m *Mesh) PauseSubscription(ctx context.Context, name string, until time.Time) (SubscriptionState, error) {
	return m.registry.PauseSubscription(ctx, name, until)
}

// ResumeSubscription ends a pause; without one it changes nothing.
func (m *Mesh) ResumeSubscription(ctx context.Context, name string) (SubscriptionState, error) {
	return m.registry.ResumeSubscription(ctx, name)
}

// SetSubscription changes the settings of a subscription while it runs: its processes drain, for at most wait (default 2 min), and go
// on with the new ones. Its place stays. It returns a [ChangeError] while a process of an older release runs the subscription, and
// where it would take the order from a process whose code asks for it. It needs the admin role, and may be run again after an error.
func (m *Mesh) SetSubscription(ctx context.Context, name string, to Settings, wait time.Duration) error {
	return m.registry.SetSubscription(ctx, name, to, wait)
}

// RenameSubscription gives a subscription another name. Its place, failure records, open decisions
// and replays under way go along; its dead letters keep the old name and are listed under both. A
// process that still runs it under the old name gets an error that says so. It refuses with [ErrInUse] while
// the subscription is consumed, unless forced: then the events being handled run again.
//
// After a failure, call it again to resume.
func (m *Mesh) RenameSubscription(ctx context.Context, from, to string, force bool) error {
	return m.registry.RenameSubscription(ctx, from, to, force)
}

// RefilterSubscription changes the consumers of a subscription, before processes start whose code has
// the new ones. A durable has one place in the stream for all its consumers, and it cannot be moved
// back: so it is made again at its checkpoint or, where messages of an added consumer are stored below it, at
// the first of those. The other consumers' handled events from there on are repeated; the result again is their number.
// An owner's consumers that are dropped are free for another owner, who begins with all that is stored of them:
// outbox's Operator.Move hands them over without repeating anything.
func (m *Mesh) RefilterSubscription(ctx context.Context, name string, consumers []string, o RefilterOptions) (again uint64, err error) {
	return m.registry.RefilterSubscription(ctx, name, consumers, o)
}

// RemoveSubscription is [Mesh.EndSubscription] without the report of deleted data.
func (m *Mesh) RemoveSubscription(ctx context.Context, name string, o RemoveOptions) error {
	return m.registry.RemoveSubscription(ctx, name, o)
}

// EndSubscription deletes a subscription's durable and gives its name and consumers free. Its
// checkpoint stays, and a subscription of the same name goes on from there; so do its records and dead
// letters, unless all is to be forgotten. New events of an owner's consumers wait in the outbox
// until they have an owner again, and their failures remain in the outbox rows.
//
// After a failure, call it again to resume.
func (m *Mesh) EndSubscription(ctx context.Context, name string, o RemoveOptions) (done Ended, err error) {
	return m.registry.EndSubscription(ctx, name, o)
}

// Place claims the names and consumers of subscriptions and makes their durables, without running a handler. From then on the
// server keeps their place. Durables that exist stay as they are.
func (m *Mesh) Place(ctx context.Context, subs ...Subscription) error {
	merged, err := merge(subs)
	if err != nil {
		return err
	}
	return m.pool.Place(ctx, merged)
}
