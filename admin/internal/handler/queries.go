package handler

import (
	"context"
	"regexp"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/engine/hookqueue"
)

// OwnSources are the source ids of the own outbox, the present one first.
func (s *Deps) OwnSources(ctx context.Context) ([]string, error) {
	state, err := s.Schema.State(ctx, s.DB)
	if err != nil {
		return nil, err
	}
	sources, err := s.Schema.Sources(ctx, s.DB)
	return append([]string{state.Source}, sources.Former...), err
}

// QueueBacklog counts the events in and beyond one queue, or all for "*". Endpoints can be seen and mended without it; doctor reports a missing stream.
func (s *Deps) QueueBacklog(ctx context.Context, queue string) map[string]int {
	waiting, err := hookqueue.Of(s.Mesh).Waiting(ctx, queue)
	if err != nil {
		s.Mesh.Logger().Debug().Err(err).Msg("count the events that wait for webhook endpoints")
	}
	return waiting
}

// HiddenFromSearch ends a search of errors at the first hidden value, since hits would reveal it letter by letter.
func (s *Deps) HiddenFromSearch() *regexp.Regexp {
	if len(s.Console.HiddenFields) == 0 {
		return nil
	}
	return regexp.MustCompile(`(?s)` + redact.NamePattern(s.Console.HiddenFields) + redact.Separator + `.`)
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
