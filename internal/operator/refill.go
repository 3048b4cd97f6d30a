package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/generation"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Refilled is the result of [Operator.Refill].
type Refilled struct {
	Published   int // events sent by this call
	Duplicate   int // events deduplicated because an earlier call has just sent them
	Missing     int // events whose row has no payload any more
	Forgotten   int // inbox notes (records of handled events) that were deleted
	Purged      int // published events that were not sent, because only the log still has them; a rebuild delivers them
	SentEarlier int // events that were first sent before the span

	// The next two counts are set only with [RefillOptions].CountIgnored.
	Noted    int // published events that a outbox.Handle handler will skip, because the inbox has their note
	Recorded int // published events that a webhook queue will skip, because its failure record has their result

	// OutOfOrder says that the subscription is ordered, and gets these events after newer ones; see
	// [mesh.Event].Sequence.
	OutOfOrder bool
}

// RefillOptions configures [Operator.Refill]. All filters that are set must match.
type RefillOptions struct {
	Types                      []string
	AggregateType, AggregateID string
	// ForgetNotes deletes the events' notes from Inbox, so that outbox.Handle handlers have their effect again, on every call.
	ForgetNotes bool
	Inbox       Database
	// CountIgnored counts the events that will not reach the handler, see [Refilled]. It costs further reads.
	CountIgnored bool
}

// refillBatch bounds the rows that are read and published at once. store.MaxReadBytes bounds their payloads.
const refillBatch = 200

// originalCreatedAt is null unless row o is a tap's copy. A copy may be made long after its original.
const originalCreatedAt = `(select created_at from {{schema}}.outbox
	where id = substring(o.headers ->> '` + taps.Header + `' from ' ([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}) ')::uuid)`

const refillRows = `
select ` + store.RowColumns + ` from (
	select r.*, sum(octet_length(r.payload)) over (order by r.seq rows between unbounded preceding and 1 preceding) as before from (
		select * from {{schema}}.outbox o
		where consumer = $1 and seq > $2 and (published_at >= $3 or not $7 and settled_at >= $3) and ($7 or status = 'dispatched')
			and (created_at < $4 or ` + originalCreatedAt + ` < $4)
			and (coalesce(cardinality($8::text[]), 0) = 0 or event_type = any($8)) and $9 in ('', aggregate_type) and $10 in ('', aggregate_id)
		order by seq limit $5
	) r
) o where coalesce(o.before, 0) < $6 order by o.seq`

// Refill sends a consumer's events again, to one subscription only. It selects the events of this outbox that were
// sent at or after from, and written before to. For an owner, it adds those that were sent earlier and handled at or
// after from. It does not change their rows, unless the owner is ordered: the relay then sends them, in their order.
//
// A tap names the consumer that it listens to. It gets the events that it has handled as an owner does, and new copies of
// those that it never got: from before its start, or of a type that it has added since.
//
// For the consumer's owner, Refill sends the events that it has already handled. Use it when their effects are
// lost, for example after the owner's database was restored from a backup. The handler runs for each event, even one
// that failed before it succeeded; only events that an operator settled, and copies from before a rebuild, are left
// out. A handler made with outbox.Handle skips events whose inbox notes still exist. An event that fails this time becomes failed like any other.
//
// After an error it is safe to run again: events sent within the server's dedupe window are not sent twice. But an
// ordered owner gets those again that it has handled meanwhile, and so does a tap that has handled a new copy.
func (o Operator) Refill(ctx context.Context, subscription, consumer string, from, to time.Time, opts RefillOptions) (Refilled, error) {
	var done Refilled
	if err := o.schema().Check(); err != nil {
		return done, err
	}
	if !from.Before(to) {
		return done, fmt.Errorf("outbox: refill from %s to %s: the span is empty", from.Format(time.RFC3339), to.Format(time.RFC3339))
	}
	checked, err := o.checkIfReadable(ctx)
	if err != nil {
		return done, err
	}
	s, err := engine.Of(o.Mesh).Registry.Destination(ctx, subscription)
	switch {
	case err != nil:
		return done, fmt.Errorf("outbox: refill %s: %w", subscription, err)
	case !s.Exists():
		return done, fmt.Errorf("outbox: refill %s: it has no durable: start a process that runs it", subscription)
	}
	if !slices.Contains(s.Consumers, consumer) {
		all, err := engine.Of(o.Mesh).Registry.Taps(ctx)
		if err != nil {
			return done, fmt.Errorf("outbox: refill %s: %w", subscription, err)
		}
		for _, own := range all.Of(consumer) {
			if slices.Contains(s.Consumers, own) {
				return checked.refillTap(ctx, &s, own, all[own], from, to, opts)
			}
		}
		return done, fmt.Errorf("outbox: refill %s: it takes the events of %s, not of %s", subscription, strings.Join(s.Consumers, ", "), consumer)
	}
	queue := s.Queue != nil
	inbox, run := opts.Inbox.or(o.database()), "refill"
	if opts.ForgetNotes {
		if err := o.in(inbox).RefuseReplaced(ctx); err != nil {
			return done, fmt.Errorf("outbox: the inbox in %s: %w", inbox.name(), err)
		}
		if err := inbox.require(ctx, "inbox", "select", "delete"); err != nil {
			return done, err
		}
		// Use new message ids: with its inbox row deleted, an event must not be dropped as a duplicate of an earlier
		// refill.
		run = uuid.NewString()
	}
	state, err := o.schema().State(ctx, o.DB)
	if err != nil {
		return done, err
	}
	if done.Purged, err = o.countPurgedCopies(ctx, consumer, from, to, opts); err != nil {
		return done, err
	}
	for seq := int64(0); ; {
		batch, err := store.QueryAll(ctx, o.db(), store.ScanRow, o.schema().SQL(refillRows), consumer, seq, from, to, refillBatch, store.MaxReadBytes, queue,
			opts.Types, opts.AggregateType, opts.AggregateID)
		if err == nil {
			batch, err = o.schema().withSharedPayloads(ctx, o.db(), batch)
		}
		if err != nil {
			return done, fmt.Errorf("outbox: read events of %s: %w", consumer, err)
		}
		if len(batch) == 0 {
			if done.Purged == 0 && len(opts.Types) == 0 && opts.AggregateType+opts.AggregateID == "" {
				err = checked.noteRefill(ctx, &s, consumer, from, to)
			}
			return done, err
		}
		seq = batch[len(batch)-1].Seq
		rows := make([]*store.Row, len(batch))
		for i := range batch {
			rows[i] = &batch[i]
			batch[i].Source = state.Source
			batch[i].Sequence = batch[i].Seq
			batch[i].Failures = 0
		}
		superseded, err := o.schema().readCopies(ctx, o.db(), rows...)
		if err != nil {
			return done, err
		}
		batch = slices.DeleteFunc(batch, func(r store.Row) bool { return !queue && superseded[r.ID] })
		// The notes go first, so that the generations exceed those of all runs that have written them.
		if opts.ForgetNotes {
			n, err := o.forgetRefilled(ctx, inbox, &s, batch)
			done.Forgotten += n
			if err != nil {
				return done, err
			}
		}
		recorded := 0
		if queue {
			recorded, err = o.setQueueGenerations(ctx, subscription, batch, opts)
		} else {
			batch, err = o.raiseGenerations(ctx, subscription, batch)
		}
		done.Recorded += recorded
		if err != nil {
			return done, err
		}
		var events []mesh.Event
		for _, r := range batch {
			if r.Purged() {
				continue
			}
			events = append(events, r.Event)
			if r.PublishedAt != nil && r.PublishedAt.Before(from) {
				done.SentEarlier++
			}
		}
		done.Missing += len(batch) - len(events)
		if opts.CountIgnored && !opts.ForgetNotes {
			n, err := inbox.countNotes(ctx, subscription, consumer, events)
			done.Noted += n
			if err != nil {
				return done, err
			}
		}
		if s.Durable != nil && s.Durable.Ordered {
			err = o.reopen(ctx, &done, events)
		} else {
			err = checked.sendTo(ctx, &s, run, &done, events...)
		}
		if err != nil {
			return done, fmt.Errorf("outbox: refill %s: %w", subscription, err)
		}
	}
}

// reopenRows makes handled rows wait for a publish in a new generation, and returns how many it has changed.
const reopenRows = `
with reopened as (
	update {{schema}}.outbox o set status = 'pending', tracked_status = 'replay', generation = u.generation, attempt = 0, retry_count = 0,
		unowned = nullif(o.unowned, true), settled_at = null, updated_at = now()
	from unnest($1::uuid[], $2::int[]) u (id, generation)
	where o.id = u.id and case when o.generation < u.generation then o.status = 'dispatched' end
	returning o.seq
)
select count(*) from reopened`

// reopen refills an ordered owner. Messages from here would run side by side.
func (o Operator) reopen(ctx context.Context, done *Refilled, events []mesh.Event) error {
	ids, generations := make([]string, len(events)), make([]int, len(events))
	for i := range events {
		ids[i], generations[i] = events[i].ID, events[i].Generation
	}
	var n int
	if err := o.db().QueryRow(ctx, o.schema().SQL(reopenRows), store.UUIDs(ids), generations).Scan(&n); err != nil {
		return err
	}
	done.Published += n
	done.Duplicate += len(events) - n
	done.OutOfOrder = done.Published > 0
	_, err := o.db().Exec(ctx, o.schema().SQL(wakeRelay), store.Schema(o.schema()).Channel())
	return err
}

// forgetRefilled deletes the notes of a batch, except of the events that an owner's refill leaves out.
func (o Operator) forgetRefilled(ctx context.Context, inbox Database, s *meshtype.SubscriptionState, batch []store.Row) (n int, err error) {
	if s.Queue == nil {
		batch, err = o.raiseGenerations(ctx, s.Name, slices.Clone(batch))
		if err != nil {
			return 0, err
		}
	}
	return inbox.forgetNotes(ctx, s.Name, batch)
}

// selectLastLeftOut finds when the last event was settled that a refill from $2 leaves out, or that was purged. The time of
// a purge is rounded up, but the purged rows are older than those that are left.
const selectLastLeftOut = `
select coalesce(max(settled_at) filter (where settled_at < $2), (
	select least((purged_written ->> $1)::timestamptz, min(o.settled_at)) from {{schema}}.meta where purged_written ? $1))
from {{schema}}.outbox o where consumer = $1::text and status = 'dispatched'`

// noteRefill ends the alarm of a restored database whose loss the refill has covered.
func (o checkedOperator) noteRefill(ctx context.Context, s *meshtype.SubscriptionState, consumer string, from, to time.Time) error {
	if hookstream.IsWebhooks(s.Name) || s.Queue != nil {
		return nil
	}
	sources, err := o.schema().Sources(ctx, o.DB)
	if err != nil {
		return err
	}
	var leftOut pgtype.Timestamptz
	if err := o.db().QueryRow(ctx, o.schema().SQL(selectLastLeftOut), consumer, from).Scan(&leftOut); err != nil {
		return fmt.Errorf("outbox: look for events of %s before the refill: %w", consumer, err)
	}
	reader := marks.Reader{Subscription: s.Name, Consumer: consumer}
	refill := marks.Refill{Reader: reader.Key(), Sources: append(sources.Former, sources.Source), From: leftOut.Time, To: to}
	if err := marks.In(engine.Of(o.Mesh).Registry.Checkpoints.Bucket, o.Mesh.Now).NoteRefill(ctx, refill); err != nil {
		return fmt.Errorf("outbox: note the refill of %s: %w", s.Name, err)
	}
	return nil
}

func (o Operator) countPurgedCopies(ctx context.Context, consumer string, from, to time.Time, opts RefillOptions) (n int, err error) {
	err = o.db().QueryRow(ctx, o.schema().SQL(topiclog.CountPurgedCopies), consumer, from, to, opts.Types, opts.AggregateType, opts.AggregateID).Scan(&n)
	if err != nil && store.SQLState(err) != pgerrcode.InsufficientPrivilege { // only users of topics need their grants
		return 0, fmt.Errorf("outbox: count the purged copies of %s: %w", consumer, store.Schema(o.schema()).ExplainMissing(err))
	}
	return n, nil
}

// selectOldestKeptTime finds the creation time of the row that will be purged next. The oldest row would mislead,
// because rows that were settled late outlive their neighbours.
const selectOldestKeptTime = `
select created_at from (
	select created_at, settled_at from {{schema}}.outbox where consumer = $1 and settled_at is not null order by seq limit 10000
) oldest order by settled_at, created_at limit 1`

// KeptSince returns the time since which the outbox still has a consumer's settled events, or zero if it has none.
func (o Operator) KeptSince(ctx context.Context, consumer string) (since time.Time, err error) {
	d := o.database()
	if err := d.Schema.Check(); err != nil {
		return since, err
	}
	if err := d.db().QueryRow(ctx, d.Schema.SQL(selectOldestKeptTime), consumer).Scan(&since); err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return since, fmt.Errorf("outbox: look for the oldest event of %s: %w", consumer, err)
	}
	return since, nil
}

// raiseGenerations prepares events for a refill of their owner. It leaves out events that an operator settled.
func (o Operator) raiseGenerations(ctx context.Context, owner string, batch []store.Row) ([]store.Row, error) {
	ids := make([]string, len(batch))
	for i := range batch {
		ids[i] = batch[i].ID
	}
	records, err := engine.Of(o.Mesh).Ledger.Records(ctx, owner, ids)
	if err != nil {
		return nil, err
	}
	kept := batch[:0]
	for i, r := range batch {
		if next, send := generation.ForOwnerRefill(r.Generation, records[i].Record); send {
			r.Generation = next
			kept = append(kept, r)
		}
	}
	return kept, nil
}

// setQueueGenerations sets each event's generation for a webhook queue. It counts the events for which the queue's failure record
// will supply the outcome, so that the handler does not run.
func (o Operator) setQueueGenerations(ctx context.Context, queue string, batch []store.Row, opts RefillOptions) (recorded int, err error) {
	ids := make([]string, len(batch))
	for i := range batch {
		ids[i] = batch[i].ID
		batch[i].Generation = 0
	}
	if !opts.ForgetNotes && !opts.CountIgnored {
		return 0, nil
	}
	records, err := engine.Of(o.Mesh).Ledger.Records(ctx, queue, ids)
	if err != nil {
		return 0, err
	}
	for i, r := range records {
		if batch[i].Purged() {
			continue
		}
		next, final := generation.ForQueueRefill(r.Record, opts.ForgetNotes)
		batch[i].Generation = next
		if final && opts.CountIgnored {
			recorded++
		}
	}
	return recorded, nil
}
