package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/outbox"
)

// MaxPasses is after how many failed passes of a relay a saga is dead.
const MaxPasses = 5

// Defaults of [RelayConfig].
const (
	DefaultInterval     = 5 * time.Second
	DefaultConcurrency  = 4
	DefaultBackoff      = 30 * time.Second
	DefaultMaxBackoff   = 10 * time.Minute
	DefaultOrphanAfter  = 10 * time.Minute
	DefaultDrainTimeout = 30 * time.Second
	DefaultRetention    = 7 * 24 * time.Hour
	DefaultDeadConsumer = "sagas"
)

// RelayConfig is how a [Relay] works.
type RelayConfig struct {
	Pool     *pgxpool.Pool
	Schema   outbox.Schema // default "mesh"
	Registry *Registry     // of the actions it compensates
	Instance string        // names this process to operators; default host and process id
	// Service is the Config.Service of the executors whose sagas the relay undoes.
	Service string
	// PrefixedOnly makes the relay of a named Service ignore steps whose code has no prefix. By default it takes them for steps that
	// the service stored before it had a name. Set it if a service without a name uses the same codes in this schema.
	PrefixedOnly bool
	// Lease is how long a saga belongs to a relay that is silent; it renews it. At least 1 s, default 1 min.
	Lease time.Duration
	// Interval between looks for sagas that are due; default 5 s.
	Interval time.Duration
	// Concurrency is how many sagas are compensated at once; default 4.
	Concurrency int
	// Backoff follows a saga's first failed pass, four times as long each further one, at most MaxBackoff. Defaults 30 s
	// and 10 min: the five passes span 20 min.
	Backoff, MaxBackoff time.Duration
	// OrphanAfter is for how long a saga with actions that are not in the Registry is left to other processes that may know
	// them. After that it is taken, its known steps are compensated, and the others fail. Default 10 min; negative: never.
	OrphanAfter time.Duration
	// DrainTimeout is how long a running compensation may take after Run's context ends. Default 30 s.
	DrainTimeout time.Duration
	// DeadConsumer is whom the event mesh.saga.dead is for; default "sagas".
	DeadConsumer string
	// Retention is how long sagas that committed or were compensated are kept; default 7 days. Negative: for ever. Dead ones
	// stay.
	Retention time.Duration
	// BarrierRetention is how long rows of a barrier in this schema are kept, at least as long as a late call or a replay
	// may come; default four times Retention. Negative: for ever.
	BarrierRetention time.Duration
	Logger           zerolog.Logger
}

// A Relay ends sagas whose process died, or which could not be undone by it. Any number may run: each saga is taken by one.
type Relay struct {
	cfg     RelayConfig
	log     *postgres
	passes  passMetrics
	metrics metrics
	actions serviceActions

	running   atomic.Int32 // calls of Run
	announced throttle     // by RunOnce
}

// NewRelay makes a relay for a process without an executor; others call [Executor.Run]. The error names everything that is wrong.
func NewRelay(cfg RelayConfig) (*Relay, error) {
	cfg.Logger = logging.Or(cfg.Logger, logging.Default())
	cfg.Schema = cmp.Or(cfg.Schema, outbox.DefaultSchema)
	cfg.Instance = cmp.Or(cfg.Instance, instance())
	cfg.Lease = cmp.Or(cfg.Lease, DefaultLease)
	cfg.Interval = cmp.Or(cfg.Interval, DefaultInterval)
	cfg.Concurrency = cmp.Or(cfg.Concurrency, DefaultConcurrency)
	cfg.Backoff = cmp.Or(cfg.Backoff, DefaultBackoff)
	cfg.MaxBackoff = cmp.Or(cfg.MaxBackoff, max(DefaultMaxBackoff, cfg.Backoff))
	cfg.OrphanAfter = cmp.Or(cfg.OrphanAfter, DefaultOrphanAfter)
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, DefaultDrainTimeout)
	cfg.DeadConsumer = cmp.Or(cfg.DeadConsumer, DefaultDeadConsumer)
	cfg.Retention = cmp.Or(cfg.Retention, DefaultRetention)
	cfg.BarrierRetention = cmp.Or(cfg.BarrierRetention, 4*cfg.Retention)
	var errs []error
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
	bad(cfg.DrainTimeout < 0, "DrainTimeout is negative")
	errs = append(errs, cfg.Schema.Check(), checkDeadConsumer(cfg.DeadConsumer), checkService(cfg.Service), checkText("Instance", cfg.Instance, maxText))
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("saga: make a relay: %w", err)
	}
	return &Relay{
		cfg: cfg, log: &postgres{readcommitted.DB{Pool: cfg.Pool}, cfg.Schema}, passes: newPassMetrics(), metrics: newMetrics("relay"),
		actions: actionsOf(cfg.Registry, cfg.Service, !cfg.PrefixedOnly),
	}, nil
}

// Stats counts a relay's work.
type Stats struct {
	Claimed     int // sagas that it took: one pass each
	Compensated int // ended so
	Failed      int // of which another pass follows
	Dead        int // given up, an event says so
}

// RunOnce makes a pass over each saga that is due, until none is. It is for a caller who owns the schedule;
// [Relay.Run] owns one. Errors come from Postgres; the Stats cover the work done before the error.
func (r *Relay) RunOnce(ctx context.Context) (Stats, error) {
	if r.announced.due(announceEvery) {
		r.announce(ctx, runOnceLifetime)
	}
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		total Stats
		errs  error
	)
	for range r.cfg.Concurrency {
		wg.Go(func() {
			for ctx.Err() == nil {
				one, err := r.next(ctx)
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

// Run works until ctx ends, then lets compensations under way finish, for up to DrainTimeout, and returns nil. A pass that was cut
// off does not count. A slow or failing saga holds up only its own worker. Faults of Postgres are waited out; an error is
// a schema without the tables, or [outbox.ErrCopy].
func (r *Relay) Run(ctx context.Context) error {
	r.running.Add(1)
	defer r.running.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	var away atomic.Bool // Postgres, as far as it was told
	for range r.cfg.Concurrency {
		wg.Go(func() {
			for ctx.Err() == nil {
				one, err := r.next(ctx)
				var missing *pgconn.PgError
				switch {
				case errors.Is(err, outbox.ErrCopy):
					cancel(err)
				case errors.As(err, &missing) && missing.Code == "42P01": // undefined_table
					cancel(fmt.Errorf("saga: the schema %s lacks the tables of sagas: run `jetmesh migrate up`: %w", r.cfg.Schema, err))
				case err != nil && ctx.Err() == nil && !away.Swap(true):
					r.cfg.Logger.Warn().Err(err).Msg("the saga relay failed, retrying")
				case err == nil && away.Swap(false):
					r.cfg.Logger.Info().Msg("the saga relay works again")
				}
				if err == nil && one != (Stats{}) {
					continue
				}
				retry.Sleep(ctx, r.cfg.Interval)
			}
		})
	}
	wg.Go(func() { r.keepAnnouncing(ctx) })
	wg.Go(func() { r.purge(ctx) })
	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
