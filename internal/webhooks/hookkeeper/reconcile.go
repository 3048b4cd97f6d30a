package hookkeeper

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	failureview "jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/retry"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// A Keeper maintains the routers, queues and durables of webhook endpoints that operators created. It refills from
// the outbox the events that a queue has missed, and cleans up after removed endpoints.
type Keeper struct {
	deps Deps
	log  zerolog.Logger

	checkpoint atomic.Pointer[checkpoint] // the latest that this server has stored
	converted  atomic.Bool                // convertOwedReplays has succeeded
	scannedAt  atomic.Int64               // when warnOfPurge last read the rows, in Unix seconds
}

// Deps are the parts of an admin server that a [Keeper] uses.
type Deps struct {
	DB             *pgxpool.Pool
	Schema         outbox.Schema
	Mesh           *mesh.Mesh
	Operator       operator.Operator
	Failures       *failureview.View
	Backup         *backup.Backup // may be nil
	Endpoints      endpoints.Registry
	EndpointStates webhook.States
	Bucket         engine.Documents // of the admin API
	Outboxes       Outboxes
}

// Outboxes tells the source ids of a mesh's outboxes.
type Outboxes interface {
	// OwnSources returns those of the server's outbox, the current one first.
	OwnSources(context.Context) ([]string, error)
	// OtherSources returns those that are known from other admin servers or from relays. They may repeat, or be its own.
	OtherSources(context.Context) ([]string, error)
	// IsUnadopted reports whether the server's database is a copy that no operator has adopted.
	IsUnadopted(context.Context) (bool, error)
}

// New returns a Keeper. Run both [Keeper.Run] and [Keeper.WatchQueues].
func New(d Deps, log zerolog.Logger) *Keeper {
	return &Keeper{deps: d, log: log}
}

// reconcileInterval bounds how long an enabled endpoint waits for a refill.
const reconcileInterval = 15 * time.Second

// Run calls Reconcile every reconcileInterval until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	for range retry.NowAndEvery(ctx, reconcileInterval) {
		if err := k.Reconcile(ctx); err != nil && ctx.Err() == nil {
			k.log.Debug().Err(err).Msg("reconcile the queues of webhook endpoints")
		}
	}
	return nil
}

// Reconcile compares the routers and queues with the endpoints once, and takes the next step for each that differs.
func (k *Keeper) Reconcile(ctx context.Context) error {
	if err := k.deps.Endpoints.InheritTypes(ctx, k.receivedTypes); err != nil && ctx.Err() == nil {
		k.log.Debug().Err(err).Msg("store the types that tenants' webhook endpoints have received")
	}
	subs, err := engine.Of(k.deps.Mesh).Registry.Subscriptions(ctx)
	if err != nil {
		return err
	}
	states, err := k.deps.EndpointStates.All(ctx)
	if err != nil {
		return err
	}
	queues, err := hookqueue.Of(k.deps.Mesh).List(ctx)
	if err != nil {
		return err
	}
	declared, err := engine.Of(k.deps.Mesh).Registry.Taps(ctx)
	if err != nil {
		return err
	}
	list, err := k.deps.Endpoints.Current(ctx) // read after the subscriptions, so that a new endpoint's queue does not look orphaned
	if err != nil {
		return err
	}
	byName, awaitsChoice := map[string]*meshtype.SubscriptionState{}, map[string]bool{}
	for i := range subs {
		byName[subs[i].Name] = &subs[i]
	}
	for _, st := range states {
		awaitsChoice[st.Subscription] = !st.Unsent.TenantsSince.IsZero() && st.Unsent.ChosenAt.IsZero()
		if byName[st.Subscription] == nil {
			byName[st.Subscription] = new(meshtype.SubscriptionState)
		}
	}
	for _, name := range slices.AppendSeq(k.deps.Failures.Subscriptions(), maps.Keys(queues)) { // a delivery may have left a failure record after its endpoint was removed
		if byName[name] == nil {
			byName[name] = new(meshtype.SubscriptionState)
		}
	}
	note := func(err error, name string) {
		if err != nil && ctx.Err() == nil {
			k.log.Debug().Err(err).Str("subscription", name).Msg("reconcile the queue of a webhook endpoint")
		}
	}
	lost, known, err := k.lostEndpoints(ctx)
	if known {
		err = k.deps.Endpoints.SyncTopics(ctx, lost...)
	}
	note(err, "")
	note(k.convertSharedGaps(ctx, list), "")
	note(k.warnOfPurge(ctx, list, states), "")
	if !k.converted.Load() {
		err := k.convertOwedReplays(ctx, list)
		k.converted.Store(err == nil)
		note(err, "")
	}
	routed := map[string]bool{}
	for _, e := range list {
		name := endpoints.SubscriptionOf(e.ID)
		if awaitsChoice[name] && !e.Undecided() {
			note(k.deps.EndpointStates.NoteChoice(ctx, name, endpoints.StateKey), name)
		}
		sub := byName[name]
		delete(byName, name)
		_, hasQueue := queues[name]
		placed := e.Queued() || sub != nil && sub.Durable != nil
		for _, consumer := range e.Consumers {
			if router := endpoints.RouterOf(consumer); e.Queued() && !routed[router] {
				routed[router] = true
				own := taps.RouterConsumer(consumer)
				placed = placed && byName[router] != nil && byName[router].Durable != nil && (own == consumer || len(declared[own].Types) > 0)
			}
		}
		if !placed || e.Queued() && !hasQueue {
			note(k.deps.Endpoints.Place(ctx, e), name)
		}
	}
	for name := range byName {
		if _, ofEndpoint := endpoints.IDOf(name); ofEndpoint {
			_, hasQueue := queues[name]
			note(k.remove(ctx, name, hasQueue), name)
		}
	}
	if known {
		note(k.removeRouters(ctx, slices.Concat(list, lost), subs, declared), "")
	}
	return ctx.Err()
}

// lostEndpoints returns the endpoints that NATS lacks for now. They keep their topics and routers, or their events would
// not be copied. They are not known until a checkpoint names them.
func (k *Keeper) lostEndpoints(ctx context.Context) (list []*endpoints.Endpoint, known bool, err error) {
	stream, err := hookqueue.Of(k.deps.Mesh).StreamState(ctx)
	c := k.checkpoint.Load()
	if err == nil && c == nil {
		c, err = k.loadCheckpoint(ctx)
	}
	var lost map[string]*endpoints.Endpoint
	if err == nil && c.owes() {
		lost, err = k.deps.Backup.Endpoints(ctx)
	}
	if err != nil || c.revision > 0 && !stream.Continues(c.Run) {
		return nil, false, err
	}
	maps.DeleteFunc(lost, func(_ string, e *endpoints.Endpoint) bool { return !c.isOwed(e) })
	return slices.Collect(maps.Values(lost)), true, nil
}

// remove deletes a queue or an owner with its failure records and its delivery log. It fails while a process still runs the owner, and
// the next Reconcile tries again. An owner's checkpoint and failure records stay until its consumer has another owner,
// which would otherwise be sent the handled and skipped events.
func (k *Keeper) remove(ctx context.Context, name string, queued bool) error {
	id, _ := endpoints.IDOf(name)
	if _, err := k.deps.Endpoints.Get(ctx, id); !errors.Is(err, endpoints.ErrNotFound) { // confirm the removal: the list may be stale, and its position cannot be restored
		return err
	}
	if k.deps.Backup != nil { // an endpoint that still has its copy is lost, and comes back
		if copied, err := k.deps.Backup.Document(ctx, backup.Endpoint, id); copied != nil || err != nil {
			return err
		}
	}
	if queued {
		if err := hookqueue.Of(k.deps.Mesh).Remove(ctx, name); err != nil {
			return err
		}
	}
	s, err := engine.Of(k.deps.Mesh).Registry.Subscription(ctx, name)
	if err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
		return err
	}
	forget := true
	if s.Kind == meshtype.KindOwner && len(s.Consumers) == 1 {
		owner, err := engine.Of(k.deps.Mesh).Registry.ClaimedBy(ctx, s.Consumers[0])
		if err != nil || owner == "" && s.Durable == nil {
			return err
		}
		forget = owner != "" && owner != name
	}
	done, err := engine.Of(k.deps.Mesh).Registry.EndSubscription(ctx, name, meshtype.RemoveOptions{Forget: forget})
	if err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
		return err
	}
	if forget {
		k.deps.Failures.Forget(name)
		k.log.Info().Str("endpoint", id).Int("records", done.Records).Int("dead_letters", done.DeadLetters).Msg("deleted the failure records and dead letters of a removed webhook endpoint")
	}
	if err := (endpoints.Attempts{Mesh: k.deps.Mesh}).Forget(ctx, id); err != nil {
		return err
	}
	return k.deps.EndpointStates.Forget(ctx, name, endpoints.StateKey)
}
