package relay

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/generation"
	"jetmesh/outbox/internal/store"
	"jetmesh/outbox/internal/topiclog"
)

const (
	reopenBatch = 2000 // rows scanned per statement
	// reopenMargin widens a lost period at both ends, for the differences between clocks.
	reopenMargin = time.Minute
)

// A lostRow is a row whose effect a restored database may lack, or that an ordered owner must get after those.
type lostRow struct {
	Seq           int64
	ID            string
	Generation    int
	Status        string // pending if an earlier session has reopened it
	Transactional bool
	Copy          bool
}

// wasReopened reports whether an earlier session, or the repair that l interrupts, has sent the row on its way again.
func (row lostRow) wasReopened(l *marks.Loss) bool {
	return row.Status == store.StatusPending || l.Interrupts && row.Generation > 0 && row.Status != "dispatched"
}

// inStream is the SQL condition that the owner has a message of row o to answer.
const inStream = `(o.status = 'dispatching' and coalesce(o.tracked_status, 'dispatching') = 'dispatching' or o.tracked_status = 'failed' and o.next_retry_at is not null)`

// selectLostRows scans $3 rows of consumer $1 after seq $2, since no index covers settled_at. $4 is marks.Reader.Types.
// The period began $5 seconds ago, and ended $6 seconds ago, at $7. An outcome may have been applied after its end. A row
// without an attempt was settled by an operator.
const selectLostRows = `
select coalesce(max(o.seq), 0), count(*) = $3::int, coalesce(json_agg(json_build_object('Seq', o.seq, 'ID', o.id, 'Generation', o.generation,
		'Status', o.status, 'Transactional', transactional, 'Copy', not ` + store.IsWritten + `) order by o.seq)
	filter (where ` + inStream + ` or o.tracked_status = 'pending' and o.generation > 0 and o.published_at is not null
		or transactional and o.status = 'dispatched' and o.attempt > 0 and o.unowned is not true and o.content_type <> '` + mesh.ErasedContentType + `'
			and o.settled_at >= now() - $5::float8 * interval '1 s' and (o.settled_at <= now() - $6::float8 * interval '1 s' or o.started_at <= $7)), '[]')
from (select * from {{schema}}.outbox o where (o.consumer, o.seq) > ($1::text, $2) and o.consumer <= $1::text order by o.consumer, o.seq limit $3::int) o,
	lateral (select coalesce($4::text::jsonb ->> o.event_type, $4::text::jsonb ->> '` + mesh.AnyType + `', 'false')::bool as transactional) t`

// reopen makes the rows of a loss pending again. It is safe to repeat while the consumer gets no events.
func (r *subscriberRepair) reopen(ctx context.Context, l *marks.Loss, fence marks.Fence) (*marks.Reopened, error) {
	owner, found, err := meshaccess.Engine(r.m).Registry.Owner(ctx, l.Consumer)
	if err != nil {
		return nil, err
	}
	report := &marks.Reopened{At: r.m.Now().UTC()}
	if found && owner.Ordered {
		report.Fence = fence
	}
	for seq, more := int64(0), true; more; {
		began := time.Now()
		var rows []lostRow
		var reopened []int64
		rows, seq, more, err = r.findLost(ctx, l, seq)
		if err == nil {
			rows, err = r.withoutSuperseded(ctx, rows)
		}
		if err == nil {
			reopened, err = r.reopenRows(ctx, cmp.Or(owner.Subscription, l.Subscription), owner.Ordered, rows)
		}
		if err == nil {
			err = store.Throttle(ctx, time.Since(began)/4)
		}
		if err != nil {
			return nil, fmt.Errorf("reopen the events of %s: %w", l.Consumer, err)
		}
		for _, row := range rows {
			if _, found := slices.BinarySearch(reopened, row.Seq); !found && !row.wasReopened(l) {
				continue
			}
			report.Events++
			report.First = cmp.Or(report.First, row.Seq)
			report.Last = row.Seq
		}
	}
	report.Waiting = report.Events
	r.log.Info().Str("consumer", l.Consumer).Int("events", report.Events).Msg("sending events again to a subscriber whose database was restored")
	report.Purged, err = r.mayBePurged(ctx, l)
	return report, err
}

func (r *subscriberRepair) findLost(ctx context.Context, l *marks.Loss, after int64) (rows []lostRow, last int64, more bool, err error) {
	types, err := json.Marshal(l.Types)
	if err != nil {
		return nil, 0, false, err
	}
	now, since, until := r.m.Now(), l.Since.Add(-reopenMargin), l.NoticedAt.Add(reopenMargin)
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(selectLostRows), l.Consumer, after, reopenBatch, string(types), now.Sub(since).Seconds(), now.Sub(until).Seconds(), until).
		QueryRow(func(row pgx.Row) error { return row.Scan(&last, &more, &rows) })
	err = r.db.Send(ctx, batch)
	return rows, last, more, err
}

// withoutSuperseded leaves out the handled copies that a rebuild has replaced. Without a copy it runs no statement, so that
// only users of topics need grants on their tables.
func (r *subscriberRepair) withoutSuperseded(ctx context.Context, rows []lostRow) ([]lostRow, error) {
	var copies, superseded []int64
	for _, row := range rows {
		if row.Copy && row.Status == "dispatched" {
			copies = append(copies, row.Seq)
		}
	}
	if len(copies) == 0 {
		return rows, nil
	}
	const query = `select array(select o.seq from {{schema}}.outbox o where o.seq = any($1) and ` + topiclog.Superseded + `)`
	err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(query), copies).Scan(&superseded)
	return slices.DeleteFunc(rows, func(row lostRow) bool { return slices.Contains(superseded, row.Seq) }), err
}

// The lock does not wait, since the settler locks rows in another order. A row that has succeeded since it was read is
// reopened only if the inbox can drop it. A handled event gets its attempts anew.
const (
	lockLostRows   = `select count(*) from (select from {{schema}}.outbox where seq = any($1) for update nowait) locked`
	reopenLostRows = `
with reopened as (
	update {{schema}}.outbox o set status = 'pending', tracked_status = 'pending', generation = u.next,
		attempt = case when o.status = 'dispatched' then 0 else o.attempt end, retry_count = case when o.status = 'dispatched' then 0 else o.retry_count end,
		next_retry_at = null, settled_at = null, updated_at = now()
	from unnest($1::bigint[], $2::int[], $3::int[], $4::bool[]) u (seq, generation, next, transactional)
	where o.seq = u.seq and case when o.generation = u.generation then o.status = 'dispatched' and u.transactional or ` + inStream + ` end
	returning o.seq
)
select array(select seq from reopened order by seq)`
)

// reopenRows returns the seqs of the rows that it has made pending, in order.
func (r *subscriberRepair) reopenRows(ctx context.Context, owner string, ordered bool, rows []lostRow) ([]int64, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = row.ID
	}
	records, err := meshaccess.Engine(r.m).Ledger.Records(ctx, owner, ids)
	if err != nil {
		return nil, err
	}
	var seqs, reopened []int64
	var generations, next []int
	var transactional []bool
	for i, row := range rows {
		lost := generation.Lost{Generation: row.Generation, Status: row.Status, Transactional: row.Transactional, Ordered: ordered}
		if raised, reopen := generation.ForReopening(lost, records[i].Record); reopen {
			seqs = append(seqs, row.Seq)
			generations = append(generations, row.Generation)
			next = append(next, raised)
			transactional = append(transactional, row.Transactional)
		}
	}
	for try := 1; len(seqs) > 0; try++ {
		batch := r.lease.fenced(3 * time.Second)
		batch.Queue(forceIndexScans)
		batch.Queue(r.cfg.Schema.SQL(lockLostRows), seqs)
		batch.Queue(r.cfg.Schema.SQL(reopenLostRows), seqs, generations, next, transactional).QueryRow(func(row pgx.Row) error { return row.Scan(&reopened) })
		err = r.lease.commit(ctx, batch)
		if !isLockTimeout(err) || try == 5 || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			break
		}
	}
	return reopened, err
}

// mayBePurged reports whether the consumer may have had rows in the period that are past their retention.
func (r *subscriberRepair) mayBePurged(ctx context.Context, l *marks.Loss) (purged bool, err error) {
	age := r.m.Now().Sub(l.Since)
	if age < r.cfg.Retention {
		return false, nil
	}
	const (
		written = `select coalesce((purged_written ->> $1::text)::timestamptz > now() - $2::float8 * interval '1 s', false) from {{schema}}.meta`
		copied  = `select exists (select from {{schema}}.topic_subscriber where consumer = $1 and place > 0)`
	)
	err = r.db.QueryRow(ctx, r.cfg.Schema.SQL(written), l.Consumer, age.Seconds()).Scan(&purged)
	if err == nil && !purged {
		err = r.db.QueryRow(ctx, r.cfg.Schema.SQL(copied), l.Consumer).Scan(&purged)
	}
	if err != nil && store.SQLState(err) != pgerrcode.InsufficientPrivilege { // a relay without the grant has made no copy
		return false, fmt.Errorf("look for purged events of %s: %w", l.Consumer, err)
	}
	return purged, nil
}
