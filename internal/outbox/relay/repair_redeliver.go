package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/generation"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// A suspectRow is an unsettled row that was published before the database lost transactions.
type suspectRow struct {
	generation.Suspect
	seq          int64
	id, consumer string
	streamSeq    int64
}

// replayConcurrency bounds the failure records that a recovery writes at once.
const replayConcurrency = 32

const (
	suspectBatch   = 1000 // rows checked per statement
	suspectColumns = `select o.seq, o.id::text, o.consumer, o.generation, o.status, o.status = 'failed' and o.next_retry_at is null, `
	// deliveredBeforeLoss completes a condition on a stream sequence: the message was delivered before the data loss.
	// $1 is dbCheckpoint.unsureJSON.
	deliveredBeforeLoss = ` <= ($1::jsonb ->> o.consumer)::bigint `
)

// recheckRows redelivers the published, unsettled events that were delivered before the data loss.
func (r *recovery) recheckRows(ctx context.Context) (again int, err error) {
	// Each kind of row is one range of an index. Failed rows go first: a recheck may turn a dispatching row into a
	// failed one, which would otherwise be checked twice.
	for _, kind := range []struct {
		where string
		after int64
	}{
		{`o.tracked_status = 'failed'`, 0},
		{`o.tracked_status = 'dispatching'`, 0},
		{`o.tracked_status is null and o.status = 'dispatching'`, r.low.Load() - 1},
	} {
		for seq, more := kind.after, true; more; {
			rows, err := r.querySuspects(ctx, suspectColumns+`coalesce(o.stream_seq, 0) from {{schema}}.outbox o
				where o.seq > $2 and `+kind.where+` and o.stream_seq`+deliveredBeforeLoss+`order by o.seq limit $3`, r.checkpoint.unsureJSON(), seq, suspectBatch)
			if err != nil {
				return again, err
			}
			more = len(rows) == suspectBatch
			if more {
				seq = rows[len(rows)-1].seq
			}
			n, err := r.deliverAgain(ctx, rows)
			again += n
			if err != nil {
				return again, err
			}
		}
	}
	return again, nil
}

// recheckRecords checks the unsettled events that have a failure record, even those that the database does not show as
// published. Otherwise the record would supply the outcome, and the handler would not run again.
func (r *recovery) recheckRecords(ctx context.Context) (again int, err error) {
	var ids []string
	var generations []int
	err = r.awaitNATS(ctx, func() error {
		ids, generations = nil, nil
		return engine.Of(r.m).Ledger.EachRecord(ctx, func(rec *meshtype.Record, _ uint64) {
			if r.owns(rec.Source) && rec.Subscription == r.routes.subscription(rec.Consumer) && store.CheckUUID("id", rec.EventID) == nil {
				ids = append(ids, rec.EventID)
				generations = append(generations, rec.Generation)
			}
		})
	})
	if err == nil {
		err = r.reopenUnowned(ctx, ids, generations)
	}
	if err != nil {
		return 0, err
	}
	for part := range slices.Chunk(ids, suspectBatch) {
		rows, err := r.querySuspects(ctx, suspectColumns+`coalesce(o.stream_seq, 0) from {{schema}}.outbox o
			where o.id = any($1) and o.status in ('pending', 'dispatching', 'failed')`, store.UUIDs(part))
		if err != nil {
			return again, err
		}
		n, err := r.deliverAgain(ctx, rows)
		again += n
		if err != nil {
			return again, err
		}
	}
	return again, nil
}

// recheckOutcomes redelivers the events whose success belongs to a message delivered before the data loss.
func (r *recovery) recheckOutcomes(ctx context.Context, ids []string, generations []int, streamSeqs []int64) error {
	if len(ids) == 0 {
		return nil
	}
	if err := r.reopenUnowned(ctx, ids, generations); err != nil {
		return err
	}
	rows, err := r.querySuspects(ctx, suspectColumns+`u.stream_seq from unnest($2::uuid[], $3::int[], $4::bigint[]) u (id, generation, stream_seq),
			lateral (select seq, id, consumer, generation, status, next_retry_at from {{schema}}.outbox where id = u.id limit 1) o
		where o.status in ('pending', 'dispatching', 'failed') and o.generation <= u.generation and u.stream_seq`+deliveredBeforeLoss, r.checkpoint.unsureJSON(), store.UUIDs(ids), generations, streamSeqs)
	if err != nil {
		return err
	}
	setSucceeded(rows, ids, generations)
	_, err = r.deliverAgain(ctx, rows)
	return err
}

// setSucceeded records in rows the successes that are about to be applied to them.
func setSucceeded(rows []suspectRow, ids []string, generations []int) {
	latest := map[string]int{}
	for i, id := range ids {
		latest[id] = max(latest[id], generations[i])
	}
	for i := range rows {
		rows[i].Succeeded = true
		rows[i].SucceededIn = latest[rows[i].id]
	}
}

const reopenUnownedRows = `
update {{schema}}.outbox set status = 'dispatching', tracked_status = 'dispatching', unowned = false, attempt = 0,
	next_retry_at = null, settled_at = null, updated_at = now()
where seq = any(array(
	select o.seq from unnest($1::uuid[], $2::int[]) u (id, generation), lateral (
		select o.seq from {{schema}}.outbox o where o.id = u.id and o.generation <= u.generation and ` + store.AwaitsOwner + ` for update skip locked) o))`

// reopenUnowned sets unowned rows back to dispatching if their owner has handled them, so that they are rechecked like
// other rows. The database may have lost their handover.
func (r *recovery) reopenUnowned(ctx context.Context, ids []string, generations []int) error {
	if len(ids) == 0 {
		return nil
	}
	r.routes.unowned.rows.Lock() // a row that a handover has locked would be skipped, and still look settled
	defer r.routes.unowned.rows.Unlock()
	for from := 0; from < len(ids); from += maxSettleBatch {
		to := min(from+maxSettleBatch, len(ids))
		batch := r.lease.fenced(3 * time.Second)
		batch.Queue(forceIndexScans)
		batch.Queue(r.cfg.Schema.SQL(reopenUnownedRows), store.UUIDs(ids[from:to]), generations[from:to])
		if err := r.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("look for events whose handover was lost: %w", err)
		}
	}
	return nil
}

// isSuspect reports whether an outcome may describe an effect that the database has lost. It is only a quick filter;
// recheckOutcomes makes the exact check by consumer.
func (m *dbCheckpoint) isSuspect(o *wire.Outcome, report jetstream.Msg) bool {
	return (o.Succeeded() || o.FunctionRan()) && o.StreamSeq <= m.highest && !m.ranAfterRecovery(o, report)
}

// ranAfterRecovery reports whether a handler began after the recovery, as a later retry does, and so committed on the
// new server. The handler's clock may be ahead, so the time at which NATS stored the report must agree.
func (m *dbCheckpoint) ranAfterRecovery(o *wire.Outcome, report jetstream.Msg) bool {
	safeFrom := m.Recovered.Add(clockskew.Servers)
	if m.Recovered.IsZero() || !o.StartedAt.After(safeFrom) {
		return false
	}
	stored, err := report.Metadata()
	return err == nil && stored.Timestamp.Add(-o.Duration).After(safeFrom)
}

// unsureJSON encodes, by consumer, the stream sequence up to which successes are not trusted.
func (m *dbCheckpoint) unsureJSON() string {
	data, err := json.Marshal(m.Unsure)
	if err != nil {
		panic(err) // a map of strings to numbers always encodes
	}
	return string(data)
}

func (r *recovery) querySuspects(ctx context.Context, query string, args ...any) ([]suspectRow, error) {
	scan := func(row pgx.CollectableRow) (d suspectRow, err error) {
		return d, row.Scan(&d.seq, &d.id, &d.consumer, &d.Generation, &d.Status, &d.Exhausted, &d.streamSeq)
	}
	var rows []suspectRow
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(query), args...).Query(func(found pgx.Rows) (err error) {
		rows, err = pgx.CollectRows(found, scan)
		return err
	})
	if err := r.db.Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("look for events whose effect may be lost: %w", err)
	}
	return rows, nil
}

// deliverAgain schedules the rows' events for another delivery to their owners, and returns how many it scheduled. It
// leaves out events with a failure or an operator's decision that is still valid.
func (r *recovery) deliverAgain(ctx context.Context, rows []suspectRow) (again int, err error) {
	byOwner := map[string][]suspectRow{}
	for _, d := range rows {
		if owner := r.routes.subscription(d.consumer); owner != "" {
			byOwner[owner] = append(byOwner[owner], d)
		}
	}
	var ids []string
	var streamSeqs []int64
	var generations, next []int
	for owner, rows := range byOwner {
		wanted := make([]string, len(rows))
		for i, d := range rows {
			wanted[i] = d.id
		}
		var records []ledger.Recorded
		err := r.awaitNATS(ctx, func() (err error) {
			records, err = engine.Of(r.m).Ledger.Records(ctx, owner, wanted)
			return err
		})
		if err != nil {
			return again, err
		}
		replays, err := r.replaySucceeded(ctx, rows, records)
		if err != nil {
			return again, err
		}
		for i, d := range rows {
			as, action := generation.ForRedelivery(d.Suspect, records[i].Record)
			switch {
			case replays[i] != nil:
				if err := r.followRecord(ctx, replays[i]); err != nil {
					return again, err
				}
				again++
			case action == generation.FollowRecord:
				if err := r.followRecord(ctx, records[i].Record); err != nil {
					return again, err
				}
			case action == generation.Redeliver:
				ids = append(ids, d.id)
				streamSeqs = append(streamSeqs, d.streamSeq)
				generations = append(generations, d.Generation)
				next = append(next, as)
			}
		}
	}
	if len(ids) == 0 {
		return again, nil
	}
	// The next message's id comes from stream_seq, so the row takes that of the latest message known. With the former
	// one, it would repeat an id that the stream has.
	//
	// The case expression hides the row's state from the planner. The planner expects no unsettled row, and would
	// otherwise compare every unsettled row with the whole list.
	const update = `
		update {{schema}}.outbox o set generation = u.next, attempt = case when u.next > o.generation then 0 else o.attempt end,
			status = 'dispatching', tracked_status = 'redeliver', next_retry_at = null,
			stream_seq = coalesce(nullif(u.stream_seq, 0), o.stream_seq), published_at = coalesce(o.published_at, now()), updated_at = now()
		from unnest($1::uuid[], $2::int[], $3::int[], $4::bigint[]) u (id, generation, next, stream_seq)
		where o.id = u.id and case when o.generation = u.generation
			then o.status in ('pending', 'dispatching') or o.status = 'failed' and u.next > o.generation end`
	try := func(and string) error {
		batch := r.lease.fenced(3 * time.Second)
		batch.Queue(forceIndexScans)
		batch.Queue(r.cfg.Schema.SQL(update+and), store.UUIDs(ids), generations, next, streamSeqs).Exec(func(tag pgconn.CommandTag) error {
			again += int(tag.RowsAffected())
			return nil
		})
		return r.lease.commit(ctx, batch)
	}
	err = try("")
	if isLockTimeout(err) { // skip locked rows; they are reclaimed after the claim timeout
		err = try(skipLocked)
	}
	if err != nil {
		return again, fmt.Errorf("deliver events again whose effect may be lost: %w", err)
	}
	r.stats.republished.Add(int64(again))
	r.wake.signal()
	return again, nil
}

// replaySucceeded replays the events whose failure record holds a success, and returns their new records at the indexes
// of rows. It writes the records concurrently, because the relay publishes nothing until it is done.
func (r *recovery) replaySucceeded(ctx context.Context, rows []suspectRow, records []ledger.Recorded) ([]*meshtype.Record, error) {
	replays := make([]*meshtype.Record, len(rows))
	writing, ctx := errgroup.WithContext(ctx)
	writing.SetLimit(replayConcurrency)
	for i, known := range records {
		if known.Record == nil || !store.HandlerSucceeded(known.Record) {
			continue
		}
		// Reset the retry budget: the earlier retries led to the success that was lost.
		next := r.host.ReplayRecord(*known.Record, rows[i].Generation, "the database lost the handler's committed transaction")
		writing.Go(func() error {
			err := engine.Of(r.m).Ledger.Decide(ctx, next, known.Revision)
			if errors.Is(err, mesh.ErrConflict) {
				return nil // another process has changed the record
			}
			replays[i] = next
			return err
		})
	}
	return replays, writing.Wait()
}

// followRecord updates a row to match its failure record. If the row stays locked for 3 s, it leaves the row to
// decisionsLoop.
func (r *recovery) followRecord(ctx context.Context, rec *meshtype.Record) error {
	short, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	err := r.host.ApplyRecord(short, rec)
	if short.Err() != nil && ctx.Err() == nil {
		return nil
	}
	return err
}

// recheckDuplicate calls deliverAgain for a pending row whose message turned out to be in the stream since a time.
func (r *recovery) recheckDuplicate(ctx context.Context, it *item, stored time.Time) (again bool, err error) {
	e := &it.event
	if it.streamSeq > r.checkpoint.Unsure[e.Consumer] {
		if missed, err := r.mayHaveMissedOutcome(ctx, it, stored); !missed {
			return false, err
		}
	}
	pending := generation.Suspect{Generation: e.Generation, Status: store.StatusPending}
	n, err := r.deliverAgain(ctx, []suspectRow{{Suspect: pending, seq: it.seq, id: e.ID, consumer: e.Consumer, streamSeq: int64(it.streamSeq)}})
	return n > 0, err
}

// mayHaveMissedOutcome reports whether a row was made again after its message was delivered. A restore does that to recurring
// events and copies, whose ids stay the same. The outcome may have come while there was no row.
func (r *recovery) mayHaveMissedOutcome(ctx context.Context, it *item, stored time.Time) (bool, error) {
	owner := r.routes.subscription(it.event.Consumer)
	if owner == "" || stored.IsZero() {
		return false, nil
	}
	const isNewer = `select exists (select from {{schema}}.outbox where id = $1 and created_at > now() - $2::float8 * interval '1 s')`
	var remade bool
	err := r.db.ByIndex().QueryRow(ctx, r.cfg.Schema.SQL(isNewer), it.event.ID, (r.m.Now().Sub(stored) - clockskew.Processes).Seconds()).Scan(&remade)
	if err != nil || !remade {
		return false, err
	}
	info, err := engine.Of(r.m).Registry.DurableInfo(ctx, r.m.Names.OwnerDurable(owner))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return false, nil
	}
	return err == nil && info.Delivered.Stream >= it.streamSeq, err
}
