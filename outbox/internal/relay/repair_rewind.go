package relay

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/marks"
)

// Writers go on as soon as a database is back, and may use the keys of lost events again. So the relay must notice every
// loss, and tell the subscribers its period before it sends another event.

// isWhole reports whether the database has lost nothing since the earlier checkpoint. A backup that is newer than the
// checkpoint looks like a restart. The relay's own last renewal shows it, or else its last message.
func (r *recovery) isWhole(ctx context.Context, earlier dbCheckpoint) (bool, error) {
	if !r.hasAllWrites(earlier) || r.lacksOwnRenewal() {
		return false, nil
	}
	knowsRenewal := r.checkedLease != nil && r.checkedLease.epoch == earlier.Epoch
	restarted := r.notes.postgresStart.After(earlier.Database.Lease.Add(-r.tuning.Lease))
	if knowsRenewal || !restarted || !r.lease.inherited || earlier.Database.Asked.IsZero() {
		return true, nil
	}
	sent, err := r.findSent(ctx, earlier, earlier.Database.Asked.Add(-clockskew.Servers), nil)
	return len(sent.missing) == 0, err
}

// lacksOwnRenewal reports whether the database has lost a renewal that this process has made.
func (r *recovery) lacksOwnRenewal() bool {
	own, l := r.checkedLease, r.lease
	return own != nil && own.home == l.home && l.previousEnd != nil && l.previousEnd.Before(own.position.Load().Lease)
}

// selectLastSent finds when the last event was written that a relay has worked on.
const selectLastSent = `
select now(), coalesce((select created_at from {{schema}}.outbox where status <> 'pending' order by seq desc limit 1), stream_created, now())
from {{schema}}.meta`

// publishRewind stores the period in which the outbox may have lost events that it had sent.
func (r *recovery) publishRewind(ctx context.Context, d *doubt, earlier dbCheckpoint) error {
	if !d.lost && d.sent.recorded {
		return nil
	}
	var now, since time.Time
	if err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(selectLastSent)).Scan(&now, &since); err != nil {
		return fmt.Errorf("read the time of the last sent event: %w", err)
	}
	// The last renewal dates the loss, unless it may be that of a session on the new server.
	if end := r.lease.previousEnd; end != nil && (!end.After(earlier.Database.Lease) || r.lease.previousHolder == earlier.Holder) {
		since = end.Add(-r.tuning.Lease)
	}
	noticed := r.m.Now().UTC()
	p := marks.Period{Since: noticed.Add(since.Sub(now)), NoticedAt: noticed}
	p.Until = latest(latest(p.Since, earlier.Database.Asked), d.sent.lastLost)
	if own := r.checkedLease; own != nil {
		p.Until = latest(p.Until, own.position.Load().Asked)
	}
	p.Until = p.Until.UTC()
	// An adopted copy counts as behind because nothing shows that it is whole. Only a missing event proves it.
	proven := d.lost && (earlier.Home == r.lease.home || len(d.sent.missing) > 0)
	if err := r.marks().NoteRewind(ctx, r.sourceID, r.formerSources, p, proven); err != nil {
		return fmt.Errorf("store the period that the database has lost: %w", err)
	}
	return nil
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
