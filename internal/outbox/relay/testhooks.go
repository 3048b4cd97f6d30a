package relay

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// The end-to-end tests of the relay are in other packages, where an export_test.go of this package is not visible. So
// their hooks are in this ordinary file. Only tests may call them.

// SetPollInterval sets a relay's poll interval, bypassing the range check.
func SetPollInterval(r *Relay, d time.Duration) { r.cfg.PollInterval = d }

// SetClockBack makes a running relay believe that the database's clock was set back at the given time, even if the
// relay has read the clock since.
func SetClockBack(r *Relay, by time.Duration, at time.Time) {
	r.clock.mu.Lock()
	defer r.clock.mu.Unlock()
	r.clock.dbTime = r.clock.dbTime.Add(at.Sub(r.clock.localTime) + by)
	r.clock.localTime = at
}

// A Purger runs a relay's purge passes on demand, with any retention.
type Purger struct{ p *purger }

func NewPurger(r *Relay, source string, retention, inbox time.Duration) *Purger {
	r.cfg.Retention = retention
	r.cfg.InboxRetention = inbox
	none := new(routes).handingOver
	return &Purger{&purger{session: &session{Relay: r, lease: &lease{relay: r, sql: byWAL}, sourceID: source}, handingOver: none, uncopied: none}}
}

// join borrows the current lease's epoch, so that the purger's writes pass the lease check.
func (p *Purger) join(ctx context.Context) error {
	here := new(walPosition)
	p.p.lease.position.Store(here)
	return p.p.db.QueryRow(ctx, p.p.cfg.Schema.SQL(`select lease_epoch, `+byWAL.columns+` from {{schema}}.meta`)).Scan(&p.p.lease.epoch, &here.Timeline, &here.WAL)
}

// Rows runs one pass over the rows, and returns how many it deleted and how many it scanned.
func (p *Purger) Rows(ctx context.Context) (gone, looked int64, err error) {
	if err := p.join(ctx); err != nil {
		return 0, 0, err
	}
	gone = p.p.stats.purged.Load()
	looked = p.p.stats.purgeScanned.Load()
	err = p.p.purgeRows(ctx)
	return p.p.stats.purged.Load() - gone, p.p.stats.purgeScanned.Load() - looked, err
}

// Walk makes the next pass a full scan.
func (p *Purger) Walk() { p.p.fullScanAt = time.Time{} }

func (p *Purger) Ledger(ctx context.Context) error {
	if err := p.join(ctx); err != nil {
		return err
	}
	if err := p.p.loadFormerSources(ctx); err != nil {
		return err
	}
	p.p.recordsPurgedAt = time.Time{}
	return p.p.purgeRecordsAndInbox(ctx)
}

// PublishByBatches makes a relay publish every backlog in atomic batches. Call it before the relay runs.
func PublishByBatches(r *Relay) { r.mode.fixed, r.mode.batches = true, true }

// PlannedOnce returns the statements that use a generic plan, and their planner settings.
func PlannedOnce(s store.Schema) (settings, next, due string) {
	q := rowQuery{from: nextRows, publishable: publishableNow, limit: 1000}
	return forceGenericPlan, s.SQL(q.statement()), s.SQL(findDueRows)
}

// LeaseBefore takes and releases the lease, like a relay whose session fails to open. It returns when the previous
// lease was to expire.
func LeaseBefore(ctx context.Context, r *Relay) (*time.Time, error) {
	l, err := r.takeLease(ctx)
	if err != nil {
		return nil, err
	}
	l.release()
	return l.previousEnd, nil
}

// Succeed applies a success to each event, without running a session. inFlight lists the events that count as just
// published; their Sequence must be the row's seq. The outcomes are spread over the given process names.
func Succeed(ctx context.Context, r *Relay, events, inFlight []mesh.Event, processes ...string) error {
	l, err := r.takeLease(ctx)
	if err != nil {
		return err
	}
	defer l.release()
	if len(processes) == 0 {
		processes = []string{r.m.Instance()}
	}
	got := make([]outcomeMsg, len(processes))
	now := time.Now()
	for i, e := range events {
		batch := &got[i%len(got)].batch
		batch.Instance = processes[i%len(got)]
		batch.Outcomes = append(batch.Outcomes, wire.Outcome{EventID: e.ID, Attempt: 1, StreamSeq: uint64(i + 1), StartedAt: now, PublishedAt: now})
	}
	s := &session{Relay: r, lease: l}
	lines := &lines{}
	p := &publisher{s: s, lines: lines, byID: map[string]*inFlightRow{}}
	p.room = sync.NewCond(&p.mu)
	for _, e := range inFlight {
		p.track(&item{seq: e.Sequence, event: e})
	}
	return (&settler{session: s, publisher: p, lines: lines, fair: &fairness{}, recovery: &recovery{session: s}}).applyOutcomes(ctx, got, settleRows)
}

// OpenReadConn takes the lease in one relay's database, and opens the read connection in the other's.
func OpenReadConn(ctx context.Context, leasing, reading *Relay) error {
	l, err := leasing.takeLease(ctx)
	if err != nil {
		return err
	}
	l.relay = reading
	conn, err := l.openReadConn(ctx)
	if conn != nil {
		closeConn(conn)
	}
	return err
}

// SelectAnyDue is the poll of an idle relay for scheduled and recurring events.
const SelectAnyDue = selectAnyDue
