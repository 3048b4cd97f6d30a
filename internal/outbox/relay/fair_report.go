package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

const fairReportInterval = 2 * time.Second

// reportLoop stores the state of the queues in NATS, where health and metrics find it. It is silent while no row waits.
func (f *fairness) reportLoop(ctx context.Context) error {
	store := subscribers.Open(f.m.JetStream(), f.m.Names)
	stored := len(f.routes.allPacers()) > 0 // an earlier session may have left a report
	for range retry.Every(ctx, fairReportInterval) {
		f.forgetAcked()
		report, err := f.report(ctx)
		if err == nil && (stored || len(report) > 0) {
			err = store.PutFairQueues(ctx, f.sourceID, report, f.m.Now())
			stored = err != nil || len(report) > 0
		}
		if err != nil && ctx.Err() == nil {
			f.log.Debug().Err(err).Msg("cannot report the events that wait for their turn")
		}
	}
	return nil
}

func (f *fairness) report(ctx context.Context) (map[string]meshtype.FairQueue, error) {
	f.mu.Lock()
	lanes := maps.Clone(f.lanes)
	f.mu.Unlock()
	report := map[string]meshtype.FairQueue{}
	for consumer, l := range lanes {
		q, oldest, newest := f.summarize(l)
		if q.Events == 0 {
			continue
		}
		age, ended, err := f.inspectRows(ctx, oldest, slices.Collect(maps.Keys(newest)))
		if err != nil {
			return nil, err
		}
		q.OldestAt = f.m.Now().Add(-age).UTC()
		q.Overflows = q.Overflows || f.topics.log.AtBound(consumer)
		report[consumer] = q

		f.mu.Lock()
		outdated := slices.ContainsFunc(ended, func(seq int64) bool { return newest[seq].has(seq) })
		f.mu.Unlock()
		if outdated { // an operator has skipped or erased a flood
			f.routes.rereadWaiting([]string{consumer})
			f.wake.signal()
		}
	}
	return report, nil
}

// summarize also returns the lane's lowest seq, and the longest queues by their highest seq. It leaves out retries,
// which are counted as failed events.
func (f *fairness) summarize(l *lane) (q meshtype.FairQueue, oldest int64, newest map[int64]*tenantQueue) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q = meshtype.FairQueue{Events: l.turns.unsent(), Overflows: l.full}
	queues := slices.SortedFunc(maps.Values(l.turns.byTenant), func(a, b *tenantQueue) int { return len(b.seqs) - len(a.seqs) })
	queues = slices.DeleteFunc(queues, func(q *tenantQueue) bool { return len(q.seqs) == 0 })
	newest = map[int64]*tenantQueue{}
	for _, queue := range queues[:min(len(queues), subscribers.MaxListedTenants)] {
		q.Tenants = append(q.Tenants, meshtype.TenantEvents{Tenant: strings.ToValidUTF8(queue.tenant, ""), Events: len(queue.seqs)})
		newest[queue.seqs[len(queue.seqs)-1]] = queue
	}
	return q, l.turns.lowest(), newest
}

const inspectQueuedRows = `
select coalesce((select extract(epoch from now() - created_at) from {{schema}}.outbox where seq = $1), 0)::float8,
	array(select n from unnest($2::bigint[]) n where (select ` + publishable + ` from {{schema}}.outbox r where r.seq = n) is not true)`

// inspectRows returns the age of one row, and those of some others that no longer need a publish.
func (f *fairness) inspectRows(ctx context.Context, oldest int64, seqs []int64) (age time.Duration, ended []int64, err error) {
	var seconds float64
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(f.cfg.Schema.SQL(inspectQueuedRows), oldest, seqs).QueryRow(func(row pgx.Row) error { return row.Scan(&seconds, &ended) })
	if err := f.db.Send(ctx, batch); err != nil {
		return 0, nil, fmt.Errorf("look up queued rows: %w", err)
	}
	return time.Duration(seconds * float64(time.Second)), ended, nil
}
