package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/outbox/tapcopy"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A session is one uninterrupted period as the active relay. It ends at the first failure, and the next session
// rebuilds its state from the table. It holds only the state that all loops share; each loop has its own type, and open
// connects them.
type session struct {
	*Relay
	lease         *lease
	leaseCtx      context.Context // ends when the lease is lost or no longer needed
	cancelLease   context.CancelFunc
	wake          *waker
	wakeSchedule  retry.Signal
	readConn      *pgx.Conn // dedicated connection for reading new rows; nil behind a proxy
	sourceID      string
	formerSources []string       // source ids that the outbox had before
	failover      *FailoverWatch // decides whether the session outlives a reconnect to NATS
	applied       *appliedOutcomes
	copier        *tapcopy.Copier
	scheduleHold  scheduleHold
	keepsInbox    atomic.Bool // the database awaits a repair, whose repeats only the inbox can drop
	stopping      func() bool // reports whether Run's context has ended

	toPostgres, toNATS latency
	readStatements     sync.Map // cache of the read statements' SQL, keyed by readStatementKey

	strays strays
}

// loops are the loops of an open session.
type loops struct {
	reader       *reader
	routeWatcher *routeWatcher
	background   map[string]func(context.Context) error // keyed by the loop's name, which prefixes its error
}

// session waits for the lease, then runs the loops until ctx ends or one of them fails.
func (r *Relay) session(ctx context.Context) (err error) {
	if err := r.validate(ctx); err != nil {
		return err
	}
	if err := r.refuseCopy(ctx); err != nil {
		return err
	}
	if _, err := r.m.Events(ctx); err != nil { // sets the mesh's clock, by which the lease's renewals are dated
		return err
	}
	if err := r.host.RefuseReplaced(ctx); err != nil {
		return err
	}
	l, err := r.takeLease(ctx)
	if err != nil {
		return err
	}
	defer l.release()
	defer r.remember(l)
	if l.waited { // a migration or a restore may have begun meanwhile
		err := r.db.Pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return r.host.ValidateSchema(ctx, conn.Conn()) })
		if err := cmp.Or(err, r.checkRestored(ctx)); err != nil {
			return err
		}
	}
	s := &session{Relay: r, lease: l, applied: &appliedOutcomes{asked: make(chan time.Time, 1)}, stopping: func() bool { return ctx.Err() != nil }}
	s.wakeSchedule = retry.NewSignal()
	if s.wake, err = s.newWaker(ctx); err != nil {
		return err
	}
	defer s.wake.close()
	if s.readConn, err = l.openReadConn(ctx); err != nil {
		return err
	}
	if s.readConn != nil {
		defer closeConn(s.readConn)
	}
	routes := &routes{maxLag: uint64(r.cfg.MaxLag), claimTimeout: r.cfg.ClaimTimeout, durables: r.durables}
	defer func() { r.durables = routes.durables }()
	// The loops stop together. The reader stops first and waits for its publish acks; marking and settling continue
	// until then.
	reading, stopReading := context.WithCancelCause(ctx)
	defer stopReading(nil)
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	s.leaseCtx, s.cancelLease = context.WithCancel(context.WithoutCancel(ctx))
	var wg, renewing sync.WaitGroup
	defer renewing.Wait()
	defer s.cancelLease()
	part := func(wg *sync.WaitGroup, ctx context.Context, name string, run func(context.Context) error) {
		wg.Go(func() {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				stopReading(fmt.Errorf("%s: %w", name, err))
				if errors.Is(err, errLeaseLost) { // without the lease all further writes would fail, so stop at once
					stopServing()
					s.cancelLease()
				}
			}
		})
	}
	// Start renewing the lease before open, which can take longer than one lease if the backlog is large. Renewal
	// continues until the last row is written.
	part(&renewing, s.leaseCtx, "lease", l.renewLoop)
	renewing.Go(func() { s.toPostgres.measure(s.leaseCtx, r.db.Pool.Ping) })
	renewing.Go(func() { s.toNATS.measure(s.leaseCtx, r.m.Conn().FlushWithContext) })
	loops, err := s.open(reading, routes)
	if err != nil {
		if cause := context.Cause(reading); cause != nil && ctx.Err() == nil {
			err = cause
		}
		return err
	}
	defer time.AfterFunc(steadyAfter, r.health.restarts.End).Stop()
	r.stats.active.Store(true)
	r.activeLoops.Store(loops)
	r.stats.epoch.Store(l.epoch)
	r.log.Info().Str("source", s.sourceID).Int64("epoch", l.epoch).Int64("from_seq", loops.reader.cursor+1).Msg("relay works")

	denied := make(chan error, 1)
	defer engine.Of(r.m).Bus.OnDenied(func(e *mesh.PermissionError) bool { return loops.reader.publisher.denied(e, denied) })()
	part(&wg, serving, "permissions", func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case err := <-denied:
			return err
		}
	})
	for name, run := range loops.background {
		part(&wg, serving, name, run)
	}
	err = loops.reader.read(reading)
	if cause := context.Cause(reading); cause != nil && ctx.Err() == nil {
		err = cause
	}
	loops.reader.publisher.drain()
	stopServing()
	wg.Wait()
	return err
}

// open reads table meta, stores the server's max_payload there, repairs what was lost since the last session, and
// builds the loops.
func (s *session) open(ctx context.Context, routes *routes) (*loops, error) {
	front := &readProgress{passedSeqs: make(chan int64, maxPassedSeqs)}
	maxPayload := s.messageLimit(ctx)
	reconnects := s.m.Conn().Stats().Reconnects
	if err := s.loadFormerSources(ctx); err != nil {
		return nil, err
	}
	var low int64
	var ordered []string
	var stream *time.Time
	err := s.db.QueryRow(ctx, s.cfg.Schema.SQL(`
		update {{schema}}.meta set max_payload = $1, relay_asleep = false, home = {{schema}}.home(),
			source_id = case when home = {{schema}}.home() then source_id else gen_random_uuid() end
		where lease_epoch = $2
		returning source_id::text, relay_low, stream_created, ordered_consumers, pg_relation_filenode('{{schema}}.outbox_seq_seq')`), maxPayload, s.lease.epoch).
		Scan(&s.sourceID, &low, &stream, &ordered, &front.sequenceFile)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, errLeaseLost
	}
	if err != nil {
		return nil, fmt.Errorf("read table meta: %w", err)
	}
	taps := s.newTapCopies(front)
	if err := s.copier.Open(ctx, max(low-1, 0)); err != nil {
		return nil, err
	}
	stranded := &strandedSearch{session: s, readProgress: front, routes: routes, suspect: retry.NewSignal()}
	if err := stranded.prepareSequence(ctx, low); err != nil {
		return nil, err
	}
	cursor := max(low-1, 0)
	front.low.Store(cursor + 1)
	front.progress.Store(cursor)
	info, err := s.streamInfo(ctx)
	if err != nil {
		return nil, err
	}
	s.failover = NewFailoverWatch(ctx, s.m.JetStream(), reconnects, info)
	if err := s.loadUnowned(ctx, routes); err != nil {
		return nil, err
	}
	watcher := &routeWatcher{session: s, routes: routes, claims: map[string]string{}, streamCreated: info.Created, streamLast: info.State.LastSeq}
	taps.watcher = watcher
	if err := watcher.refresh(ctx, true); err != nil {
		return nil, err
	}
	waiting, err := s.host.WaitingConsumers(ctx)
	if err != nil {
		return nil, err
	}
	routes.seedMissing(waiting)
	reclaimer := &reclaimer{session: s, readProgress: front, routes: routes, routeWatcher: watcher, lost: make(chan []unsettledRow)}
	if err := reclaimer.reclaimAtStart(ctx, info, stream); err != nil {
		return nil, err
	}
	if _, err := s.loadRepairs(ctx, routes); err != nil {
		return nil, err
	}
	topics := s.newTopics(routes)
	recovery := &recovery{session: s, readProgress: front, routes: routes, topics: topics}
	if err := recovery.repairDataLoss(ctx, watcher); err != nil {
		return nil, err
	}
	topics.log.EndMissedRuns(ctx)
	publisher, err := newPublisher(ctx, s, routes, recovery)
	if err != nil {
		return nil, err
	}
	if err := recovery.loadStrays(ctx, publisher.stream, recovery.checkpoint.Strays); err != nil {
		return nil, err
	}
	if err := s.markOldHeads(ctx, front, routes, publisher); err != nil {
		return nil, err
	}
	fair := s.newFairness(ctx, routes, publisher, topics)
	reader := &reader{session: s, readProgress: front, routes: routes, watcher: watcher, publisher: publisher, fair: fair, maxPayload: maxPayload, cursor: cursor,
		waiting: map[string]int64{}, passed: map[string]int64{}, ahead: map[string]int64{}, served: map[string]bool{}, aheadPacer: queryPacer{maxPause: maxReadAheadPause}}
	lines := newLines(reader, ordered, info.State.LastSeq)
	reader.lines = lines
	publisher.lines = lines
	watcher.lines = lines
	settler := &settler{session: s, readProgress: front, publisher: publisher, lines: lines, fair: fair, recovery: recovery, reclaimer: reclaimer, began: s.m.Now()}
	settler.gatherer = traffic.Gatherer{Window: settleSpacing, Worth: s.tuning.WorthGathering}
	return &loops{reader, watcher, map[string]func(context.Context) error{
		"listen":       (&prober{session: s, stranded: stranded, topics: topics.log}).listenLoop,
		"lapses":       s.wake.lapseLoop,
		"settle":       settler.settleLoop,
		"routes":       watcher.routesLoop,
		"reclaim":      reclaimer.reclaimLoop,
		"lines":        (&lineChecker{lines: lines, reclaimer: reclaimer}).linesLoop,
		"strays":       (&lineChecker{lines: lines}).straysLoop,
		"copies":       (&lineChecker{lines: lines}).copiesLoop,
		"trim":         (&trimmer{s: s, routes: routes, routeWatcher: watcher, reclaimer: reclaimer, full: publisher.streamFull}).trimLoop,
		"decisions":    (&decisionSweeper{session: s, routes: routes}).decisionsLoop,
		"purge":        (&purger{session: s, handingOver: routes.handingOver, uncopied: s.copier.Behind}).purgeLoop,
		"handover":     (&handover{session: s, routes: routes}).handoverLoop,
		"repair":       (&subscriberRepair{session: s, readProgress: front, routes: routes, publisher: publisher}).repairLoop,
		"commands":     (&commandRestorer{session: s}).commandsLoop,
		"stranded":     stranded.strandedLoop,
		"memory":       recovery.checkpointLoop,
		"dead letters": s.deadSweepLoop,
		"schedule":     s.scheduleLoop,
		"applied":      s.appliedLoop,
		"limits":       func(ctx context.Context) error { return s.payloadLoop(ctx, maxPayload) },
		"fairness":     fair.reportLoop,
		"topics":       topics.topicsLoop,
		"taps":         taps.tapsLoop,
	}}, nil
}

// loadFormerSources reads the outbox's former source ids. It runs before open, which may replace the current id. If an
// operator adopts the database in between, the lease ends, so the session never works with an outdated list.
func (s *session) loadFormerSources(ctx context.Context) (err error) {
	s.formerSources, err = s.host.FormerSources(ctx)
	return err
}

// sourceIDs returns the source ids whose outcomes this session reads, the current one first.
func (s *session) sourceIDs() []string { return append([]string{s.sourceID}, s.formerSources...) }

// owns reports whether a source id belongs to this outbox, now or formerly.
func (s *session) owns(source string) bool {
	return source == s.sourceID || slices.Contains(s.formerSources, source)
}
