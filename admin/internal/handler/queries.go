package handler

import (
	"context"
	"regexp"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/engine/hookqueue"
)

// OwnSources returns the source ids of this server's outbox, the current one first.
func (s *Deps) OwnSources(ctx context.Context) ([]string, error) {
	state, err := s.Schema.State(ctx, s.DB)
	if err != nil {
		return nil, err
	}
	sources, err := s.Schema.Sources(ctx, s.DB)
	return append([]string{state.Source}, sources.Former...), err
}

// QueueBacklog counts the events that wait for one webhook queue, or for each queue if the name is "*". The counts
// include events that overflowed the queue. Errors are only logged, so that operators can still view and repair
// endpoints; doctor reports a missing stream.
func (s *Deps) QueueBacklog(ctx context.Context, queue string) map[string]int {
	waiting, err := hookqueue.Of(s.Mesh).Waiting(ctx, queue)
	if err != nil {
		s.Mesh.Logger().Debug().Err(err).Msg("count the events that wait for webhook endpoints")
	}
	return waiting
}

// HiddenFrom returns the names of the fields whose values an actor must not see.
func (s *Deps) HiddenFrom(actor access.Actor) []string {
	return slices.Concat(s.Console.HiddenFields, actor.HiddenFields)
}

// HiddenFromSearch returns a pattern for the start of a hidden value in an error text, or nil if no fields are hidden.
// A search ignores the text from there on, because its results would reveal the value letter by letter.
func (s *Deps) HiddenFromSearch(ctx context.Context) *regexp.Regexp {
	fields := s.HiddenFrom(access.ActorOf(ctx))
	if len(fields) == 0 {
		return nil
	}
	return regexp.MustCompile(`(?s)` + redact.NamePattern(fields) + redact.Separator + `.`)
}

// Relay reads the state of this outbox's relay and its backlog.
func (s *Deps) Relay(ctx context.Context) (client.Relay, error) {
	state, err := s.Schema.State(ctx, s.DB)
	if err != nil {
		return client.Relay{}, err
	}
	b, err := s.Schema.Backlog(ctx, s.DB)
	if err != nil {
		return client.Relay{}, err
	}
	relay := client.Relay{
		Source: state.Source, LeaseEpoch: int(b.Lease.Epoch), Asleep: state.Asleep, Pending: int(b.Pending), PendingIsEstimated: b.Estimated,
		OldestUnpublishedSeconds: float32(b.OldestPending.Seconds()), OldestUnsettledSeconds: float32(b.OldestUnsettled.Seconds()),
	}
	if b.Lease.Held() {
		relay.LeaseHolder, relay.LeaseLeftSeconds = b.Lease.Holder, float32(b.Lease.Left.Seconds())
	}
	return relay, nil
}
