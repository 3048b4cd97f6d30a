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

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/bench/disk"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/mesh"
)

// bench holds the state of one benchmark run and its servers.
type bench struct {
	Config
	pool            *pgxpool.Pool
	databaseURL     string          // URL of the run's database; may contain a password
	postgresDone    <-chan struct{} // closed when the private Postgres exits; nil for an external server
	postgresPid     int             // pid of the private Postgres; 0 for an external server
	databaseName    string
	service         service
	nats            *natsd.Child
	nc              *nats.Conn // used by the raw loops and to watch progress
	js              jetstream.JetStream
	mesh            *mesh.Mesh // used for names and topology; runs no handlers
	source          string     // source id of the raw loops' events
	payload         []byte
	firstRow        int64     // seq of the current backlog's first row
	rawPublishRates []float64 // rates of the raw loops, one per round
	rawConsumeRates []float64
	result          Result
	peakRSS         map[string]float64 // peak RSS in MiB, by phase; see startServing

	closers []func() error
}

// A step names a phase and the function that runs it.
type step struct {
	name string
	run  func(context.Context, *phase) error
}

// Phases lists all phases that Run supports. DefaultPhases lists the phases that run if Config.Phases is empty.
var (
	DefaultPhases = []string{"insert", "raw", "relay", "end_to_end", "latency"}
	Phases        = slices.Concat(DefaultPhases, []string{"write", "once", "once_batch", "ordered", "start", "takeover", "takeover_kill"})
)

// chosenSteps returns the selected phases, ordered so that phases that are compared run next to each other.
func (b *bench) chosenSteps() []step {
	chosen := b.Phases
	if len(chosen) == 0 {
		chosen = DefaultPhases
	}
	raw := step{"raw", b.raw}
	return slices.DeleteFunc([]step{
		{"insert", b.insert}, {"write", b.writeOverhead},
		raw, {"relay", b.relay},
		raw, {"end_to_end", b.endToEnd}, {"once_batch", b.onceBatch},
		raw, {"once", b.once}, {"ordered", b.ordered}, {"start", b.startSubscriptions},
		{"takeover", b.takeoverAfterStop}, {"takeover_kill", b.takeoverAfterKill}, {"latency", b.latency},
	}, func(s step) bool { return !slices.Contains(chosen, s.name) })
}

// Run measures throughput, latency and memory, one phase after the other. It stops
// its servers and removes its folders before it returns, even if ctx ends early.
func Run(ctx context.Context, cfg Config) (Result, error) {
	b := newBench(cfg)
	err := b.measure(ctx, b.chosenSteps()...)
	if err != nil {
		return Result{}, err
	}
	for _, peak := range b.peakRSS {
		b.result.MaxRSS = max(b.result.MaxRSS, peak)
	}
	b.result.finish()
	return b.result, nil
}

func newBench(cfg Config) *bench {
	cfg.Concurrency = cmp.Or(cfg.Concurrency, DefaultConcurrency)
	return &bench{Config: cfg, source: uuid.NewString(), payload: payload(cfg.Payload), peakRSS: map[string]float64{}}
}

// measure starts the servers, runs the steps, and stops everything again.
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
	b.result.Events = b.Events
	b.result.Payload = b.Payload
	b.result.Rate = b.Rate
	b.result.Seconds = b.Duration.Seconds()
	b.result.SilenceSeconds = b.Silence.Seconds()
	b.result.Concurrency = b.Concurrency
	b.result.Connections = insertConnections
	b.result.CPUs = runtime.NumCPU()
	b.result.GoVersion = runtime.Version()
	b.result.GCPercent = gcPercent
	if err := b.startPostgres(ctx, filepath.Join(dir, "postgres")); err != nil {
		return err
	}
	if err := b.startNATS(ctx, dir); err != nil {
		return err
	}
	return b.connectService(ctx)
}

func (b *bench) logf(format string, args ...any) {
	fmt.Fprintf(b.Progress, "jetmesh bench: "+format+"\n", args...)
}
