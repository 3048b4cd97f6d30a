package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/pg/readcommitted"
)

// A prober finds out with one statement which loops have work, and wakes those. So an idle relay asks Postgres for little
// else, and writers need not announce a scheduled event.
//
// The probe runs on the listener's connection, which it thereby checks. It may fail, for want of a grant or while a
// table is locked, or be slow, while an old snapshot is open. For a while, every loop is then woken to ask for itself.
type prober struct {
	*session
	stranded *strandedSearch
	topics   *topiclog.Log

	resumeAt time.Time // no probe runs before
	polledAt time.Time // when the probe last stood in for the poll of new events
}

const (
	// maxProbeInterval leaves time to send a scheduled event within a second.
	maxProbeInterval = 900 * time.Millisecond
	probeTimeout     = 5 * time.Second
	slowProbe        = 50 * time.Millisecond // beyond the round trip
	failedProbePause = 10 * time.Second      // Postgres logs each failure
)

const probeSQL = `
select sequence.*, (` + nextDue + ` < 1) is true,
	array(select status from unnest(array['replay', 'retry', 'republish', 'redeliver']) t (status) where (
		select seq from {{schema}}.outbox r where (r.tracked_status, r.seq) > (t.status, 0) and r.tracked_status <= t.status
		order by r.tracked_status, r.seq limit 1) is not null),` + topiclog.ProbeColumns + `
from ` + sequenceState + `, ` + dueTimes

// findings say which loops may have work.
type findings struct {
	rows     bool // new rows, or rows to be sent again
	retries  bool // retries or postponed events wait in their rows; no writer notifies when they are due
	due      bool // a scheduled or recurring event is due within a second
	sequence bool // the sequence was reset
	topics   topiclog.Findings
}

// listenLoop takes turns between listening and probing, until ctx ends.
func (p *prober) listenLoop(ctx context.Context) error {
	interval := min(p.cfg.PollInterval, maxProbeInterval)
	p.polledAt = time.Now()
	for ctx.Err() == nil {
		if err := p.wake.listen(ctx, interval); err != nil {
			return err
		}
		found, err := p.probe(ctx)
		if err != nil {
			return err
		}
		poll := time.Since(p.polledAt)+interval > p.cfg.PollInterval
		if poll {
			p.polledAt = time.Now()
		}
		if poll && found.rows || found.retries {
			p.wake.signal()
		}
		if found.due {
			p.wakeSchedule.Send()
		}
		if found.sequence {
			p.stranded.suspect.Send()
		}
		p.topics.Probed(found.topics, poll)
	}
	return nil
}

// probe returns an error only if the listener's connection is lost.
func (p *prober) probe(ctx context.Context) (findings, error) {
	unknown := findings{rows: true, due: true, sequence: true, topics: topiclog.Unknown}
	if time.Now().Before(p.resumeAt) {
		return unknown, nil
	}
	progress := p.stranded.progress.Load()
	var f findings
	var q sequence
	var again []string
	began := time.Now()
	err := p.ask(ctx, &q.last, &q.highest, &q.filenode, &f.due, &again, &f.topics.Unnumbered, &f.topics.TypesVersion, &f.topics.Due)
	if took := time.Since(began) - p.toPostgres.roundTrip(); err != nil || took > slowProbe {
		p.resumeAt = time.Now().Add(max(failedProbePause, 30*took))
	}
	if err != nil && p.wake.listener != nil && p.wake.listener.IsClosed() {
		return unknown, fmt.Errorf("probe: %w", err)
	}
	if err != nil {
		p.log.Debug().Err(err).Msg("the probe failed; each loop asks for itself")
		return unknown, nil
	}
	f.rows = len(again) > 0 || q.highest > progress
	f.retries = slices.Contains(again, store.TrackRedeliver)
	f.sequence = p.stranded.wasReset(q, progress)
	return f, nil
}

func (p *prober) ask(ctx context.Context, dest ...any) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	statement := p.cfg.Schema.SQL(probeSQL)
	if p.wake.direct {
		return p.wake.listener.QueryRow(ctx, statement).Scan(dest...)
	}
	batch := readcommitted.NewBatch()
	batch.Queue(forceGenericPlan + `, set_config('lock_timeout', '100ms', true)`)
	batch.Queue(statement).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
	err := p.db.Send(ctx, batch)
	if p.wake.listener != nil {
		err = errors.Join(err, p.wake.listener.Ping(ctx))
	}
	return err
}
