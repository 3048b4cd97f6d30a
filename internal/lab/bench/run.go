package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/bench/disk"
	"jetmesh/mesh"
)

// bench is a run and the servers it runs on.
type bench struct {
	Config
	pool         *pgxpool.Pool
	databaseURL  string          // of the run's database: a secret
	postgresDone <-chan struct{} // of the private server; else nil
	postgresPid  int             // of it; else 0
	databaseName string          // of the run's database
	service      service
	nats         *natsd.Child
	nc           *nats.Conn // for the raw loops, and for looking on
	js           jetstream.JetStream
	mesh         *mesh.Mesh // runs nothing
	source       string     // of the raw loops' events
	payload      []byte
	firstRow     int64       // seq at which the present backlog begins
	noVacuum     bool        // leave the outbox to autovacuum
	syncAlways   bool        // NATS flushes before it acks
	monitor      int         // NATS monitoring port; 0 turns it off
	restarts     atomic.Bool // NATS may end, and begin again
	published    []float64   // rates of the raw loops, one per round
	consumed     []float64
	result       Result
	peaks        map[string]float64 // by phase: largest resident size of its relay, in MiB

	closers []func() error
}

// A step is a phase to be run.
type step struct {
	name string
	run  func(context.Context, *phase) error
}

// Phases are the phases that Run knows, and DefaultPhases those that it runs unless others are chosen.
var (
	DefaultPhases = []string{"insert", "raw", "relay", "end_to_end", "latency"}
	Phases        = slices.Concat(DefaultPhases, []string{"bare_relay", "bare_end_to_end", "bare_latency", "write", "once", "ordered", "start", "takeover", "takeover_kill"})
)

// chosenSteps puts the chosen phases in an order in which compared ones are neighbours.
func (b *bench) chosenSteps() []step {
	chosen := b.Phases
	if len(chosen) == 0 {
		chosen = DefaultPhases
	}
	raw := step{"raw", b.raw}
	return slices.DeleteFunc([]step{
		{"insert", b.insert}, {"write", b.writeOverhead},
		raw, {"relay", b.relay},
		{"bare_relay", func(ctx context.Context, p *phase) error { return b.bareRelay(ctx, p, bareMarks, &b.result.BareRelay) }},
		raw, {"bare_end_to_end", b.bareEndToEnd}, {"end_to_end", b.endToEnd},
		raw, {"once", b.once}, {"ordered", b.ordered}, {"start", b.startSubscriptions},
		{"takeover", b.takeoverAfterStop}, {"takeover_kill", b.takeoverAfterKill}, {"bare_latency", b.bareLatency}, {"latency", b.latency},
	}, func(s step) bool { return !slices.Contains(chosen, s.name) })
}

// Run measures throughput, latency and memory, one phase after the other; it needs Events, Rate and Duration. Servers,
// processes and folders that it starts are gone when it returns, also when ctx ends early.
func Run(ctx context.Context, cfg Config) (Result, error) {
	b := newBench(cfg)
	err := b.measure(ctx, b.chosenSteps()...)
	if err != nil {
		return Result{}, err
	}
	for name, peak := range b.peaks {
		if !strings.HasPrefix(name, "bare_") {
			b.result.MaxRSS = max(b.result.MaxRSS, peak)
		}
	}
	b.result.finish()
	return b.result, nil
}

func newBench(cfg Config) *bench {
	cfg.Concurrency = cmp.Or(cfg.Concurrency, DefaultConcurrency)
	return &bench{Config: cfg, source: uuid.NewString(), payload: payload(cfg.Payload), peaks: map[string]float64{}}
}

// measure starts the servers, takes the steps, and ends everything that was started.
func (b *bench) measure(ctx context.Context, steps ...step) error {
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	err := b.start(ctx)
	for i := 0; i < len(steps) && err == nil; i++ {
		if err = b.phase(ctx, steps[i].name, steps[i].run); err != nil {
			err = fmt.Errorf("phase %s: %w", steps[i].name, err)
		}
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	for i := len(b.closers) - 1; i >= 0; i-- {
		err = errors.Join(err, b.closers[i]())
	}
	if err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	return nil
}

func (b *bench) start(ctx context.Context) error {
	dir, err := disk.MakeFolder()
	if err != nil {
		return err
	}
	b.closers = append(b.closers, func() error { return os.RemoveAll(dir) })
	b.result.Events, b.result.Payload, b.result.Rate, b.result.Seconds = b.Events, b.Payload, b.Rate, b.Duration.Seconds()
	b.result.SilenceSeconds = b.Silence.Seconds()
	b.result.Concurrency, b.result.Connections = b.Concurrency, insertConnections
	b.result.CPUs, b.result.GoVersion, b.result.GCPercent = runtime.NumCPU(), runtime.Version(), gcPercent
	if err := b.startPostgres(ctx, filepath.Join(dir, "postgres")); err != nil {
		return err
	}
	if err := b.startNATS(ctx, dir); err != nil {
		return err
	}
	return b.connectService(ctx)
}

func (b *bench) say(format string, args ...any) {
	fmt.Fprintf(b.Progress, "jetmesh bench: "+format+"\n", args...)
}
