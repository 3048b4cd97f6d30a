package hooktaps

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/backup"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook/endpoints"
)

// A Reconciler maintains the routers, queues and durables of webhook endpoints that operators created. It refills from
// the outbox the events that a router or a full queue has missed, and cleans up after removed endpoints.
type Reconciler struct {
	deps *handler.Deps
	log  zerolog.Logger

	checkpoint atomic.Pointer[checkpoint] // the latest that this server has stored
	converted  atomic.Bool                // convertOwedReplays has succeeded
	scannedAt  atomic.Int64               // when warnOfPurge last read the rows, in Unix seconds
}

// NewReconciler returns a Reconciler. Run both [Reconciler.Run] and [Reconciler.WatchQueues].
func NewReconciler(d *handler.Deps, log zerolog.Logger) *Reconciler {
	return &Reconciler{deps: d, log: log}
}

// reconcileInterval bounds how long an enabled endpoint waits for a refill.
const reconcileInterval = 15 * time.Second

// Run calls Reconcile every reconcileInterval until ctx ends.
func (t *Reconciler) Run(ctx context.Context) error {
	for range retry.NowAndEvery(ctx, reconcileInterval) {
		if err := t.Reconcile(ctx); err != nil && ctx.Err() == nil {
			t.log.Debug().Err(err).Msg("reconcile the taps of webhook endpoints")
		}
	}
	return nil
}

// Reconcile compares the taps and queues with the endpoints once, and takes the next step for each that differs.
func (t *Reconciler) Reconcile(ctx context.Context) error {
	if err := t.deps.Endpoints.InheritTypes(ctx, t.receivedTypes); err != nil && ctx.Err() == nil {
		t.log.Debug().Err(err).Msg("store the types that tenants' webhook endpoints have received")
	}
	subs, err := t.deps.Mesh.Subscriptions(ctx)
	if err != nil {
		return err
	}
	states, err := t.deps.EndpointStates.All(ctx)
	if err != nil {
		return err
	}
	queues, err := hookqueue.Of(t.deps.Mesh).List(ctx)
	if err != nil {
		return err
	}
	list, err := t.deps.Endpoints.Current(ctx) // read after the taps, so that a new endpoint's tap does not look orphaned
	if err != nil {
		return err
	}
	taps, awaitsChoice := map[string]*mesh.SubscriptionState{}, map[string]bool{}
	for i := range subs {
		taps[subs[i].Name] = &subs[i]
	}
	for _, st := range states {
		awaitsChoice[st.Subscription] = !st.Unsent.TenantsSince.IsZero() && st.Unsent.ChosenAt.IsZero()
		if taps[st.Subscription] == nil {
			taps[st.Subscription] = new(mesh.SubscriptionState)
		}
	}
	for _, name := range slices.AppendSeq(t.deps.Failures.Subscriptions(), maps.Keys(queues)) { // a delivery may have left a failure record after its endpoint was removed
		if taps[name] == nil {
			taps[name] = new(mesh.SubscriptionState)
		}
	}
	note := func(err error, tap string) {
		if err != nil && ctx.Err() == nil {
			t.log.Debug().Err(err).Str("subscription", tap).Msg("reconcile the tap of a webhook endpoint")
		}
	}
	note(t.syncTopics(ctx), "")
	note(t.refillSharedGaps(ctx, func(name string) bool { _, has := queues[name]; return has }), "")
	note(t.warnOfPurge(ctx, list, states), "")
	if !t.converted.Load() {
		err := t.convertOwedReplays(ctx, list)
		t.converted.Store(err == nil)
		note(err, "")
	}
	routed := map[string]bool{}
	for _, e := range list {
		name := endpoints.SubscriptionOf(e.ID)
		if awaitsChoice[name] && !e.Undecided() {
			note(t.deps.EndpointStates.NoteChoice(ctx, name, endpoints.StateKey), name)
		}
		tap := taps[name]
		delete(taps, name)
		_, hasQueue := queues[name]
		placed := e.Queued() || tap != nil && tap.Durable != nil
		for _, consumer := range e.Consumers {
			if router := endpoints.RouterOf(consumer); e.Queued() && !routed[router] {
				routed[router] = true
				placed = placed && taps[router] != nil && taps[router].Durable != nil
			}
		}
		if !placed || e.Queued() && !hasQueue {
			note(t.deps.Endpoints.Place(ctx, e), name)
		}
	}
	for name, tap := range taps {
		_, hasQueue := queues[name]
		switch _, ofEndpoint := endpoints.IDOf(name); {
		case ofEndpoint:
			note(t.remove(ctx, name, hasQueue), name)
		case routed[name]:
			note(t.Refill(ctx, tap), name)
		case endpoints.IsRouter(tap):
			note(t.deps.Mesh.RemoveSubscription(ctx, name, mesh.RemoveOptions{Forget: true}), name)
		}
	}
	return ctx.Err()
}

// syncTopics keeps the topics of lost endpoints, because unsubscribing would drop their events that are not copied yet.
// So it waits for a checkpoint that names them.
func (t *Reconciler) syncTopics(ctx context.Context) error {
	stream, err := hookqueue.Of(t.deps.Mesh).StreamState(ctx)
	c := t.checkpoint.Load()
	if err == nil && c == nil {
		c, err = t.loadCheckpoint(ctx)
	}
	var lost map[string]*endpoints.Endpoint
	if err == nil && c.owes() {
		lost, err = t.deps.Backup.Endpoints(ctx)
	}
	if err != nil || c.revision > 0 && !stream.Continues(c.Run) {
		return err
	}
	maps.DeleteFunc(lost, func(_ string, e *endpoints.Endpoint) bool { return !c.isOwed(e) })
	return t.deps.Endpoints.SyncTopics(ctx, slices.Collect(maps.Values(lost))...)
}

// remove deletes a tap with its failure records and its delivery log. It fails while a process still runs the tap, and
// the next Reconcile tries again. An owner's checkpoint and failure records stay until its consumer has another owner,
// which would otherwise be sent the handled and skipped events.
func (t *Reconciler) remove(ctx context.Context, tap string, queued bool) error {
	id, _ := endpoints.IDOf(tap)
	if _, err := t.deps.Endpoints.Get(ctx, id); !errors.Is(err, endpoints.ErrNotFound) { // confirm the removal: the list may be stale, and the tap's position cannot be restored
		return err
	}
	if t.deps.Backup != nil { // an endpoint that still has its copy is lost, and comes back
		if copied, err := t.deps.Backup.Document(ctx, backup.Endpoint, id); copied != nil || err != nil {
			return err
		}
	}
	if queued {
		if err := hookqueue.Of(t.deps.Mesh).Remove(ctx, tap); err != nil {
			return err
		}
	}
	s, err := t.deps.Mesh.Subscription(ctx, tap)
	if err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
		return err
	}
	forget := true
	if s.Kind == mesh.KindOwner && len(s.Consumers) == 1 {
		owner, err := meshaccess.Engine(t.deps.Mesh).Registry.ClaimedBy(ctx, s.Consumers[0])
		if err != nil || owner == "" && s.Durable == nil {
			return err
		}
		forget = owner != "" && owner != tap
	}
	done, err := t.deps.Mesh.EndSubscription(ctx, tap, mesh.RemoveOptions{Forget: forget})
	if err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
		return err
	}
	if forget {
		t.deps.Failures.Forget(tap)
		t.log.Info().Str("endpoint", id).Int("records", done.Records).Int("dead_letters", done.DeadLetters).Msg("deleted the failure records and dead letters of a removed webhook endpoint")
	}
	if err := (endpoints.Attempts{Mesh: t.deps.Mesh}).Forget(ctx, id); err != nil {
		return err
	}
	return t.deps.EndpointStates.Forget(ctx, tap, endpoints.StateKey)
}

// Refill republishes this outbox's events from the periods that a tap missed, and tells the other outboxes of them.
func (t *Reconciler) Refill(ctx context.Context, s *mesh.SubscriptionState) error {
	if s.Durable == nil || s.Floor == nil {
		return nil
	}
	for _, gap := range s.Floor.Gaps {
		if !gap.RefilledAt.IsZero() {
			continue
		}
		for _, consumer := range gap.Open {
			span := hookqueue.Gap{Consumer: consumer, Since: gap.Since, Until: gap.Until}
			if err := t.shareGap(ctx, s.Name, span); err != nil {
				return err
			}
			if err := t.refillTap(ctx, s.Name, span); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Reconciler) refillTap(ctx context.Context, tap string, gap hookqueue.Gap) error {
	wide, err := widen(ctx, t.deps.Operator, gap)
	if err != nil {
		return err
	}
	list, err := t.deps.Endpoints.Current(ctx)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(e *endpoints.Endpoint) bool {
		return !e.Queued() || tap != endpoints.RouterOf(gap.Consumer) || !slices.Contains(e.Consumers, gap.Consumer) || !e.CreatedAt.Before(gap.Until)
	})
	own, err := t.refillableSources(ctx)
	if err := cmp.Or(err, t.notePurged(ctx, gap, wide, list...)); err != nil {
		return err
	}
	for _, e := range list {
		if e.Ordered { // the queue's refill waits for the router, and then sends the newest events again
			again := hookqueue.Gap{Consumer: gap.Consumer, Source: own[0], Since: later(gap.Since, e.CreatedAt), Until: gap.Until, Lost: true}
			if err := hookqueue.Of(t.deps.Mesh).AddGap(ctx, endpoints.SubscriptionOf(e.ID), again); err != nil {
				return err
			}
		}
	}
	done, err := t.deps.Operator.Refill(ctx, tap, gap.Consumer, wide.Since, wide.Until, outbox.RefillOptions{})
	if err == nil {
		t.log.Info().Str("subscription", tap).Str("consumer", gap.Consumer).Int("events", done.Published).Int("missing", done.Missing).
			Msg("refilled a webhook endpoint with events that the stream no longer holds")
	}
	return err
}
