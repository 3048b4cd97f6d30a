package bulk

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/jobs"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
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
	}
	counts, err := s.Schema.CountStates(ctx, s.DB, q)
	for _, c := range counts.Counts {
		n += c.Events
	}
	return n, err
}

func (s *Handlers) countPostponedAmong(ctx context.Context, ids []string) (int, error) {
	selected, err := s.Operator.SelectIDs(ctx, jobs.Unique(ids))
	if err != nil {
		return 0, err
	}
	seqs := make([]int64, len(selected))
	for i, c := range selected {
		seqs[i] = c.Seq
	}
	since, err := s.Schema.PostponedSince(ctx, s.DB, seqs)
	return len(since), err
}

func (u *unreached) notePostponed() []string {
	if u.doubtful > 0 {
		return []string{"This leaves out " + quantity.Of(u.doubtful, "retrying event") + " of an ordered subscriber. Only its process can tell which are postponed, " +
			"and none reports that now. Try again once the service has run for half a minute, or do not filter out postponed events."}
	}
	if u.postponed == 0 {
		return nil
	}
	return []string{"This includes " + quantity.Of(u.postponed, "postponed event") + ". A postponed event has not failed: its handler has asked to run it later."}
}
