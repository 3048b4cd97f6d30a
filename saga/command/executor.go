package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// ExecutorConfig is the settings of an [Executor]. Zero values mean the defaults.
type ExecutorConfig struct {
	Concurrency int           // handlers of one consumer that run at once in this process; default 16, from 1 to 10,000
	Timeout     time.Duration // of one handler run; default 10 min, at most 1000 h
	// ClaimTimeout is the lease of a claim: when a process dies, its commands wait for so long. Running handlers extend it
	// every third of it. Default 10 min, from 1 s to 1000 h.
	ClaimTimeout time.Duration
	Backoff      mesh.Backoff // between attempts
	// AckWait is how long the server waits for a sign of life before it hints again; default 30 s, at least 1 s. Processes
	// of one consumer must agree on it.
	AckWait       time.Duration
	SweepInterval time.Duration  // between looks for commands whose hint was lost; default 10 s, at least 10 ms
	DrainTimeout  time.Duration  // how long Run waits for handlers when it ends; default 30 s
	Retention     time.Duration  // of commands that succeeded, see [Commands]; default 30 d
	Logger        zerolog.Logger // default: the mesh's
}

// An Executor executes the commands of the consumers that its handlers are for. Any number of processes may do so for the
// same consumers; each of them needs handlers for all of a consumer's types, since a command that meets none fails.
type Executor struct {
	m      *mesh.Mesh
	s      store
	cfg    ExecutorConfig
	keep   keeping
	log    zerolog.Logger
	flood  logging.Flood
	meters meters

	mu       sync.Mutex
	handlers []Handler
	running  bool
	at       map[string]*execution // at work here, by command id
}

// abandonAfter is the time that a handler gets, once its context ended at the timeout, to return by itself.
const abandonAfter = 2 * time.Second

// NewExecutor makes an executor. It starts nothing and never closes the mesh's connection; the mesh need not run.
func NewExecutor(m *mesh.Mesh, cfg ExecutorConfig) *Executor {
	log := *m.Logger()
	if !logging.IsZero(cfg.Logger) {
		log = cfg.Logger.With().Str("instance", m.Instance()).Logger()
	}
	return &Executor{m: m, s: store{m}, cfg: cfg, log: log, flood: logging.Flood{Log: log}, meters: newMeters(), at: map[string]*execution{}}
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

// Run executes commands until ctx ends. Then it claims no more, lets running handlers finish on a
// context of their own for up to DrainTimeout, stores their results, and returns nil. A handler
// that was cancelled counts no attempt; its command is pending again.
//
// It returns an error when a setting, a handler or the topology is wrong, or a NATS permission is
// missing at the start, and [nats.ErrConnectionClosed] when the connection was closed permanently: see
// [mesh.KeepConnected]. Other faults of the network and the server it waits out.
func (x *Executor) Run(ctx context.Context) error {
	x.mu.Lock()
	if x.running {
		x.mu.Unlock()
		return errors.New("command: Run called twice")
	}
	x.running = true
	served, err := x.served()
	x.mu.Unlock()
	if err != nil {
		return err
	}
	ctx, stop := natsconn.UntilClosed(ctx, x.m.Conn())
	defer stop()
	if err := x.start(ctx, served); err != nil || ctx.Err() != nil {
		return errors.Join(err, closedError(x.m.Conn()))
	}
	defer x.flood.Flush()
	defer x.m.Engine(sibling.Only).OnDenied(x.logDenied())()
	// Handlers outlive ctx, and the sweep them, since it tells them of decisions.
	handling, cutOff := context.WithCancel(context.WithoutCancel(ctx))
	defer cutOff()
	sweeping, stopSweeping := context.WithCancel(handling)
	var working, sweep sync.WaitGroup
	w := newSweep(x.m, x.cfg.SweepInterval, x.log, func(consumer string) bool { return served[consumer] != nil })
	w.seen = x.decided
	sweep.Go(func() { w.run(sweeping) })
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
	return closedError(x.m.Conn())
}

// served checks settings and handlers and sorts them by consumer.
func (x *Executor) served() (map[string]*served, error) {
	cfg := &x.cfg
	cfg.Concurrency = cmp.Or(cfg.Concurrency, 16)
	cfg.Timeout = cmp.Or(cfg.Timeout, 10*time.Minute)
	cfg.AckWait = cmp.Or(cfg.AckWait, 30*time.Second)
	cfg.SweepInterval = cmp.Or(cfg.SweepInterval, defaultSweep)
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, 30*time.Second)
	x.keep = keeping{cfg.ClaimTimeout, cfg.Retention}
	errs := []error{x.keep.complete()}
	check := func(ok bool, field, want string, got any) {
		if !ok {
			errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf("must be %s, not %v", want, got)})
		}
	}
	const most = 1000 * time.Hour
	check(cfg.Concurrency >= 1 && cfg.Concurrency <= 10_000, "concurrency", "between 1 and 10,000", cfg.Concurrency)
	check(cfg.Timeout > 0 && cfg.Timeout <= most, "timeout", "positive, at most 1000h", cfg.Timeout)
	check(cfg.AckWait >= time.Second && cfg.AckWait <= most, "ackWait", "between 1s and 1000h", cfg.AckWait)
	check(cfg.SweepInterval >= 10*time.Millisecond && cfg.SweepInterval <= most, "sweepInterval", "between 10ms and 1000h", cfg.SweepInterval)
	check(cfg.DrainTimeout > 0, "drainTimeout", "positive", cfg.DrainTimeout)
	errs = append(errs, cfg.Backoff.Validate())
	by := map[string]*served{}
	for _, h := range x.handlers {
		errs = append(errs, h.err)
		s := by[h.consumer]
		if s == nil {
			s = newServed(x, h.consumer)
			by[h.consumer] = s
		}
		if _, taken := s.handlers[h.commandType]; taken {
			errs = append(errs, &mesh.FieldError{Field: "handler", Reason: fmt.Sprintf("for %s %s is registered twice", h.consumer, h.commandType)})
		}
		s.handlers[h.commandType] = h
		s.meters[h.commandType] = x.meters.of(h.consumer, h.commandType)
	}
	if len(by) == 0 {
		errs = append(errs, &mesh.FieldError{Field: "handler", Reason: "is missing: register a handler with Handle"})
	}
	return by, errors.Join(errs...)
}

// start verifies the topology and binds the durables. It waits while the server cannot be reached.
func (x *Executor) start(ctx context.Context, by map[string]*served) error {
	for b := retry.Start(50*time.Millisecond, 2*time.Second); ctx.Err() == nil; b.Wait(ctx) {
		err := x.m.EnsureTopology(ctx)
		for _, consumer := range slices.Sorted(maps.Keys(by)) {
			if err == nil {
				err = by[consumer].bind(ctx)
			}
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if !mesh.Unreachable(err) {
			return err
		}
		if b.Pause >= time.Second {
			logFault(x.log, err).Msg("the executor of commands cannot start yet, trying again")
		}
	}
	return nil
}

// logDenied logs denied acks of hints, which no caller waits for. The hints keep being redelivered, and nothing is lost.
func (x *Executor) logDenied() func(*mesh.PermissionError) bool {
	var last atomic.Int64
	return func(e *mesh.PermissionError) bool {
		if !strings.HasPrefix(e.Subject, "$JS.ACK."+x.m.Names.CommandsStream()+".") {
			return false
		}
		const every = int64(10 * time.Second)
		if at, before := time.Now().UnixNano(), last.Load(); at-before > every && last.CompareAndSwap(before, at) {
			logFault(x.log, e).Msg("the NATS user may not ack command hints")
		}
		return true
	}
}

// decided ends a handler whose claim does not hold any more.
func (x *Executor) decided(id string, epoch uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e := x.at[id]; e != nil && epoch > e.cmd.Epoch {
		e.fenced()
	}
}
