package notify

import (
	"cmp"
	"context"
	"net/url"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
)

func (s *survey) findRelay(ctx context.Context, f *findings) error {
	b, err := operator.Schema(s.cfg.Schema).Backlog(ctx, s.cfg.DB)
	if err != nil {
		return err
	}
	p := problem{Source: SourceRelayStalled, Key: f.Key, Name: f.Name, Cause: Cause{
		Count: int(b.Pending), Since: s.now.Add(-b.OldestUnpublished()), Link: s.link(url.Values{"status": {outbox.StatusPending}}, "events"),
	}}
	failing, err := s.relayError(ctx, b.Lease)
	if err != nil {
		return err
	}
	early := func() bool { return s.now.Sub(s.conditions.since("relay", s.now)) < relayMissingAfter }
	switch {
	case failing != nil:
		p.Text = "The relay keeps failing."
		p.Since = failing.Since
		p.explainBy(*failing)
		p.Early = early()
		f.Problems = append(f.Problems, p)
		return nil
	case !b.Lease.Held() && b.Pending > 0:
		p.Text = "No active relay"
		p.Advice = "start jetmesh serve, or check its log for why the relay stopped."
	case b.OldestUnpublished() > subhealth.RelayStuckAfter:
		p.Text = "The relay is stuck or far behind"
		p.Advice = "read the relay's log. The stream may be full."
	default:
		return nil
	}
	p.Text += ": " + quantity.Grouped(p.Count, "event") + " waiting in Postgres."
	p.Advice += "\njetmesh doctor"
	p.Early = early()
	f.Problems = append(f.Problems, p)
	return nil
}

// relayError returns the report of this outbox's active relay, or of any of its relays if none is active.
func (s *survey) relayError(ctx context.Context, lease operator.LeaseState) (*lasterror.Report, error) {
	inNATS, err := subhealth.ErrorsInNATS(ctx, s.m)
	inTable, tableErr := subhealth.ErrorsInTable(ctx, s.cfg.DB, s.cfg.Schema)
	for _, r := range append(inNATS, inTable...) {
		if r.IsRelayOf(health.OutboxOf(s.cfg.DB, s.cfg.Schema)) && (!lease.Held() || lease.Holder == r.Instance) {
			return &r, nil
		}
	}
	return nil, cmp.Or(err, tableErr)
}
