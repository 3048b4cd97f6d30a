package relay

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/engine/wire"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// The end-to-end tests of the relay are in package outbox, where an export_test.go of this package is not visible. So
// their hooks are in this ordinary file. Only tests may call them.

// SetTrackInterval shortens what takes too long for a test; call it before relays run.
func SetTrackInterval(d time.Duration) { trackInterval = d }

// SetReclaimInterval shortens the time between looks for lost messages, SetTrimInterval that between rounds of trimming.
func SetReclaimInterval(d time.Duration) { reclaimInterval = d }
func SetTrimInterval(d time.Duration)    { trimInterval = d }

// SetLeaseTime lengthens leases for a machine that is busy.
func SetLeaseTime(d time.Duration) { store.LeaseTime = d }

// SetSettleTimeout lengthens what a statement of a working relay may wait.
func SetSettleTimeout(d time.Duration) { settleTimeout = d }

// SetPollInterval has a relay that is not running yet poll less often than its settings allow.
func SetPollInterval(r *Relay, d time.Duration) { r.cfg.PollInterval = d }

// SetReadTimeout shortens the wait for new rows of a relay that is not running yet.
func SetReadTimeout(r *Relay, d time.Duration) { r.readTimeout = d }

// SetNATSOutageTimeout shortens what a relay that works waits for NATS.
func SetNATSOutageTimeout(d time.Duration) { natsOutageTimeout = d }

// SetListInterval has relays list all durables more or less often.
func SetListInterval(d time.Duration) { listInterval = d }

// SetClockBack has a relay believe that the database's clock was ahead.
// The jump happened at the given time, even if the relay has read the clock since.
func SetClockBack(r *Relay, by time.Duration, at time.Time) {
	r.clock.mu.Lock()
	defer r.clock.mu.Unlock()
	r.clock.dbTime, r.clock.localTime = r.clock.dbTime.Add(at.Sub(r.clock.localTime)+by), at
}

// SetTrimSlice lets few messages be many.
func SetTrimSlice(n uint64) { trimSlice = n }

// SetDecisionSweep shortens the time between looks at operators' decisions.
func SetDecisionSweep(d time.Duration) { decisionSweepInterval = d }

// SetDeadSweep sets the time between sweeps for dead letters of settled events.
func SetDeadSweep(d time.Duration) { deadSweepInterval = d }

// SetLateCommandWindow shortens what the bridge may take to tell of commands that were lost.
func SetLateCommandWindow(d time.Duration) { lateCommandWindow = d }

// SetPurgeIntervals shortens the time between passes over rows, and over records and notes.
func SetPurgeIntervals(rows, ledger time.Duration) { purgeInterval, recordPurgeInterval = rows, ledger }

// A Purger is what a relay purges with, at hand and with any retention.
type Purger struct{ p *purger }

func NewPurger(r *Relay, source string, retention, inbox time.Duration) *Purger {
	r.cfg.Retention, r.cfg.InboxRetention = retention, inbox
	return &Purger{&purger{session: &session{Relay: r, lease: &lease{relay: r}, sourceID: source}, handingOver: new(routes).handingOver}}
}

// join acts in the name of whoever holds the lease.
func (p *Purger) join(ctx context.Context) error {
	here := new(walPosition)
	p.p.lease.position.Store(here)
	return p.p.db.QueryRow(ctx, p.p.cfg.Schema.SQL(`select lease_epoch, `+walPositionColumns+` from {{schema}}.meta`)).Scan(&p.p.lease.epoch, &here.Timeline, &here.WAL)
}

// Rows is one pass: how many rows it deleted, and how many it looked at.
func (p *Purger) Rows(ctx context.Context) (gone, looked int64, err error) {
	if err := p.join(ctx); err != nil {
		return 0, 0, err
	}
	gone, looked = p.p.stats.purged.Load(), p.p.stats.purgeScanned.Load()
	err = p.p.purgeRows(ctx)
	return p.p.stats.purged.Load() - gone, p.p.stats.purgeScanned.Load() - looked, err
}

// Walk begins again at the bottom, as once a day.
func (p *Purger) Walk() { p.p.fullScanAt = time.Time{} }

func (p *Purger) Ledger(ctx context.Context) error {
	if err := p.join(ctx); err != nil {
		return err
	}
	if err := p.p.openSources(ctx); err != nil {
		return err
	}
	p.p.recordsPurgedAt = time.Time{}
	return p.p.purgeRecordsAndInbox(ctx)
}

// PublishByBatches has a relay that is not running yet publish every backlog by atomic batches.
func PublishByBatches(r *Relay) { r.pace.fixed, r.pace.batches = true, true }

// PlannedOnce returns the statements whose plans are kept, and their settings.
func PlannedOnce(s store.Schema) (settings, next, due string) {
	q := rowQuery{from: nextRows, publishable: publishableNow, limit: 1000}
	return forceGenericPlan, s.SQL(q.statement()), s.SQL(findDueRows)
}

// LeaseBefore takes the lease and gives it back, as a relay does that cannot begin, and returns when the one before was to end.
func LeaseBefore(ctx context.Context, r *Relay) (*time.Time, error) {
	l, err := r.takeLease(ctx)
	if err != nil {
		return nil, err
	}
	l.release()
	return l.previousEnd, nil
}

// Succeed applies a success to each event as a relay does, and does nothing else of its work. The relay has just published inFlight.
// The given processes take turns at handling.
func Succeed(ctx context.Context, r *Relay, events, inFlight []mesh.Event, processes ...string) error {
	l, err := r.takeLease(ctx)
	if err != nil {
		return err
	}
	defer l.release()
	if len(processes) == 0 {
		processes = []string{r.m.Instance()}
	}
	got, now := make([]outcomeMsg, len(processes)), time.Now()
	for i, e := range events {
		batch := &got[i%len(got)].batch
		batch.Instance = processes[i%len(got)]
		batch.Outcomes = append(batch.Outcomes, wire.Outcome{EventID: e.ID, Attempt: 1, StreamSeq: uint64(i + 1), StartedAt: now, PublishedAt: now})
	}
	s := &session{Relay: r, lease: l}
	p := &publisher{s: s, byID: map[string]*inFlightRow{}}
	p.room = sync.NewCond(&p.mu)
	for _, e := range inFlight {
		p.track(&item{seq: e.Sequence, event: e})
	}
	return (&settler{session: s, publisher: p, recovery: &recovery{session: s}}).applyOutcomes(ctx, got, settleRows)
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
