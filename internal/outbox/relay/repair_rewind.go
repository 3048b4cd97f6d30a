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

// selectLastSent finds when the last event was written that a relay has worked on, and when `jetmesh recover` last ran.
const selectLastSent = `
select now(), coalesce((select created_at from {{schema}}.outbox where status <> 'pending' order by seq desc limit 1), stream_created, now()), reviewed_at
from {{schema}}.meta`

// publishRewind stores the period in which the outbox may have lost events that it had sent.
func (r *recovery) publishRewind(ctx context.Context, d *doubt, earlier dbCheckpoint) error {
	if !d.lost && d.sent.recorded {
		return nil
	}
	stored, err := r.marks().Rewinds(ctx)
	if err != nil {
		return fmt.Errorf("read the outbox's earlier losses: %w", err)
	}
	found := marks.FoundRewind{Reviewed: stored.ReviewedAt(r.sourceID)}
	found.NoticedAt = r.m.Now().UTC()
	found.Until = r.lastSignOfHistory(d, earlier).UTC()
	var now, lastSent time.Time
	var review *time.Time
	if err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(selectLastSent)).Scan(&now, &lastSent, &review); err != nil {
		return fmt.Errorf("read the time of the last sent event: %w", err)
	}
	if review != nil {
		found.KeptReview = review.UTC()
	}
	found.Since = found.NoticedAt.Add(lastSent.Sub(now))
	// The last renewal dates the loss, unless it may be that of a session on the new server.
	if end := r.lease.previousEnd; end != nil && (!end.After(earlier.Database.Lease) || r.lease.previousHolder == earlier.Holder) {
		found.Since = found.NoticedAt.Add(end.Sub(now) - r.tuning.Lease)
	} else if !found.Until.IsZero() && found.Since.After(found.Until) { // that event is of the new history, or there is none
		found.Since = found.Until
	}
	found.Until = latest(found.Since, found.Until)
	// An adopted copy counts as behind because nothing shows that it is whole. Only a missing event proves it.
	found.Proven = d.lost && (earlier.Home == r.lease.home || len(d.sent.missing) > 0)
	if err := r.marks().NoteRewind(ctx, r.sourceID, r.formerSources, found); err != nil {
		return fmt.Errorf("store the period that the database has lost: %w", err)
	}
	return nil
}

// lastSignOfHistory returns the latest time at which a relay is known to have worked on the lost history, or zero. A time of
// the new history would raise the alarm for a loss that an operator has already reviewed.
func (r *recovery) lastSignOfHistory(d *doubt, earlier dbCheckpoint) time.Time {
	last := d.sent.lastLost
	if !earlier.Provisional {
		last = latest(last, earlier.Database.Asked)
	}
	if own := r.checkedLease; own != nil {
		last = latest(last, own.position.Load().Asked)
	}
	return last
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
