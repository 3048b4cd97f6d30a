package handler

import (
	"context"
	"regexp"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/hookqueue"
)

// OwnSources returns the source ids of this server's outbox, the current one first.
func (s *Deps) OwnSources(ctx context.Context) ([]string, error) {
	state, err := operator.Schema(s.Schema).State(ctx, s.DB)
	if err != nil {
		return nil, err
	}
	sources, err := operator.Schema(s.Schema).Sources(ctx, s.DB)
	return append([]string{state.Source}, sources.Former...), err
}

// QueueBacklog counts the events that wait for one webhook queue, or for each queue if the name is "*". The counts
// include events that overflowed the queue. After an error it returns nil, so that operators can still view and
// repair endpoints; doctor reports a missing stream.
func (s *Deps) QueueBacklog(ctx context.Context, queue string) map[string]int {
	waiting, err := hookqueue.Of(s.Mesh).Waiting(ctx, queue)
	if err != nil {
		s.Mesh.Logger().Debug().Err(err).Msg("count the events that wait for webhook endpoints")
		return nil
	}
	return waiting
}

// HiddenFrom returns the names of the fields whose values an actor must not see.
func (s *Deps) HiddenFrom(actor access.Actor) []string {
	return slices.Concat(s.Console.HiddenFields, actor.HiddenFields)
}

// HiddenFromSearch returns the pattern of [redact.List.Search] for the fields that the caller must not see.
func (s *Deps) HiddenFromSearch(ctx context.Context) *regexp.Regexp {
	return redact.NewList(s.HiddenFrom(access.ActorOf(ctx))).Search()
}

// HiddenByOutbox returns the fields that each outbox hides. A handler must apply them to each record from NATS that may
// be another outbox's. The server applies only [Deps.HiddenFrom] by itself.
func (s *Deps) HiddenByOutbox(ctx context.Context) redact.Lists {
	return s.Peers.HiddenFields(ctx)
}

// ErrorFilter returns a filter for the failures in NATS whose text finds nothing that is hidden from the caller. It
// admits only the scope of the current operation.
func (s *Deps) ErrorFilter(ctx context.Context, fingerprints, variants []string, text string) view.ErrorFilter {
	f := view.ErrorFilter{Fingerprints: fingerprints, Variants: variants, Text: text, Unsearched: access.UnsearchableConsumer(ctx), OwnersOf: access.ScopeOf(ctx)}
	if text != "" {
		lists := s.HiddenByOutbox(ctx)
		f.Hidden = s.HiddenFromSearch(ctx)
		f.HiddenIn = func(source string) *regexp.Regexp { return lists.Of(source).Search() }
	}
	return f
}

// Relay reads the state of this outbox's relay and its backlog.
func (s *Deps) Relay(ctx context.Context) (client.Relay, error) {
	relay, _, err := s.RelayAndBacklog(ctx, s.DB)
	return relay, err
}

// A Database is the pool, or a stand-in that runs all reads in one transaction.
type Database interface {
	operator.Querier
	operator.SnapshotBeginner
}

// RelayAndBacklog also returns the backlog from which it took the figures.
func (s *Deps) RelayAndBacklog(ctx context.Context, db Database) (relay client.Relay, b operator.Backlog, err error) {
	state, err := operator.Schema(s.Schema).State(ctx, db)
	if err != nil {
		return relay, b, err
	}
	b, err = operator.Schema(s.Schema).Backlog(ctx, db)
	if err != nil {
		return relay, b, err
	}
	relay = client.Relay{
		Source: state.Source, LeaseEpoch: int(b.Lease.Epoch), Asleep: state.Asleep, Pending: int(b.Pending), PendingIsEstimated: b.Estimated,
		OldestUnpublishedSeconds: float32(b.OldestPending.Seconds()), OldestUnsettledSeconds: float32(b.OldestUnsettled.Seconds()),
	}
	if b.Lease.Held() {
		relay.LeaseHolder = b.Lease.Holder
		relay.LeaseLeftSeconds = float32(b.Lease.Left.Seconds())
	}
	return relay, b, nil
}
