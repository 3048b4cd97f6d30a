package reopen

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// A Repairer works for one session of a relay, which sets the exported fields.
type Repairer struct {
	DB        readcommitted.DB
	Schema    store.Schema
	Mesh      *mesh.Mesh
	Marks     marks.Store
	Sources   []string      // the outbox's source ids, the current one first
	Retention time.Duration // of settled rows
	Log       zerolog.Logger

	// IsStopped reports whether the relay sends a consumer no events until its report is stored.
	IsStopped func(consumer string) bool
	// AwaitOutcomes waits until the consumers' rows show every publish and every stored outcome so far. It returns the
	// stream's last message.
	AwaitOutcomes func(ctx context.Context, consumers []string) (marks.Fence, error)
	// CheckActive returns an error if another relay may have taken over.
	CheckActive func() error
	// Begin starts a batch that fails if the relay has lost its lease. Commit runs that batch.
	Begin  func(lockTimeout time.Duration) *pgx.Batch
	Commit func(context.Context, *pgx.Batch) error

	scans     []*scan   // until their reports are stored
	nextCount time.Time // of the rows that wait
}

// A Part is this outbox's part in the repair of one loss.
type Part struct {
	Loss   *marks.Loss
	Report *marks.Reopened // nil until the rows are reopened
}

// Step does about a second's work, and stores the progress in NATS. It scans the rows of the parts that have no report yet,
// and counts the unsettled rows of the others. Each loss must have one part.
func (r *Repairer) Step(ctx context.Context, parts []Part) error {
	startErr := r.startScans(ctx, parts)
	scanErr := r.advanceScans(ctx)
	counted, countErr := r.recountAll(ctx, parts)
	return errors.Join(startErr, scanErr, countErr, r.storeProgress(ctx, counted))
}

// recountAll returns the parts that have new counts. Counting takes at most a tenth of the time.
func (r *Repairer) recountAll(ctx context.Context, parts []Part) (counted []Part, err error) {
	began := time.Now()
	if began.Before(r.nextCount) {
		return nil, nil
	}
	for _, p := range parts {
		if p.Report == nil {
			continue
		}
		if p.Report, err = r.recount(ctx, p.Loss, *p.Report); err != nil {
			return counted, err
		}
		counted = append(counted, p)
	}
	r.nextCount = began.Add(10 * time.Since(began))
	return counted, nil
}

// storeProgress stores the counts, and how far each scan has come. It leaves out a loss that is gone, or was approved anew.
func (r *Repairer) storeProgress(ctx context.Context, counted []Part) error {
	if err := r.CheckActive(); err != nil { // the next relay may have reported already
		return err
	}
	_, err := r.Marks.Change(ctx, func(all *marks.Losses) {
		for _, p := range counted {
			if l := all.Find(p.Loss.Key()); isSameRepair(l, p.Loss) {
				l.SetReport(r.Sources, *p.Report)
			}
		}
		for _, s := range r.scans {
			if l := all.Find(s.loss.Key()); isSameRepair(l, s.loss) {
				s.reportTo(l, r.Sources)
			}
		}
	})
	if err == nil {
		r.scans = slices.DeleteFunc(r.scans, func(s *scan) bool { return s.done })
	}
	return err
}

func isSameRepair(stored, l *marks.Loss) bool {
	return stored != nil && stored.Key() == l.Key() && stored.ApprovedAt.Equal(l.ApprovedAt)
}

// countReopened counts the unsettled rows of consumer $1 from seq $2 to $3 that have been sent again: those that wait,
// and those that were exhausted in the last $4 seconds. A row for which only OnExhausted has run again is repaired.
const countReopened = `
select count(*) filter (where not exhausted), count(*) filter (where exhausted and o.updated_at > now() - $4::float8 * interval '1 s'
	and not (` + functionRan + ` and not exists (
		select from {{schema}}.outbox_attempt a where (a.event_id, a.generation) = (o.id, o.generation)
			and a.error_code not in ('` + invoke.CodeOnExhaustedRan + `', '` + invoke.CodeOnExhaustedFailed + `'))))
from unnest(array['pending', 'dispatching', 'failed', 'replay', 'retry', 'republish', 'redeliver', 'held']) t (status), lateral (
	select o.*, o.tracked_status = 'failed' and o.next_retry_at is null as exhausted from {{schema}}.outbox o
	where o.tracked_status = t.status and (o.consumer, o.seq) >= ($1::text, $2) and (o.consumer, o.seq) <= ($1::text, $3)
	order by o.consumer, o.seq offset 0) o
where o.generation > 0`

// recount returns the report with the current numbers of waiting and exhausted events.
func (r *Repairer) recount(ctx context.Context, l *marks.Loss, report marks.Reopened) (*marks.Reopened, error) {
	batch := readcommitted.NewBatch()
	batch.Queue(readcommitted.InIndexOrder)
	batch.Queue(r.Schema.SQL(countReopened), l.Consumer, report.First, report.Last, r.Mesh.Now().Sub(l.ApprovedAt).Seconds()).
		QueryRow(func(row pgx.Row) error { return row.Scan(&report.Waiting, &report.Exhausted) })
	if err := r.DB.Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("count the reopened events of %s: %w", l.Consumer, err)
	}
	report.Waiting = min(report.Waiting, report.Events)
	report.Exhausted = min(report.Exhausted, report.Events-report.Waiting)
	return &report, nil
}
