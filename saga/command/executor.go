package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/defaults"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// ExecutorConfig holds the settings of an [Executor]. Zero values mean the defaults.
type ExecutorConfig struct {
	Concurrency int           // concurrent handlers per consumer in this process; default 16, from 1 to 10,000
	Timeout     time.Duration // limit for one handler run; default 30 s, at most 1000 h
	// ClaimTimeout is the length of a claim's lease: if a process dies, its commands wait this long. The lease is
	// renewed after each third of it while the handler runs. Default 1 min, from 1 s to 1000 h.
	ClaimTimeout time.Duration
	Backoff      mesh.Backoff // delay between attempts
	// RetryFor keeps retrying a command that has no attempts left, until this long after its first failure. Operators
	// are alerted when the attempts run out, and the further retries are at most Backoff.Cap apart. It does not apply to
	// a [mesh.Permanent] error, a crash loop, or a command with its own MaxAttempts. Default 23 h, at most 1000 h. With
	// [mesh.Off] only attempts count.
	RetryFor time.Duration
	// AwaitHandler is how long a due command waits, without an attempt, for an executor that has a handler for its type,
	// as during a deploy. Then the attempt fails, and the next one waits as long. Default 10 min, at most 1000 h.
	// With [mesh.Off] attempts fail at once.
	AwaitHandler time.Duration
	// AckWait is how long the server waits for an ack or heartbeat before it redelivers a hint; default 30 s, at least
	// 1 s. All processes of one consumer must use the same value.
	AckWait       time.Duration
	SweepInterval time.Duration  // how often executors are woken again for overdue commands; default 10 s, at least 10 ms
	DrainTimeout  time.Duration  // how long Run waits for handlers at shutdown; default 30 s
	Retention     time.Duration  // how long succeeded commands are kept, see [Commands]; default 30 d
	Logger        zerolog.Logger // default: the mesh's logger
	Slog          *slog.Logger   // receives the log in place of Logger; set only one
}

// An Executor executes the commands of the consumers for which it has handlers. Any number of processes may serve the
// same consumer. Each needs handlers for all of that consumer's command types, because a command without a handler
// fails; see [ExecutorConfig].AwaitHandler.
type Executor struct {
	m         *mesh.Mesh
	store     store
	cfg       ExecutorConfig
	lifetimes lifetimes
	log       zerolog.Logger
	logErr    error // Logger and Slog are both set; Run reports it
	flood     logging.FailureLimiter
	meters    meters

	suspectTurn chan struct{} // full while a suspect of a crash runs, whatever its consumer

	mu         sync.Mutex
	handlers   []Handler
	running    bool
	executions map[string]*execution // commands running in this process, keyed by id
}

// abandonAfter is how long a handler has to return after its context has ended.
const abandonAfter = 2 * time.Second

// NewExecutor returns an executor. It starts nothing and never closes the mesh's connection. The mesh need not be
// running.
func NewExecutor(m *mesh.Mesh, cfg ExecutorConfig) *Executor {
	log := *m.Logger()
	own, logErr := check.Logger(cfg.Logger, cfg.Slog)
	cfg.Logger = own
	if !logging.IsZero(own) {
		log = own.With().Str("instance", m.Instance()).Logger()
	}
	return &Executor{
		m: m, store: store{m}, cfg: cfg, log: log, logErr: logErr, flood: logging.FailureLimiter{Log: log}, meters: newMeters(),
		suspectTurn: make(chan struct{}, 1), executions: map[string]*execution{},
	}
}

// Handle adds handlers. [Executor.Run] reports all invalid handlers at once. It panics when Run was
// already called.
func (x *Executor) Handle(handlers ...Handler) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.running {
		panic("command: Handle called after Run")
	}
	x.handlers = append(x.handlers, handlers...)
}

// Run executes commands until ctx ends. Then it stops claiming, gives running handlers up to DrainTimeout to finish,
// stores their results, and returns nil. If a handler has to be cancelled, its attempt is not counted and the command
// becomes pending again.
//
// Run also does the work of a [Sweeper], and runs a [Bridge] unless the mesh has one.
// It returns an error if that bridge cannot start.
//
// Run returns an error if a setting, a handler or the topology is invalid, or a NATS permission is missing at the
// start. It returns [nats.ErrConnectionClosed] if the connection was closed permanently: see [engine.KeepConnected]. It
// retries after other network and server errors.
func (x *Executor) Run(ctx context.Context) error {
	ctx, stopAdvice := advice.Receive(ctx, x.log)
	defer stopAdvice()
	x.mu.Lock()
	if x.running {
		x.mu.Unlock()
		return errors.New("command: Run called twice")
	}
	x.running = true
	served, err := x.newRunners()
	x.mu.Unlock()
	if err = errors.Join(err, x.logErr); err != nil {
		return err
	}
	ctx, stop := natsconn.UntilClosed(ctx, x.m.Conn())
	defer stop()
	if err := x.start(ctx, served); err != nil || ctx.Err() != nil {
		return errors.Join(err, closedError(x.m.Conn()))
	}
	defer x.flood.Flush()
	defer engine.Of(x.m).Bus.OnDenied(x.logDenied())()
	// Handlers outlive ctx. The sweep outlives the handlers, because it cancels them when an operator overrules a
	// claim.
	handling, cutOff := context.WithCancel(context.WithoutCancel(ctx))
	defer cutOff()
	sweeping, stopSweeping := context.WithCancel(handling)
	var working, sweep sync.WaitGroup
	w := newSweep(x.m, x.cfg.SweepInterval, x.log)
	w.onWrite = x.fenceOutdated
	sweep.Go(func() { w.run(sweeping) })
	ctx, refuse := context.WithCancel(ctx)
	defer refuse()
	var bridgeErr error
	sweep.Go(func() { (&trimmer{sweep: w}).run(ctx) })
	sweep.Go(func() {
		if err := x.runBridge(ctx); err != nil && ctx.Err() == nil {
			bridgeErr = fmt.Errorf("command: run the bridge: %w", err)
			refuse()
		}
	})
	for _, s := range served {
		working.Go(func() { s.run(ctx, handling) })
	}
	<-ctx.Done()
	drained := time.AfterFunc(x.cfg.DrainTimeout, func() {
		x.log.Warn().Dur("drain_timeout", x.cfg.DrainTimeout).Msg("command handlers cancelled at shutdown; their commands are pending again")
		cutOff()
	})
	working.Wait()
	drained.Stop()
	stopSweeping()
	sweep.Wait()
	return cmp.Or(closedError(x.m.Conn()), bridgeErr)
}

// runBridge uses a second mesh, because the executor's mesh may already run, or may never run.
func (x *Executor) runBridge(ctx context.Context) error {
	if engine.Of(x.m).Owns(BridgeConsumer, BridgeType) {
		return nil
	}
	m, err := engine.Of(x.m).Beside("bridge", x.cfg.Logger)
	if err != nil {
		return err
	}
	m.Handle(Bridge(Commands{Mesh: m}))
	return engine.Of(m).Run(ctx)
}

// newRunners validates the settings and handlers, and returns one runner for each consumer.
func (x *Executor) newRunners() (map[string]*consumerRunner, error) {
	cfg := &x.cfg
	cfg.Concurrency = cmp.Or(cfg.Concurrency, 16)
	cfg.Timeout = cmp.Or(cfg.Timeout, defaults.Timeout)
	cfg.ClaimTimeout = cmp.Or(cfg.ClaimTimeout, defaults.ClaimTimeout)
	if engine.Of(x.m).Bus.Tuning.NoLongWaits {
		cfg.RetryFor = cmp.Or(cfg.RetryFor, mesh.Off)
		cfg.AwaitHandler = cmp.Or(cfg.AwaitHandler, mesh.Off)
	}
	cfg.RetryFor = defaults.Wait(cfg.RetryFor, defaults.RetryFor)
	cfg.AwaitHandler = defaults.Wait(cfg.AwaitHandler, defaults.AwaitHandler)
	cfg.AckWait = cmp.Or(cfg.AckWait, 30*time.Second)
	cfg.SweepInterval = cmp.Or(cfg.SweepInterval, defaultSweepInterval)
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, 30*time.Second)
	x.lifetimes = lifetimes{cfg.ClaimTimeout, cfg.Retention}
	errs := []error{x.lifetimes.normalize(), check.Retention("retryFor", cfg.RetryFor), check.Retention("awaitHandler", cfg.AwaitHandler)}
	check := func(ok bool, field, want string, got any) {
		if !ok {
			errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf("must be %s, not %v", want, got)})
		}
	}
	const maxDuration = 1000 * time.Hour
	check(cfg.Concurrency >= 1 && cfg.Concurrency <= 10_000, "concurrency", "between 1 and 10,000", cfg.Concurrency)
	check(cfg.Timeout > 0 && cfg.Timeout <= maxDuration, "timeout", "positive, at most 1000h", cfg.Timeout)
	check(cfg.AckWait >= time.Second && cfg.AckWait <= maxDuration, "ackWait", "between 1s and 1000h", cfg.AckWait)
	check(cfg.SweepInterval >= 10*time.Millisecond && cfg.SweepInterval <= maxDuration, "sweepInterval", "between 10ms and 1000h", cfg.SweepInterval)
	check(cfg.RetryFor >= 0 && cfg.RetryFor <= maxDuration, "retryFor", "mesh.Off or positive, at most 1000h", cfg.RetryFor)
	check(cfg.AwaitHandler >= 0 && cfg.AwaitHandler <= maxDuration, "awaitHandler", "mesh.Off or positive, at most 1000h", cfg.AwaitHandler)
	check(cfg.DrainTimeout > 0, "drainTimeout", "positive", cfg.DrainTimeout)
	errs = append(errs, cfg.Backoff.Validate())
	by := map[string]*consumerRunner{}
	for _, h := range x.handlers {
		errs = append(errs, h.err)
		s := by[h.consumer]
		if s == nil {
			s = newConsumerRunner(x, h.consumer)
			by[h.consumer] = s
		}
		if _, taken := s.handlers[h.commandType]; taken {
			errs = append(errs, &mesh.FieldError{Field: "handler", Reason: fmt.Sprintf("for %s %s is registered twice", h.consumer, h.commandType)})
		}
		s.handlers[h.commandType] = h
		s.meters[h.commandType] = x.meters.forType(h.consumer, h.commandType)
	}
	if len(by) == 0 {
		errs = append(errs, &mesh.FieldError{Field: "handler", Reason: "is missing: register a handler with Handle"})
	}
	return by, errors.Join(errs...)
}

// start verifies the topology and binds the durables. It waits while the server cannot be reached.
func (x *Executor) start(ctx context.Context, by map[string]*consumerRunner) error {
	for b := retry.Start(50*time.Millisecond, 2*time.Second); ctx.Err() == nil; b.Wait(ctx) {
		err := engine.Of(x.m).Topology.EnsureTopology(ctx)
		for _, consumer := range slices.Sorted(maps.Keys(by)) {
			if err == nil {
				err = by[consumer].bind(ctx)
			}
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if !bus.Unreachable(err) && !engine.Of(x.m).Bus.AwaitsStreams(err) {
			return err
		}
		if b.Pause >= time.Second {
			bus.LogFault(x.log, err).Msg("the executor of commands cannot start yet, trying again")
		}
	}
	return nil
}

// logDenied logs the acks that NATS denied for lack of a permission, since no caller waits for them. The messages keep
// being redelivered, and nothing is lost.
func (x *Executor) logDenied() func(*mesh.PermissionError) bool {
	var last atomic.Int64
	return func(e *mesh.PermissionError) bool {
		if !strings.HasPrefix(natsrights.Plain(e.Subject), "$JS.ACK."+x.m.Names.CommandsStream()+".") {
			return false
		}
		const every = int64(10 * time.Second)
		if at, before := time.Now().UnixNano(), last.Load(); at-before > every && last.CompareAndSwap(before, at) {
			bus.LogFault(x.log, e).Msg("the NATS user may not ack command hints")
		}
		return true
	}
}

// fenceOutdated cancels the command's running handler if a write with a newer epoch has replaced its claim.
func (x *Executor) fenceOutdated(id string, epoch uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e := x.executions[id]; e != nil && epoch > e.cmd.Epoch {
		e.fence()
	}
}
