package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/pg/readcommitted"
)

// A new timeline alone is no loss: after a planned switchover the standby has every commit. But the new server cannot
// tell how far the old one had come, and the relay's own records leave out the last commits. So the relay asks instead
// whether NATS knows of work that could depend on a missing commit. A standby has an unbroken prefix of the commits, and
// a row is settled after its handler has committed. Hence no event is affected if the database has recorded the outbox's
// latest message, and has no row whose handler may have run.

// A doubt is what the relay knows about a database that may lack its latest commits.
type doubt struct {
	lost bool // a commit is known to be missing
	// safeUntil is a time by the mesh's clock up to which the database has every commit; zero if none is known.
	safeUntil time.Time
	sent      sentMessages
	inFlight  bool // a handler may have run for an unsettled row
}

// affectsEvents reports whether an event of this outbox may have lost its row or its effect.
func (d *doubt) affectsEvents() bool { return d.lost || !d.sent.recorded || d.inFlight }

// worked reports whether a durable's reader may have committed something after safeUntil. Readers commit before they ack.
func (d *doubt) worked(durable *jetstream.ConsumerInfo) bool {
	if durable.Delivered.Consumer == 0 {
		return false
	}
	acked := durable.AckFloor.Last // nil after a restart of NATS
	return durable.NumAckPending > 0 || acked == nil || acked.After(d.safeUntil)
}

// assess compares the database with what the relay has recorded and sent. delivered holds each owned consumer's last
// delivered stream sequence.
func (r *recovery) assess(ctx context.Context, earlier dbCheckpoint, owners []meshtype.Durable, delivered map[string]uint64) (d doubt, err error) {
	d.safeUntil, d.lost = r.compareLeases(earlier)
	d.sent, err = r.findSent(ctx, earlier, d.safeUntil, owners)
	if err != nil {
		return d, err
	}
	d.lost = d.lost || len(d.sent.missing) > 0
	d.inFlight, err = r.anyInFlight(ctx, delivered, d.sent)
	return d, err
}

// compareLeases looks for the previous session's renewals in the database: the one in the checkpoint, and the last one
// if that session ran in this process.
func (r *recovery) compareLeases(earlier dbCheckpoint) (safeUntil time.Time, lost bool) {
	l := r.lease
	here := l.position.Load()
	if r.isReloaded(earlier) || r.lacksOwnRenewal() || earlier.Home != l.home || here.Timeline == earlier.Database.Timeline || !l.continues(earlier) {
		return time.Time{}, true // on the same timeline, hasAllWrites has found the database behind
	}
	own := r.formerLease
	isOwn := own != nil && own.epoch == earlier.Epoch
	if isOwn && own.position.Load().Timeline != earlier.Database.Timeline {
		return time.Time{}, true // the database has given out that epoch twice
	}
	// Another session may have taken the lease on the new server, and so have replaced the evidence; see lease.holder.
	if l.epoch != earlier.Epoch+1 || l.previousEnd == nil || l.previousHolder != earlier.Holder || earlier.Database.Asked.IsZero() {
		return time.Time{}, false
	}
	survived := earlier.Database
	if isOwn {
		last := *own.position.Load()
		lost = l.previousEnd.Before(last.Lease)
		if !lost {
			survived = last
		}
	}
	return survived.Asked.Add(-clockskew.Servers), lost
}

// selectInFlight reports whether the consumers $1 have a row that may have been delivered, and lists their rows that wait
// for a retry. A pending row counts, because the relay marks a published row only later. A postponed one does not, if
// the relay is to send it in more than $3 seconds. Nor does a new row that was written more than $3 seconds after the
// outbox's last message. $4 is the time of that message, or null, on a clock that now shows $5.
const selectInFlight = `
select coalesce(bool_or(tracked_status is distinct from 'failed' and (tracked_status = 'redeliver' and later) is not true), false),
	coalesce(array_agg(id::text) filter (where tracked_status = 'failed'), '{}')
from (
	select id, consumer, status, tracked_status, next_retry_at from {{schema}}.outbox where tracked_status is not null
	union all
	select id, consumer, status, tracked_status, next_retry_at from {{schema}}.outbox where seq >= $2 and tracked_status is null
		and (status = 'pending' and published_at is null and generation = 0
			and now() - created_at between interval '0' and $5::timestamptz - $4::timestamptz - $3::float8 * interval '1 s') is not true
) o, lateral (select next_retry_at > now() + $3::float8 * interval '1 s' as later) due
where consumer = any($1::text[]) and (status in ('pending', 'dispatching') or status = 'failed' and next_retry_at is not null)`

// anyInFlight reports whether a handler may have run for an unsettled row.
func (r *recovery) anyInFlight(ctx context.Context, delivered map[string]uint64, sent sentMessages) (found bool, err error) {
	if len(r.routes.handingOver()) > 0 {
		return true, nil // a stored outcome may be of an unowned event, whose row is dispatched
	}
	var lastSent *time.Time
	if sent.recorded {
		lastSent = &sent.until
	}
	var consumers, retrying []string
	for consumer, upTo := range delivered {
		if upTo > 0 {
			consumers = append(consumers, consumer)
		}
	}
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(selectInFlight), consumers, r.low.Load(), clockskew.Servers.Seconds(), lastSent, r.m.Now()).QueryRow(func(row pgx.Row) error {
		return row.Scan(&found, &retrying)
	})
	if err := r.db.Send(ctx, batch); err != nil {
		return false, fmt.Errorf("look for events in flight: %w", err)
	}
	if found || len(retrying) == 0 {
		return found, nil
	}
	return r.anyRetryDue(ctx, retrying)
}

// anyRetryDue reports whether the retry of one of the events may have begun. Only the failure record can tell: a row's
// time of retry is too late if the relay has applied the failure late.
func (r *recovery) anyRetryDue(ctx context.Context, ids []string) (bool, error) {
	waiting := map[string]bool{}
	soon := r.m.Now().Add(clockskew.Servers)
	err := engine.Of(r.m).Ledger.EachRecord(ctx, func(rec *meshtype.Record, _ uint64) {
		if rec.Subscription == r.routes.subscription(rec.Consumer) && rec.Status == meshtype.RecordFailed && rec.NextRetryAt.After(soon) {
			waiting[rec.EventID] = true
		}
	})
	return slices.ContainsFunc(ids, func(id string) bool { return !waiting[id] }), err
}
