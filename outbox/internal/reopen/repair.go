package reopen

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// A Repairer works for one session of a relay, which sets all fields.
type Repairer struct {
	DB        readcommitted.DB
	Schema    store.Schema
	Mesh      *mesh.Mesh
	Marks     marks.Store
	Sources   []string      // the outbox's source ids, the current one first
	Retention time.Duration // of settled rows
	Log       zerolog.Logger

	// AwaitStandstill waits until the consumers' rows show every publish and every stored outcome. It returns the stream's
	// last message.
	AwaitStandstill func(ctx context.Context, consumers []string) (marks.Fence, error)
	// CheckActive returns an error if another relay may have taken over.
	CheckActive func() error
	// Begin starts a batch that fails if the relay has lost its lease. Commit runs that batch.
	Begin  func(lockTimeout time.Duration) *pgx.Batch
	Commit func(context.Context, *pgx.Batch) error
}

// A Part is this outbox's part in the repair of one loss.
type Part struct {
	Loss   *marks.Loss
	Report *marks.Reopened // nil until the rows are reopened
}

// Step reopens the rows of the parts that have no report yet. The relay must have stopped sending to their consumers. If
// all parts have a report, Step counts their unsettled rows instead. It stores the new reports in NATS.
func (r *Repairer) Step(ctx context.Context, parts []Part) error {
	var stopped []string
	for _, p := range parts {
		if p.Report == nil {
			stopped = append(stopped, p.Loss.Consumer)
		}
	}
	reports := map[*marks.Loss]*marks.Reopened{}
	fence, err := r.AwaitStandstill(ctx, stopped)
	for _, p := range parts {
		switch {
		case err != nil:
			return err
		case reports[p.Loss] != nil: // the loss names several source ids of this outbox, and they share their rows
		case p.Report == nil:
			reports[p.Loss], err = r.reopen(ctx, p.Loss, fence)
		case len(stopped) == 0:
			reports[p.Loss], err = r.recount(ctx, p.Loss.Consumer, *p.Report)
		}
	}
	if err != nil {
		return err
	}
	return r.storeReports(ctx, reports)
}

// storeReports adds each report to its loss in NATS. It drops a report if the loss is gone, or was approved anew meanwhile.
func (r *Repairer) storeReports(ctx context.Context, reports map[*marks.Loss]*marks.Reopened) error {
	if err := r.CheckActive(); err != nil { // the next relay may have reported already
		return err
	}
	_, err := r.Marks.Change(ctx, func(all *marks.Losses) {
		for loss, report := range reports {
			l := all.Find(loss.Key())
			if l == nil || !l.ApprovedAt.Equal(loss.ApprovedAt) {
				continue
			}
			for _, source := range r.Sources {
				if part := l.Asked(source); part != nil {
					part.Reopened = report
					report = &marks.Reopened{At: report.At, Fence: report.Fence} // count the rows once
				}
			}
		}
	})
	return err
}

// countReopened counts the unsettled rows of consumer $1 from seq $2 to $3 that have been sent again: those that wait,
// and those that were exhausted in the last $4 seconds.
const countReopened = `
select count(*) filter (where not exhausted), count(*) filter (where exhausted and o.updated_at > now() - $4::float8 * interval '1 s')
from unnest(array['pending', 'dispatching', 'failed', 'replay', 'retry', 'republish', 'redeliver', 'held']) t (status), lateral (
	select o.*, o.tracked_status = 'failed' and o.next_retry_at is null as exhausted from {{schema}}.outbox o
	where o.tracked_status = t.status and (o.consumer, o.seq) >= ($1::text, $2) and (o.consumer, o.seq) <= ($1::text, $3)
	order by o.consumer, o.seq offset 0) o
where o.generation > 0`

// recount returns the report with the current numbers of waiting and exhausted events.
func (r *Repairer) recount(ctx context.Context, consumer string, report marks.Reopened) (*marks.Reopened, error) {
	batch := readcommitted.NewBatch()
	batch.Queue(readcommitted.InIndexOrder)
	batch.Queue(r.Schema.SQL(countReopened), consumer, report.First, report.Last, r.Mesh.Now().Sub(report.At).Seconds()).
		QueryRow(func(row pgx.Row) error { return row.Scan(&report.Waiting, &report.Exhausted) })
	if err := r.DB.Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("count the reopened events of %s: %w", consumer, err)
	}
	report.Waiting = min(report.Waiting, report.Events)
	report.Exhausted = min(report.Exhausted, report.Events-report.Waiting)
	return &report, nil
}
