package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
)

// A State describes an outbox's identity and its relay.
type State struct {
	Source string // identifies the outbox in messages; if Copied, the relay replaces it
	Copied bool   // this database is a copy of the outbox's original one, and no relay has run here yet
	// Lease still names its holder after that relay was killed. After a clean stop it has no holder.
	Lease  LeaseState
	Asleep bool // the relay waits for a notification
}

// State reads the outbox's state. It needs the select privilege on table meta.
func (s Schema) State(ctx context.Context, db Querier) (State, error) {
	if err := s.Check(); err != nil {
		return State{}, err
	}
	var st State
	var left float64
	err := store.QueryOne(ctx, WithOwnSettings(db), s.SQL(`
		select source_id::text, `+identity.MovedSQL+`, coalesce(lease_holder, ''), lease_epoch,
			coalesce(extract(epoch from lease_until - clock_timestamp()), 0)::float8, relay_asleep
		from {{schema}}.meta`), nil, &st.Source, &st.Copied, &st.Lease.Holder, &st.Lease.Epoch, &left, &st.Asleep)
	if err != nil {
		return State{}, fmt.Errorf("outbox: read table meta: %w", err)
	}
	st.Lease.Holder = strings.TrimSuffix(st.Lease.Holder, store.HolderStarting)
	st.Lease.Left = seconds(left)
	return st, nil
}

// Void reports whether the lease ends implausibly far in the future, because the database's clock was set back. A
// standby takes over such a lease.
func (l LeaseState) Void() bool { return l.Left > 2*tuning.Default().Lease }

// Failed counts the events whose last attempt failed: those that will be retried, and exhausted ones, which wait for an
// operator. It counts up to 100,000 events, and may miss any beyond that.
func (s Schema) Failed(ctx context.Context, db Querier) (retrying, exhausted int64, err error) {
	if err := s.Check(); err != nil {
		return 0, 0, err
	}
	if err := store.QueryOne(ctx, WithOwnSettings(db), s.SQL(failedQuery), []any{maxTrackedCount}, &retrying, &exhausted); err != nil {
		return 0, 0, fmt.Errorf("outbox: count failed events: %w", err)
	}
	return retrying, exhausted, nil
}

// failedQuery reads failed rows through the index outbox_tracked, up to $1 per tracked_status.
const failedQuery = `
select count(*) filter (where f.status = 'failed' and (s.state = 'retry' or f.next_retry_at is not null)),
	count(*) filter (where f.status = 'failed' and s.state <> 'retry' and f.next_retry_at is null)
from unnest(array['failed', 'retry', 'republish', 'redeliver']) s (state), lateral (
	select status, next_retry_at from {{schema}}.outbox where tracked_status between s.state and s.state order by tracked_status, seq limit $1
) f`

// A HeldAggregate has events that wait behind an earlier one; see mesh.Subscription.Unordered.
type HeldAggregate struct {
	Consumer, AggregateType, AggregateID string

	Head   string        // id of the event that they wait for; "" if it has just been settled
	Events int64         // held events
	Oldest time.Duration // age of the oldest held event
	// HeadInProgress says that the head is not exhausted: it waits, runs or is retried, and needs no operator.
	HeadInProgress bool
	// Blocked is how long events have waited since the head has failed or was postponed; 0 if it has done neither.
	Blocked time.Duration
}

// HeldAggregates lists up to limit held aggregates of the given consumers, or of all if none is given, the oldest
// first. It reads at most 100,000 held rows.
func (s Schema) HeldAggregates(ctx context.Context, db Querier, limit int, consumers ...string) ([]HeldAggregate, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	scan := func(row pgx.CollectableRow) (h HeldAggregate, err error) {
		var oldest, blocked float64
		err = row.Scan(&h.Consumer, &h.AggregateType, &h.AggregateID, &h.Head, &h.Events, &oldest, &h.HeadInProgress, &blocked)
		h.Blocked = seconds(blocked)
		h.Oldest = seconds(oldest)
		return h, err
	}
	list, err := store.QueryAll(ctx, WithOwnSettings(db), scan, s.SQL(line.SelectAggregates), consumers, max(limit, 0))
	if err != nil {
		return nil, fmt.Errorf("outbox: list held aggregates: %w", err)
	}
	return list, nil
}

// markHeld sets Held and HeldBy.
func (s Schema) markHeld(ctx context.Context, db Querier, rows []store.Row) error {
	var seqs []int64
	pending := map[int64]*store.Row{}
	for i := range rows {
		if r := &rows[i]; r.Status == store.StatusPending {
			seqs = append(seqs, r.Seq)
			pending[r.Seq] = r
		}
	}
	if len(seqs) == 0 {
		return nil
	}
	type head struct {
		Seq int64
		ID  string
	}
	heads, err := store.QueryAll(ctx, db, pgx.RowToStructByPos[head], s.SQL(line.SelectHeads), seqs)
	for _, h := range heads {
		pending[h.Seq].Held = true
		pending[h.Seq].HeldBy = h.ID
	}
	return err
}

// A WaitingConsumer has rows that were not sent when the relay read them: the consumer had no owner, or its owner
// lagged.
type WaitingConsumer struct {
	Consumer string
	Rows     int64 // number of waiting rows, counted up to 100,000
	Oldest   time.Duration
}

// WaitingConsumers lists up to 100 consumers that have waiting rows, sorted by name.
func (s Schema) WaitingConsumers(ctx context.Context, db Querier) ([]WaitingConsumer, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	return s.waitingConsumers(ctx, db, maxTrackedCount)
}

// waitingConsumers is WaitingConsumers, counting up to limit rows per consumer.
func (s Schema) waitingConsumers(ctx context.Context, db Querier, limit int) ([]WaitingConsumer, error) {
	scan := func(row pgx.CollectableRow) (w WaitingConsumer, err error) {
		var oldest float64
		err = row.Scan(&w.Consumer, &w.Rows, &oldest)
		w.Oldest = seconds(oldest)
		return w, err
	}
	list, err := queryInIndexOrder(ctx, db, scan, s.SQL(waitingQuery), limit)
	if err != nil {
		return nil, fmt.Errorf("outbox: look for consumers that wait: %w", err)
	}
	return list, nil
}

// Each step jumps to the next consumer in the index outbox_tracked_consumer; the counts are scans of that index alone.
const waitingQuery = `
with recursive c (consumer, n) as (
	(select consumer, 1 from {{schema}}.outbox where tracked_status between 'pending' and 'pending' order by tracked_status, consumer limit 1)
	union all
	select (select o.consumer from {{schema}}.outbox o where (o.tracked_status, o.consumer) > ('pending', c.consumer) and o.tracked_status <= 'pending'
		order by o.tracked_status, o.consumer limit 1), c.n + 1
	from c where c.consumer is not null and c.n < 100
)
select c.consumer,
	(select count(*) from (select from {{schema}}.outbox o
		where (o.tracked_status, o.consumer) >= ('pending', c.consumer) and (o.tracked_status, o.consumer) <= ('pending', c.consumer) and o.tracked_status <= 'pending'
		order by o.tracked_status, o.consumer, o.seq limit $1) n),
	coalesce((select extract(epoch from now() - o.created_at) from {{schema}}.outbox o
		where (o.tracked_status, o.consumer) >= ('pending', c.consumer) and (o.tracked_status, o.consumer) <= ('pending', c.consumer) and o.tracked_status <= 'pending'
		order by o.tracked_status, o.consumer, o.seq limit 1), 0)::float8
from c where c.consumer is not null`
