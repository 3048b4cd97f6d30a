package bulk

import (
	"context"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/jobs"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
)

// countPostponed counts the events of a request that their handler has postponed. A filter for failed events selects them
// too, although they have not failed.
func (s *Handlers) countPostponed(ctx context.Context, ids []string, f *client.EventFilter) (n int, err error) {
	if f == nil {
		return s.countPostponedAmong(ctx, ids)
	}
	if f.Planned != nil && !*f.Planned {
		return 0, nil
	}
	q, err := s.eventQuery(ctx, f)
	if err != nil {
		return 0, err
	}
	q.Planned = new(true)
	if len(q.States) == 0 {
		q.States = []string{eventstate.Retrying}
		if slices.Contains(q.Statuses, outbox.StatusPending) || slices.Contains(q.Statuses, outbox.StatusDispatching) {
			q.States = append(q.States, eventstate.Waiting)
		}
	}
	counts, err := operator.Schema(s.Schema).CountStates(ctx, s.DB, q)
	for _, c := range counts.Counts {
		n += c.Events
	}
	return n, err
}

func (s *Handlers) countPostponedAmong(ctx context.Context, ids []string) (int, error) {
	postponed, err := s.postponedAmong(ctx, jobs.Unique(ids))
	return len(postponed), err
}

// postponedAmong returns the events whose rows say that they are postponed.
func (s *Handlers) postponedAmong(ctx context.Context, ids []string) (postponed []string, err error) {
	selected, err := s.Operator.SelectIDs(ctx, ids)
	if err != nil {
		return nil, err
	}
	seqs := make([]int64, len(selected))
	for i, c := range selected {
		seqs[i] = c.Seq
	}
	waits, err := s.Waits(ctx, seqs)
	for _, c := range selected {
		if waits[c.Seq].Kind.IsPlanned() && access.ScopeOf(ctx).Covers(c.Consumer) {
			postponed = append(postponed, c.ID)
		}
	}
	return postponed, err
}

func (u *unreached) notePostponed() []string {
	if u.postponed == 0 {
		return nil
	}
	return []string{"This includes " + quantity.Of(u.postponed, "postponed event") + ". A postponed event has not failed: its handler has asked to run it later."}
}
