package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/defaults"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/outbox"
)

// MaxPasses is the number of failed relay passes after which a saga is dead. See also RelayConfig.RetryFor.
const MaxPasses = 5

// Defaults of [RelayConfig].
const (
	defaultInterval     = 5 * time.Second
	defaultConcurrency  = 4
	defaultBackoff      = 30 * time.Second
	defaultMaxBackoff   = 10 * time.Minute
	defaultOrphanAfter  = 10 * time.Minute
	defaultDrainTimeout = 30 * time.Second
	DefaultRetention    = 7 * 24 * time.Hour
	DefaultDeadConsumer = "sagas"
)

// RelayConfig configures a [Relay].
type RelayConfig struct {
	Pool     *pgxpool.Pool
	Schema   outbox.Schema // default "mesh"
	Registry *Registry     // the actions that the relay can compensate
	Instance string        // names this process for operators; default host name and process id
	// Service is the Config.Service of the executors whose sagas the relay undoes.
	Service string
	// PrefixedOnly makes the relay of a named Service ignore steps whose code has no prefix. By default the relay
	// assumes that the service stored such steps before it had a name. Set it if an unnamed service uses the same codes
	// in this schema.
	PrefixedOnly bool
	// Lease is how long a claimed saga stays with this relay without a renewal. The relay renews the lease
	// automatically. At least 1 s; default 1 min.
	Lease time.Duration
	// Interval is how often the relay polls for due sagas. Default 5 s.
	Interval time.Duration
	// Concurrency is how many sagas are compensated at once; default 4. If it is left zero, each of them also counts
	// toward the three quarters of the pool that transactional handlers share.
	Concurrency int
	// Backoff is the delay after a saga's first failed pass. It quadruples with each further pass, up to MaxBackoff.
	// Defaults 30 s and 10 min.
	Backoff, MaxBackoff time.Duration
	// RetryFor keeps retrying a failing compensation until the saga is this old, and only then counts toward
	// [MaxPasses]. Keep it below the participants' BarrierRetention. Operators are alerted after 5 min. It does not apply
	// to a [mesh.Permanent] error, or to a compensation that keeps killing its process. Default 23 h; with [mesh.Off]
	// only passes count.
	RetryFor time.Duration
	// OrphanAfter is how long the relay leaves a due saga to other processes if some of its actions are not in
	// Registry. After that the relay claims it, compensates the steps it knows, and marks the others as failed. Default
	// 10 min; a negative value means never.
	OrphanAfter time.Duration
	// DrainTimeout is how long a running compensation may take after Run's context ends. Default 30 s.
	DrainTimeout time.Duration
	// DeadConsumer is the consumer that the mesh.saga.dead event is addressed to. Default "sagas".
	DeadConsumer string
	// Retention is how long committed and compensated sagas are kept. Dead sagas are never purged. Default 7 days; a
	// negative value means forever. Another service's sagas with a Work.ID are left to its relay, unless this one has
	// neither a Service nor a Registry.
	Retention time.Duration
	// BarrierRetention is how long the barrier rows in this schema are kept. It must cover the longest delay of a late
	// call or a replay. Default four times Retention; a negative value means forever.
	BarrierRetention time.Duration
	Logger           zerolog.Logger
	Slog             *slog.Logger // receives the log in place of Logger; set only one
}

// A Relay compensates sagas whose process died or failed to undo them. Any number of relays may run: each saga is
// leased to one at a time.
type Relay struct {
	cfg     RelayConfig
	log     *postgresLog
	passes  passMetrics
	metrics metrics
	actions serviceActions
	share   *consume.ShareGuest // nil unless the passes take turns with the pool's handlers
	maxAge  time.Duration       // of the sagas that it claims; 0 means any

	purgedService *string // the service whose Work.IDs Purge deletes; nil means all

	running          atomic.Int32 // number of active Run calls
	announceThrottle throttle     // limits how often RunOnce announces the relay
}

// NewRelay returns a relay for a process that has no executor. A process with an executor calls [Executor.Run] instead.
// The error lists all invalid settings.
func NewRelay(cfg RelayConfig) (*Relay, error) {
	log, logErr := check.Logger(cfg.Logger, cfg.Slog)
	cfg.Logger = logging.Or(log, logging.Default())
	cfg.Schema = cmp.Or(cfg.Schema, outbox.DefaultSchema)
	cfg.Instance = cmp.Or(cfg.Instance, defaultInstance())
	cfg.Lease = cmp.Or(cfg.Lease, defaultLease)
	cfg.Interval = cmp.Or(cfg.Interval, defaultInterval)
	sharesPool := cfg.Concurrency == 0
	cfg.Concurrency = cmp.Or(cfg.Concurrency, defaultConcurrency)
	cfg.RetryFor = defaults.Wait(cfg.RetryFor, defaults.RetryFor)
	cfg.Backoff = cmp.Or(cfg.Backoff, defaultBackoff)
	cfg.MaxBackoff = cmp.Or(cfg.MaxBackoff, max(defaultMaxBackoff, cfg.Backoff))
	cfg.OrphanAfter = cmp.Or(cfg.OrphanAfter, defaultOrphanAfter)
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, defaultDrainTimeout)
	cfg.DeadConsumer = cmp.Or(cfg.DeadConsumer, DefaultDeadConsumer)
	errs := []error{logErr, check.Retention("Retention", cfg.Retention), check.Retention("BarrierRetention", cfg.BarrierRetention)}
	errs = append(errs, check.Retention("RetryFor", cfg.RetryFor))
	cfg.Retention = cmp.Or(cfg.Retention, DefaultRetention)
	cfg.BarrierRetention = cmp.Or(cfg.BarrierRetention, 4*cfg.Retention)
	bad := func(is bool, text string) {
		if is {
			errs = append(errs, errors.New(text))
		}
	}
	bad(cfg.Pool == nil, "Pool is missing")
	bad(cfg.Lease < time.Second, "Lease must be at least 1 s")
	bad(cfg.Interval < 0, "Interval is negative")
	bad(cfg.Concurrency < 0, "Concurrency is negative")
	bad(cfg.Backoff < 0 || cfg.MaxBackoff < cfg.Backoff, "Backoff must lie between 0 and MaxBackoff")
	bad(cfg.RetryFor < 0, "RetryFor must be positive or mesh.Off")
	bad(cfg.DrainTimeout < 0, "DrainTimeout is negative")
	errs = append(errs, cfg.Schema.Check(), checkDeadConsumer(cfg.DeadConsumer), checkService(cfg.Service), checkText("Instance", cfg.Instance, maxTextBytes))
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("saga: make a relay: %w", err)
	}
	r := &Relay{
		cfg: cfg, log: &postgresLog{readcommitted.DB{Pool: cfg.Pool}, cfg.Schema}, passes: newPassMetrics(), metrics: newMetrics("relay"),
		actions: actionsOf(cfg.Registry, cfg.Service, !cfg.PrefixedOnly),
	}
	if cfg.Service != "" || cfg.Registry != nil {
		r.purgedService = &r.cfg.Service
	}
	if sharesPool {
		r.share = &consume.ShareGuest{Pool: cfg.Pool, Connections: int(cfg.Pool.Stat().MaxConns())}
	}
	return r, nil
}

// Stats counts a relay's work.
type Stats struct {
	Claimed     int // sagas claimed, each for one compensation pass
	Compensated int // passes that undid all remaining steps
	Failed      int // passes that failed and will be retried
	Dead        int // sagas marked as dead
}

// RunOnce runs a pass on each due saga and returns when none is due. Use it in place of [Relay.Run] to drive the relay
// from your own scheduler. Errors come from Postgres; the Stats cover the work done before the error.
func (r *Relay) RunOnce(ctx context.Context) (Stats, error) {
	if r.announceThrottle.allow(announceInterval) {
		r.announce(ctx, runOnceAnnouncementTTL)
	}
	return r.runDue(ctx)
}

func (r *Relay) runDue(ctx context.Context) (Stats, error) {
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		total Stats
		errs  error
	)
	for range r.cfg.Concurrency {
		wg.Go(func() {
			for ctx.Err() == nil {
				one, err := r.runNextPass(ctx, func() {}, func() {})
				mu.Lock()
				total.add(one)
				errs = errors.Join(errs, err)
				mu.Unlock()
				if err != nil || one == (Stats{}) {
					return
				}
			}
		})
	}
	wg.Wait()
	return total, errors.Join(errs, ctx.Err())
}

func (s *Stats) add(one Stats) {
	s.Claimed += one.Claimed
	s.Compensated += one.Compensated
	s.Failed += one.Failed
	s.Dead += one.Dead
}

// Run compensates due sagas until ctx ends. It then waits up to DrainTimeout for running compensations, and returns
// nil. An interrupted pass does not count toward [MaxPasses]. A slow or failing saga blocks only its own worker. Run
// retries through Postgres outages; it returns an error only if the saga tables are missing, or [outbox.ErrCopy] if
// it starts on a copy. If a copy takes the database's place later, Run reports that and waits for the copy's adoption.
func (r *Relay) Run(ctx context.Context) error {
	ctx, stopAdvice := advice.Receive(ctx, r.cfg.Logger)
	defer stopAdvice()
	r.running.Add(1)
	defer r.running.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	var away, failing atomic.Bool // an outage of Postgres, or another failure, has been logged
	var sawOriginal atomic.Bool
	due, copied := retry.NewSignal(), retry.NewSignal()
	// work runs passes until no saga is due. Each claim wakes another worker for the next saga.
	work := func() {
		for ctx.Err() == nil {
			one, err := r.runNextPass(ctx, func() { sawOriginal.Store(true) }, due.Send)
			var missing *pgconn.PgError
			switch {
			case errors.Is(err, outbox.ErrCopy) && sawOriginal.Load():
				copied.Send()
			case errors.Is(err, outbox.ErrCopy):
				cancel(err)
			case errors.As(err, &missing) && missing.Code == pgerrcode.UndefinedTable:
				cancel(fmt.Errorf("saga: the schema %s lacks the tables of sagas: run `jetmesh migrate up`: %w", r.cfg.Schema, err))
			case ctx.Err() == nil && pgoutage.Note(r.cfg.Logger, r.cfg.Pool, err):
				away.Store(true)
			case err != nil && ctx.Err() == nil && !failing.Swap(true):
				r.cfg.Logger.Warn().Err(err).Msg("the saga relay failed, retrying")
			case err == nil && away.Swap(false):
				pgoutage.End(r.cfg.Logger, r.cfg.Pool)
			case err == nil && failing.Swap(false):
				r.cfg.Logger.Info().Msg("the saga relay works again")
			}
			if err != nil {
				retry.Sleep(ctx, r.cfg.Interval)
			} else if one == (Stats{}) {
				return
			}
		}
	}
	for range r.cfg.Concurrency {
		wg.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-due:
					work()
				}
			}
		})
	}
	wg.Go(func() {
		due.Send()
		for range retry.Every(ctx, r.cfg.Interval) {
			if r.mayHaveWork(ctx) {
				due.Send()
			}
		}
	})
	wg.Go(func() { r.reportCopies(ctx, copied) })
	wg.Go(func() { r.keepAnnouncing(ctx) })
	wg.Go(func() { r.purgeLoop(ctx) })
	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
