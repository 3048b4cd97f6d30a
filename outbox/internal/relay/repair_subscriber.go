package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
)

// A subscriberRepair does this outbox's part when an operator repairs a subscriber's restored database. Package marks
// describes the protocol. Until its report is stored, the consumer gets no events, and a new session begins again.
type subscriberRepair struct {
	*session
	*readProgress
	routes    *routes
	publisher *publisher
}

const (
	repairPollInterval = 2 * time.Second
	repairStepInterval = 250 * time.Millisecond // while a repair is under way
)

// A repairPart is this outbox's part of one loss.
type repairPart struct {
	loss   *marks.Loss
	report *marks.Reopened // nil until the rows are reopened
}

// repairedConsumers is the routes' knowledge of repairs.
type repairedConsumers struct {
	stopped map[string]bool        // their rows are not reopened yet
	fences  map[string]marks.Fence // their ordered owner skips the messages up to here
}

func (s *session) marks() marks.Store {
	return marks.In(meshaccess.Engine(s.m).Registry.Checkpoints.Bucket, s.m.Now)
}

// loadRepairs reads the parts that this outbox was asked for, and tells the routes. A session must call it before it
// publishes.
func (s *session) loadRepairs(ctx context.Context, t *routes) (parts []repairPart, err error) {
	all, err := s.marks().Change(ctx, func(*marks.Losses) {}) // drops old reports
	if err != nil {
		return nil, err
	}
	s.updateScheduleHold(all)
	repaired := repairedConsumers{stopped: map[string]bool{}, fences: map[string]marks.Fence{}}
	for _, l := range all.List {
		for _, source := range s.sourceIDs() {
			part := l.Asked(source)
			if part == nil {
				continue
			}
			parts = append(parts, repairPart{l, part.Reopened})
			if part.Reopened == nil {
				repaired.stopped[l.Consumer] = true
			} else {
				repaired.fences[l.Consumer] = part.Reopened.Fence
			}
		}
	}
	if t.setRepaired(repaired) {
		s.wake.signal()
	}
	return parts, nil
}

// setRepaired reports whether a consumer gets events again.
func (t *routes) setRepaired(now repairedConsumers) (resumed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer := range t.repaired.stopped {
		if !now.stopped[consumer] {
			t.consumersToRead = append(t.consumersToRead, consumer)
			t.rereadLocked(consumer, 0)
			resumed = true
		}
	}
	t.repaired = now
	return resumed
}

// isFenced reports whether the consumer's owner skips a message because of a repair.
func (t *routes) isFenced(consumer string, seq uint64, stored time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.repaired.fences[consumer].Covers(seq, stored)
}

func (r *subscriberRepair) repairLoop(ctx context.Context) error {
	for pause := repairStepInterval; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		parts, err := r.loadRepairs(ctx, r.routes)
		if err != nil { // other loops report a NATS that fails
			r.log.Debug().Err(err).Msg("cannot read the repairs of restored databases")
		}
		pause = repairPollInterval
		parts = slices.DeleteFunc(parts, func(p repairPart) bool { return p.report != nil && p.report.Waiting+p.report.Exhausted == 0 })
		if len(parts) == 0 {
			r.health.tasks.Note("repair", nil)
			continue
		}
		err = r.step(ctx, parts)
		r.health.tasks.Note("repair", err)
		switch {
		case err != nil && ctx.Err() == nil:
			r.logFault(zerolog.WarnLevel, err).Msg("cannot send events again to a restored subscriber, retrying")
		case slices.ContainsFunc(parts, func(p repairPart) bool { return p.report == nil }):
			pause = 0
		case slices.ContainsFunc(parts, func(p repairPart) bool { return p.report.Waiting > 0 }):
			pause = max(repairStepInterval, 10*time.Since(began))
		}
	}
	return nil
}

// step reopens the rows of new parts, or else counts the rows that still wait. It stores the reports.
func (r *subscriberRepair) step(ctx context.Context, parts []repairPart) error {
	var stopped []string
	for _, p := range parts {
		if p.report == nil {
			stopped = append(stopped, p.loss.Consumer)
		}
	}
	reports := map[*marks.Loss]*marks.Reopened{}
	fence, err := r.awaitStandstill(ctx, stopped)
	for _, p := range parts {
		switch {
		case err != nil:
			return err
		case reports[p.loss] != nil: // a former source id has the same rows
		case p.report == nil:
			reports[p.loss], err = r.reopen(ctx, p.loss, fence)
		case len(stopped) == 0:
			reports[p.loss], err = r.recount(ctx, p.loss.Consumer, *p.report)
		}
	}
	if err != nil {
		return err
	}
	return r.storeReports(ctx, reports)
}

// storeReports leaves out the losses that another has replaced meanwhile.
func (r *subscriberRepair) storeReports(ctx context.Context, reports map[*marks.Loss]*marks.Reopened) error {
	if err := r.mayPublish(); err != nil { // the next relay may have reported already
		return err
	}
	_, err := r.marks().Change(ctx, func(all *marks.Losses) {
		for loss, report := range reports {
			l := all.Find(loss.Key())
			if l == nil || !l.ApprovedAt.Equal(loss.ApprovedAt) {
				continue
			}
			for _, source := range r.sourceIDs() {
				if part := l.Asked(source); part != nil {
					part.Reopened = report
					report = &marks.Reopened{At: report.At, Fence: report.Fence} // count the rows once
				}
			}
		}
	})
	return err
}

// awaitStandstill waits until the rows of the stopped consumers show every publish and every stored outcome. It returns
// the stream's last message.
func (r *subscriberRepair) awaitStandstill(ctx context.Context, consumers []string) (marks.Fence, error) {
	if len(consumers) == 0 {
		return marks.Fence{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.tuning.SettleTimeout+2*maxMarkDelay)
	defer cancel()
	round := r.rounds.Load() // the reader may have admitted rows in this round
	for inFlight := true; inFlight; {
		r.wake.signal()
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return marks.Fence{}, fmt.Errorf("wait for the events in flight: %w", err)
		}
		if r.rounds.Load() == round {
			continue
		}
		batch := readcommitted.NewBatch()
		batch.Queue(forceIndexScans)
		batch.Queue(r.cfg.Schema.SQL(anyOfConsumers), r.publisher.inFlightSeqs(), consumers).QueryRow(func(row pgx.Row) error { return row.Scan(&inFlight) })
		if err := r.db.Send(ctx, batch); err != nil {
			return marks.Fence{}, fmt.Errorf("look up the events in flight: %w", err)
		}
	}
	if err := r.awaitStoredOutcomes(ctx); err != nil {
		return marks.Fence{}, err
	}
	info, err := r.streamInfo(ctx)
	if err != nil {
		return marks.Fence{}, err
	}
	return marks.Fence{Seq: info.State.LastSeq, At: info.State.LastTime}, nil
}

const anyOfConsumers = `
select exists (select from unnest($1::bigint[]) n where (select consumer from {{schema}}.outbox where seq = n) = any($2::text[]))`

func (p *publisher) inFlightSeqs() []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	seqs := make([]int64, 0, len(p.byID))
	for _, row := range p.byID {
		seqs = append(seqs, row.seq)
	}
	return seqs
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

func (r *subscriberRepair) recount(ctx context.Context, consumer string, report marks.Reopened) (*marks.Reopened, error) {
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(countReopened), consumer, report.First, report.Last, r.m.Now().Sub(report.At).Seconds()).
		QueryRow(func(row pgx.Row) error { return row.Scan(&report.Waiting, &report.Exhausted) })
	if err := r.db.Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("count the reopened events of %s: %w", consumer, err)
	}
	report.Waiting = min(report.Waiting, report.Events)
	report.Exhausted = min(report.Exhausted, report.Events-report.Waiting)
	return &report, nil
}
