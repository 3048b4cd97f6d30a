package topiclog

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// A Session is the relay's session, which runs the log.
type Session interface {
	// Fence adds the check of the lease to a transaction, and Commit runs it.
	Fence(batch *pgx.Batch, lockTimeout time.Duration)
	Commit(ctx context.Context, batch *pgx.Batch) error
	// Arrived reports committed work, and wakes the reader.
	Arrived(numbered int)
	// TapsOnly reports whether a consumer has taps and no owner. Its rows would be settled without a handler.
	TapsOnly(consumer string) bool
	// ClockOffset is how far the mesh's clock is ahead of the database's. The log's times are those of the mesh, as starts are.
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
	Epoch         int64    // of the session's lease
	PollInterval  time.Duration
	Retention     time.Duration // for types without their own
	Tuning        tuning.Values
	Metrics       *Metrics
	Logger        zerolog.Logger
}

// A Log numbers, copies and purges one outbox's published events, for the duration of one session.
type Log struct {
	Config
	session Session
	store   subscribers.Store

	// steps is held shared by each step that copies, and exclusively to replace the state below.
	steps slowlock.Mutex

	mu       sync.Mutex
	all      map[string]*subscriber   // by consumer
	byType   map[string][]*subscriber // without tombstones
	backlog  map[string]*subscriber   // the subscribers of the backlog loop, by consumer
	heads    map[string]int64         // by type: the highest position
	head     int64                    // the highest position of all
	headTime time.Time                // its numbered_at

	caughtUp atomic.Bool // the events from before this session have their positions
	loaded   atomic.Bool // the state is believed to match the tables
	used     atomic.Bool // this outbox has a published event, or the mesh has a subscriber
	notifies atomic.Bool // writers notify, so the live loop need not poll

	collidedAt atomic.Pointer[time.Time] // when the id or key of a copy was last found taken

	wakeLive, wakeBacklog, wakeRuns, wakeSync signal
	published                                 atomic.Bool // a notification has announced an event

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
		wakeLive: newSignal(), wakeBacklog: newSignal(), wakeRuns: newSignal(), wakeSync: newSignal(),
	}
}

// Run works until ctx ends. It logs failures and retries: written events must not wait for topics.
func (l *Log) Run(ctx context.Context) {
	defer l.Metrics.survey.Store(nil)
	// Read the registrations first, so that a subscriber that was removed meanwhile gets no more copies.
	if err := l.sync(ctx); l.used.Load() {
		l.failed(ctx, "sync subscribers", err)
	}
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){l.liveLoop, l.backlogLoop, l.runsLoop, l.syncLoop, l.scheduleLoop} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
}

// Recover restores what a database that lost transactions can derive again: registrations, the end of earlier runs,
// due events, positions and copies. Call it before Run, and before the relay publishes or applies outcomes. A lost copy's outcome
// would otherwise find no row, and a copy of an earlier run could be published. Run finishes what fails here.
func (l *Log) Recover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	err := errors.Join(l.sync(ctx), l.endRuns(ctx))
	for s, more := (scheduler{Log: l, batch: maxDue, blocked: map[string]time.Time{}}), true; err == nil && more; {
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
	if l.used.Load() {
		l.failed(ctx, "recover", err)
	}
}

// recoverTimeout bounds how long written events wait for [Log.Recover].
const recoverTimeout = 20 * time.Second

// Notify tells the log that a transaction has published an event.
func (l *Log) Notify() {
	l.published.Store(true)
	l.wakeLive.send()
}

// SetNotifying tells the log whether writers notify from now on.
func (l *Log) SetNotifying(on bool) {
	l.notifies.Store(on)
	l.wakeLive.send()
}

// planning steers the planner for the rest of a transaction. The statistics of a queue are wrong within minutes, so
// each statement of this package is written to have one plan under these settings.
const planning = `set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
	set_config('jit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true), set_config('work_mem', '16MB', true)`

// A loop's transactions hold its advisory lock, and check the fence once they have it. The fence alone would let a
// former relay's last transaction overlap with this relay's first.
const (
	liveLock    = 1
	backlogLock = 2

	takeLock = `select ` + planning + `, set_config('lock_timeout', $2, true), pg_advisory_xact_lock('{{schema}}.topic'::regclass::oid::int, $1)`
)

// begin starts a fenced transaction that holds the given locks.
func (l *Log) begin(lockTimeout time.Duration, locks ...int) *pgx.Batch {
	batch := readcommitted.NewBatch()
	if len(locks) == 0 {
		batch.Queue(`select ` + planning)
	}
	for _, lock := range locks {
		batch.Queue(l.Schema.SQL(takeLock), lock, strconv.FormatInt(lockTimeout.Milliseconds(), 10))
	}
	l.session.Fence(batch, lockTimeout)
	return batch
}

// stepTimeout bounds one transaction. Its connection may die silently while others keep renewing the lease.
const stepTimeout = time.Minute

func (l *Log) commit(ctx context.Context, batch *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return l.session.Commit(ctx, batch)
}

// beginRead starts a transaction that only reads, and send runs it. The timeout keeps a locked table from taking the
// connections that written events need. Every read has an index for its order.
func beginRead() *pgx.Batch {
	batch := readcommitted.NewBatch()
	batch.Queue(`select set_config('lock_timeout', '100', true), set_config('enable_sort', 'off', true),
		set_config('enable_incremental_sort', 'off', true), ` + planning)
	return batch
}

func (l *Log) send(ctx context.Context, batch *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return l.DB.Send(ctx, batch)
}

// read runs one query, as described for queue.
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

// failed reports whether a task has failed, and logs the error. It stays silent while nobody uses topics, because the
// relay's user then needs no grants on their tables. It pauses in that case: Postgres logs every denial.
func (l *Log) failed(ctx context.Context, task string, err error) bool {
	if err == nil || ctx.Err() != nil {
		return err != nil
	}
	if !l.used.Load() {
		if pgrights.DescribeDenial(err) != "" {
			_ = retry.Sleep(ctx, deniedPause) // the caller checks ctx
		}
		return true
	}
	l.Metrics.errors.Add(1)
	if last, ok := l.faults.Load(task); ok && time.Since(last.(time.Time)) < faultInterval {
		return true
	}
	l.faults.Store(task, time.Now())
	if _, denied := errors.AsType[*mesh.PermissionError](err); denied || pgrights.DescribeDenial(err) != "" {
		l.Logger.Error().Err(err).Str("task", task).Msg("published events wait: the relay's user lacks a permission")
	} else {
		logging.Retry(l.Logger, err).Str("task", task).Msg("work on topics failed, retrying")
	}
	return true
}

// A signal wakes one loop. Signals that arrive while the loop works count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait blocks until the signal arrives, the pause is over, or ctx ends. It reports whether the signal arrived.
func (s signal) wait(ctx context.Context, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-s:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}
