package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/outbox/reopen"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

// A subscriberRepair connects package reopen to the session. An ordered owner under repair gets no events until its rows
// are reopened and the report is stored.
type subscriberRepair struct {
	*session
	*readProgress
	routes    *routes
	publisher *publisher
}

const (
	repairPollInterval = 2 * time.Second
	repairStepInterval = 250 * time.Millisecond // while a repair is under way
	scanPause          = 20 * time.Millisecond  // between the steps of a scan
)

// repairedConsumers tells the routes which consumers are under repair.
type repairedConsumers struct {
	scanned map[string]bool        // their rows are not all reopened yet
	fences  map[string]marks.Fence // their ordered owner skips, or has skipped, the messages up to here
}

// stoppedLocked reports whether a consumer's events wait for its scan.
func (t *routes) stoppedLocked(consumer string) bool {
	return t.repaired.scanned[consumer] && (t.owners[consumer] == nil || t.owners[consumer].durable.Ordered)
}

func (t *routes) isStopped(consumer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stoppedLocked(consumer)
}

func (s *session) marks() marks.Store {
	return marks.In(engine.Of(s.m).Registry.Checkpoints.Bucket, s.m.Now)
}

// loadRepairs reads the parts that this outbox was asked for, and tells the routes. A session must call it before it
// publishes.
func (s *session) loadRepairs(ctx context.Context, t *routes) (parts []reopen.Part, err error) {
	all, err := s.marks().Change(ctx, func(*marks.Losses) {}) // drops old reports
	if err != nil {
		return nil, err
	}
	s.updateScheduleHold(all)
	s.keepsInbox.Store(slices.ContainsFunc(all.List, func(l *marks.Loss) bool {
		return l.Returned && l.Missing() && slices.ContainsFunc(l.OwnSources, s.owns)
	}))
	repaired := repairedConsumers{scanned: map[string]bool{}, fences: latestFences(all.List, s.sourceIDs())}
	for _, l := range all.List {
		part := l.AskedOf(s.sourceIDs())
		if part == nil {
			continue
		}
		parts = append(parts, reopen.Part{Loss: l, Report: part.Reopened})
		if part.Reopened == nil {
			repaired.scanned[l.Consumer] = true
		}
	}
	if t.setRepaired(repaired) {
		s.wake.signal()
	}
	return parts, nil
}

// latestFences returns an outbox's fences by consumer, also those of ended repairs. A repair does not count a row whose
// publish is not marked, so it may end before that row has met its skipped message.
func latestFences(losses []*marks.Loss, sources []string) map[string]marks.Fence {
	fences := map[string]marks.Fence{}
	for _, l := range losses {
		for _, source := range sources {
			if part := l.Parts[source]; part != nil && part.Reopened != nil && part.Reopened.Fence.At.After(fences[l.Consumer].At) {
				fences[l.Consumer] = part.Reopened.Fence
			}
		}
	}
	return fences
}

// setRepaired replaces the consumers under repair. It reports whether a scan has ended, so that its rows must be read.
func (t *routes) setRepaired(now repairedConsumers) (resumed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer := range t.repaired.scanned {
		if !now.scanned[consumer] {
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

// repairLoop carries out the repairs that operators have approved, and reports their progress.
func (r *subscriberRepair) repairLoop(ctx context.Context) error {
	repairer := reopen.Repairer{
		DB: r.db, Schema: r.cfg.Schema, Mesh: r.m, Marks: r.marks(), Sources: r.sourceIDs(), Retention: r.cfg.Retention, Log: r.log,
		IsStopped: r.routes.isStopped, AwaitOutcomes: r.awaitOutcomes, CheckActive: r.mayPublish, Begin: r.lease.fenced, Commit: r.lease.commit,
	}
	for pause := repairStepInterval; retry.Sleep(ctx, pause) == nil; {
		parts, err := r.loadRepairs(ctx, r.routes)
		if err != nil { // other loops report a NATS that fails
			r.log.Debug().Err(err).Msg("cannot read the repairs of restored databases")
		}
		pause = repairPollInterval
		parts = slices.DeleteFunc(parts, func(p reopen.Part) bool { return p.Report != nil && p.Report.Waiting+p.Report.Exhausted == 0 })
		if len(parts) == 0 {
			r.health.tasks.Note("repair", nil)
			continue
		}
		err = repairer.Step(ctx, parts)
		r.health.tasks.Note("repair", err)
		switch {
		case err != nil && ctx.Err() == nil:
			r.logFault(zerolog.WarnLevel, err).Msg("cannot send events again to a restored subscriber, retrying")
		case slices.ContainsFunc(parts, func(p reopen.Part) bool { return p.Report == nil }):
			pause = scanPause
		case slices.ContainsFunc(parts, func(p reopen.Part) bool { return p.Report.Waiting > 0 }):
			pause = repairStepInterval
		}
	}
	return nil
}

// awaitOutcomes waits until the consumers' rows show every publish and every stored outcome so far. It returns the stream's
// last message.
func (r *subscriberRepair) awaitOutcomes(ctx context.Context, consumers []string) (marks.Fence, error) {
	ctx, cancel := context.WithTimeout(ctx, r.tuning.SettleTimeout+2*maxMarkDelay)
	defer cancel()
	if err := r.awaitPublishes(ctx, consumers); err != nil {
		return marks.Fence{}, fmt.Errorf("wait for the events in flight: %w", err)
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

const idsOfConsumers = `
select array(select o.id::text from unnest($1::bigint[]) n, lateral (select id, consumer from {{schema}}.outbox where seq = n offset 0) o
	where o.consumer = any($2::text[]))`

// awaitPublishes waits until the consumers' events that are in flight now are marked or settled.
func (r *subscriberRepair) awaitPublishes(ctx context.Context, consumers []string) error {
	const pause = 50 * time.Millisecond
	for round := r.rounds.Load(); r.rounds.Load() == round; { // the reader may have admitted rows in this round
		r.wake.signal()
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	var ids []string
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(idsOfConsumers), r.publisher.inFlightSeqs(), consumers).QueryRow(func(row pgx.Row) error { return row.Scan(&ids) })
	err := r.db.Send(ctx, batch)
	for err == nil && len(ids) > 0 {
		err = retry.Sleep(ctx, pause)
		ids = slices.DeleteFunc(ids, func(id string) bool { return !r.publisher.inFlight(id) })
	}
	return err
}

func (p *publisher) inFlightSeqs() []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	seqs := make([]int64, 0, len(p.byID))
	for _, row := range p.byID {
		seqs = append(seqs, row.seq)
	}
	return seqs
}
