package topiclog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A Session is the relay's session, which runs the log.
type Session interface {
	// Begin starts a batch that evaluates the SQL expressions in first, each followed by a comma, and then checks the
	// relay's lease. Commit runs the batch as one transaction.
	Begin(first string, lockTimeout time.Duration) *pgx.Batch
	Commit(ctx context.Context, batch *pgx.Batch) error
	// Arrived tells the relay that a step has committed, and how many events it numbered. It wakes the relay's reader.
	Arrived(numbered int)
	// PollPause is the time between two searches for published events while writers do not notify. If the relay
	// gathers, the next search is likely to find some.
	PollPause() (pause time.Duration, gathers bool)
	// IsFair reports whether the relay serves a consumer's tenants in turn. It can do so only with events that are copied.
	IsFair(consumer string) bool
	IsOrdered(consumer string) bool
	// ClockOffset is how far the mesh's clock is ahead of the database's. The log stores its times by the mesh's clock,
	// because they are compared with subscribers' start times, which use that clock.
	ClockOffset() time.Duration
	// Skip skips events as an operator does. It ignores events that are settled.
	Skip(ctx context.Context, ids []string, reason string) error
}

// Config holds what a [Log] needs from its relay.
type Config struct {
	DB            readcommitted.DB
	Mesh          *mesh.Mesh
	Schema        store.Schema
	Source        string   // the outbox's id
	FormerSources []string // ids that the outbox had before
	Epoch         int64    // epoch of the session's lease
	PollInterval  time.Duration
	Retention     time.Duration // default for event types without a retention of their own
	CopyRetention time.Duration // of settled outbox rows
	Tuning        tuning.Values
	Metrics       *Metrics
	Logger        zerolog.Logger
	Failures      *lasterror.Streak // may be nil
	Tasks         *lasterror.Tasks  // may be nil

	ScheduleHeld *atomic.Bool // due events must wait; may be nil
}

// A Log numbers, copies and purges one outbox's published events, for the duration of one session.
type Log struct {
	Config
	session Session
	store   subscribers.Store

	// steps is read-locked by each step that copies events, and write-locked by load while it replaces the state below.
	steps slowlock.Mutex

	mu       sync.Mutex
	all      map[string]*subscriber   // every subscriber, by consumer
	byType   map[string][]*subscriber // by event type: its subscribers, except removed ones
	fanOut   int                      // the most subscribers of one type
	backlog  map[string]*subscriber   // the subscribers of the backlog loop, by consumer
	heads    map[string]int64         // by type: the highest position
	head     int64                    // the highest position of all
	headTime time.Time                // numbered_at of the event at head

	caughtUp    atomic.Bool // all events published before this session are numbered
	loaded      atomic.Bool // the state above is believed to match the tables; false forces a reload
	topicsInUse atomic.Bool // this outbox has a published event, or the mesh has a subscriber
	notifies    atomic.Bool // writers notify, so the live loop need not poll

	collidedAt atomic.Pointer[time.Time] // when inserting a copy last caused a unique violation

	wakeLive, wakeBacklog, wakeRuns, wakeSync, wakeSchedule retry.Signal

	published atomic.Bool // a notification has announced an event
	switched  atomic.Bool // writers have started or stopped to notify since the live loop last looked

	floor         floor
	pacer         pacer
	registrations registrations
	reports       reports
	faults        sync.Map // by task: when its failure was last logged
}

// New returns a log. It starts no goroutine.
func New(session Session, cfg Config) *Log {
	return &Log{
		Config: cfg, session: session, store: subscribers.Open(cfg.Mesh.JetStream(), cfg.Mesh.Names),
		wakeLive: retry.NewSignal(), wakeBacklog: retry.NewSignal(), wakeRuns: retry.NewSignal(), wakeSync: retry.NewSignal(),
		wakeSchedule: retry.NewSignal(),
	}
}

// Run runs the log's loops until ctx ends. It logs failures and retries instead of returning an error, because a
// problem with topics must not stop the delivery of events written directly to the outbox.
func (l *Log) Run(ctx context.Context) {
	defer l.Metrics.status.Store(nil)
	// Read the registrations first, so that a subscriber that was removed meanwhile gets no more copies.
	if err := l.sync(ctx); l.topicsInUse.Load() {
		l.logFailure(ctx, "sync subscribers", err)
	}
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){l.liveLoop, l.backlogLoop, l.runsLoop, l.syncLoop, l.scheduleLoop} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
}

// Finish stores the last changes of the registrations, which would otherwise be lost with the NATS store. Call it after
// Run, when the relay stops.
func (l *Log) Finish(ctx context.Context) {
	if !l.topicsInUse.Load() || !l.Mesh.Conn().IsConnected() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	if err := l.sync(ctx); err != nil {
		l.Logger.Debug().Err(err).Msg("cannot sync subscribers at the stop; the next relay does")
	}
}

// finishTimeout bounds [Log.Finish], which delays the next relay.
const finishTimeout = 2 * time.Second

// Recover rebuilds the log's state after the database has lost transactions. It syncs the registrations, skips
// superseded copies, moves due scheduled events into the log, and numbers and copies events again. If a step fails, Run
// finishes the work later.
//
// Call Recover before Run, and before the relay publishes events or applies outcomes. Otherwise the outcome of a lost
// copy would find no row, and a copy of an earlier run could be published.
//
// While due events must wait, it moves only those with the given prefixes of ids; see [store.IDPrefix].
func (l *Log) Recover(ctx context.Context, evenIfHeld ...string) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	err := errors.Join(l.sync(ctx), l.endRuns(ctx))
	for s, more := (scheduler{Log: l, batch: maxDue, blocked: map[string]time.Time{}, evenIfHeld: evenIfHeld}), true; err == nil && more; {
		more, err = s.step(ctx)
	}
	for more := err == nil; more; {
		var numbered int
		var worked bool
		if numbered, _, err = l.liveStep(ctx, numberAndCopy); err == nil {
			worked, _ = l.backlogStep(ctx)
		}
		more = err == nil && ctx.Err() == nil && (numbered >= maxNumbered || worked)
	}
	if l.topicsInUse.Load() {
		l.logFailure(ctx, "recover", err)
	}
}

// recoverTimeout bounds [Log.Recover], during which the relay publishes nothing.
const recoverTimeout = 20 * time.Second

// Notify tells the log that a transaction has published an event.
func (l *Log) Notify() {
	l.published.Store(true)
	l.wakeLive.Send()
}

// SetNotifying tells the log whether writers notify from now on.
func (l *Log) SetNotifying(on bool) {
	l.notifies.Store(on)
	l.switched.Store(true)
	l.wakeLive.Send()
}

// plannerSettings sets the planner's options for the rest of a transaction. The statistics of a queue table are stale
// within minutes, so each statement of this package is written to have only one sensible plan under these settings.
const plannerSettings = `set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
	set_config('jit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true), set_config('work_mem', '16MB', true)`

// The live loop and the backlog loop each have an advisory lock. A transaction takes its loop's lock first, and then
// checks the lease. The lease check alone would let a former relay's last transaction overlap with this relay's first.
const (
	liveLock    = `pg_advisory_xact_lock('{{schema}}.topic'::regclass::oid::int, 1), `
	backlogLock = `pg_advisory_xact_lock('{{schema}}.topic'::regclass::oid::int, 2), `
)

// begin starts a fenced transaction that holds the given locks.
func (l *Log) begin(lockTimeout time.Duration, locks ...string) *pgx.Batch {
	first := fmt.Sprintf(`%s, set_config('lock_timeout', '%d', true), %s`, plannerSettings, lockTimeout.Milliseconds(), strings.Join(locks, ""))
	return l.session.Begin(first, lockTimeout)
}

// stepTimeout bounds one transaction. Its connection may die silently while others keep renewing the lease.
const stepTimeout = time.Minute

func (l *Log) commit(ctx context.Context, batch *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return l.session.Commit(ctx, batch)
}

// beginRead starts a batch that only reads; run it with [Log.send]. The short lock timeout keeps a locked table from
// tying up the connections that the rest of the relay needs. Sorting is disabled, because an index provides the order
// of every read.
func beginRead() *pgx.Batch {
	batch := readcommitted.NewBareBatch()
	batch.Queue(`select ` + readcommitted.Overrides + `, ` + plannerSettings + `, set_config('lock_timeout', '100', true), set_config('enable_sort', 'off', true),
		set_config('enable_incremental_sort', 'off', true)`)
	return batch
}

func (l *Log) send(ctx context.Context, batch *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return l.DB.Send(ctx, batch)
}

// read runs one query in its own transaction. dest and each work as in [Log.queue].
func (l *Log) read(ctx context.Context, query string, args, dest []any, each func()) error {
	batch := beginRead()
	l.queue(batch, query, args, dest, each)
	return l.send(ctx, batch)
}

// queue adds a query to a batch. each, if not nil, is called after each row is scanned into dest.
func (l *Log) queue(batch *pgx.Batch, query string, args, dest []any, each func()) {
	batch.Queue(l.Schema.SQL(query), args...).Query(func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, dest, func() error {
			if each != nil {
				each()
			}
			return nil
		})
		return err
	})
}

const (
	faultInterval = 30 * time.Second // the shortest time between two log lines about one task
	deniedPause   = 10 * time.Second
)

// logFailure reports whether err is not nil, and logs it at most once per faultInterval for each task. It logs nothing
// while topics are not in use, because the relay's database user then needs no grants on their tables. In that case it
// sleeps for deniedPause after a permission error, because Postgres logs every denied statement.
func (l *Log) logFailure(ctx context.Context, task string, err error) bool {
	if err == nil || ctx.Err() != nil {
		return err != nil
	}
	if !l.topicsInUse.Load() {
		if pgrights.DescribeDenial(err) != "" {
			_ = retry.Sleep(ctx, deniedPause) // the caller checks ctx
		}
		return true
	}
	l.Metrics.errors.Add(1)
	if l.Failures != nil {
		l.Failures.Note(fmt.Errorf("topics: %s: %w", task, err))
	}
	if last, ok := l.faults.Load(task); ok && time.Since(last.(time.Time)) < faultInterval {
		return true
	}
	l.faults.Store(task, time.Now())
	if _, denied := errors.AsType[*mesh.PermissionError](err); denied || pgrights.DescribeDenial(err) != "" {
		l.Logger.Error().Err(err).Str("task", task).Msg("published events wait: the relay's user lacks a permission")
	} else {
		pgoutage.Retry(l.Logger, l.DB.Pool, err).Str("task", task).Msg("work on topics failed, retrying")
	}
	return true
}
