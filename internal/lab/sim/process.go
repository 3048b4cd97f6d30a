package sim

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// A process is a program of the world: a relay, an admin server, a service with handlers, or a sender of webhooks.
type process struct {
	name    string
	run     func(context.Context, *instance) error
	changes settings  // in which its version differs from the others
	running *instance // nil while it is down
	down    *span     // the present time of being down
}

// An instance is one life of a process: a set of goroutines with connections of their own.
type instance struct {
	world    *world
	name     string
	born     time.Time
	settings settings // as they were deployed at its start
	log      zerolog.Logger
	wire     *wire
	cancel   context.CancelFunc
	done     chan struct{}
	pools    map[*database]*pgxpool.Pool
	proxied  map[*database]*pgxpool.Pool // of transactional handlers, if the history refuses logins

	crashed atomic.Pointer[span] // its absence, since a trap has killed it
	serving atomic.Value         // an admin server's http.Handler, or a relay's prometheus.Collector
}

func (w *world) addProcess(name string, run func(context.Context, *instance) error) {
	w.processes = append(w.processes, &process{name: name, run: run, changes: settings{}})
}

// process returns nil if the world has no such process.
func (w *world) process(name string) *process {
	if i := slices.IndexFunc(w.processes, func(p *process) bool { return p.name == name }); i >= 0 {
		return w.processes[i]
	}
	return nil
}

// instances lists the running processes whose names have a prefix.
func (w *world) instances(prefix string) (list []*instance) {
	for _, p := range w.processes {
		if p.running != nil && !p.running.wire.isDead() && strings.HasPrefix(p.name, prefix) {
			list = append(list, p.running)
		}
	}
	return list
}

func (w *world) newInstance(name string) *instance {
	i := &instance{
		world: w, name: name, born: time.Now(), settings: w.settingsOf(w.process(name)), wire: &wire{links: map[*link]bool{}},
		done: make(chan struct{}), pools: map[*database]*pgxpool.Pool{},
	}
	if !strings.HasPrefix(name, "handler") {
		i.settings["defaults"] = "no" // `jetmesh serve` has neither the Tenant nor the small pool
	}
	i.log = w.log.With().Str("process", name).Logger().Hook(zerolog.HookFunc(func(e *zerolog.Event, _ zerolog.Level, _ string) {
		if i.wire.isDead() {
			e.Discard()
		}
	}))
	for _, db := range w.allDatabases() {
		cfg := db.pool.Config()
		dial := cfg.ConnConfig.DialFunc
		cfg.MaxConns = int32(i.settings.poolSize())
		cfg.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if w.postgresDown.Load() || db.down.Load() {
				return nil, errUnreachable
			}
			return i.wire.dial(postgresProtocol, func() (net.Conn, error) { return dial(ctx, network, address) })
		}
		i.pools[db] = must(pgxpool.NewWithConfig(context.Background(), cfg))
	}
	if w.history.has("refuse-logins") {
		i.proxied = map[*database]*pgxpool.Pool{}
		for db, pool := range i.pools {
			i.proxied[db] = w.behindProxy(i, pool)
		}
	}
	return i
}

// start starts a process that is down. Like a service manager, it restarts a process that exits.
func (w *world) start(p *process) bool {
	if p.running != nil && !p.running.wire.isDead() || p == stateOf[lastingState](w).abandoned {
		return false
	}
	w.kill(p) // a trap may have killed it
	p.down.end()
	i := w.newInstance(p.name)
	ctx, cancel := context.WithCancel(context.Background())
	p.running = i
	i.cancel = cancel
	go func() {
		defer close(i.done)
		for {
			err := p.run(ctx, i)
			if ctx.Err() != nil {
				return
			}
			i.log.Error().Err(err).Msg("the process exits")
			if w.checks("exit", w.shaken(time.Now(), time.Now(), p.name, "move", "stream"), p.name, time.Now()) {
				w.fail("exit", p.name, "it exits without a fault: %v", err)
			}
			w.accident(p.name).endIn(2 * time.Second)
			time.Sleep(2 * time.Second)
		}
	}()
	return true
}

// stop lets a process drain. If that takes more than two minutes, it is killed.
func (w *world) stop(p *process) bool {
	i, began := p.running, time.Now()
	if i == nil || i.wire.isDead() {
		return false
	}
	p.down = w.absence(p.name)
	mustStop := w.checks("stop", w.shaken(began, began, p.name), p.name, began)
	i.cancel()
	select {
	case <-i.done:
		time.Sleep(time.Millisecond) // its last writes are on their way
	case <-time.After(2 * time.Minute):
		if mustStop {
			w.fail("stop", p.name, "it has not stopped after two minutes")
		}
	}
	i.wire.cut(true)
	p.running = nil
	return true
}

// kill cuts the connections first, so that the process cannot say goodbye.
func (w *world) kill(p *process) bool {
	i := p.running
	if i == nil {
		return false
	}
	if !i.wire.isDead() {
		w.accident(p.name).end()
	}
	i.die()
	i.crashed.Load().end()
	p.running = nil
	p.down = w.absence(p.name)
	return true
}

func (i *instance) die() {
	i.wire.cut(true)
	i.noteKill()
}

// noteKill ends the goroutines of a process that is killed.
func (i *instance) noteKill() {
	i.cancel()
	if strings.HasPrefix(i.name, "handler") || i.name == "sender1" {
		i.world.kills.Add(1)
	}
}

// Dial implements [nats.CustomDialer].
func (i *instance) Dial(string, string) (net.Conn, error) {
	return i.wire.dial(natsProtocol, i.world.nats.InProcessConn)
}

func (i *instance) connect() (*nats.Conn, error) {
	return mesh.Connect("nats://sim", nats.SetCustomDialer(i), nats.SkipHostLookup(), nats.ReconnectErrHandler(func(*nats.Conn, error) {}))
}

func (i *instance) meshConfig(role mesh.Role) mesh.Config {
	return mesh.Config{
		Defaults: i.settings.defaults(), Role: role, Logger: i.log, CreateStreams: true, DrainTimeout: 10 * time.Second, Middleware: i.middleware(),
		Topology: mesh.Topology{MaxBytes: cmp.Or(i.world.streamLimit.Load(), streamBytes), MaxDeadBytes: 16 << 20, MaxLedger: 16 << 20, DedupeWindow: i.settings.duration("dedupe")},
	}
}

// withMesh runs a role as `jetmesh serve` does.
func (i *instance) withMesh(ctx context.Context, role mesh.Role, run func(context.Context, *mesh.Mesh) error) error {
	return engine.KeepConnected(ctx, i.connect, func(ctx context.Context, nc *nats.Conn) error {
		m := must(mesh.New(nc, i.meshConfig(role)))
		t := &engine.Of(m).Bus.Tuning
		t.MaxConns = 3
		t.NewBucketGrace = 20 * time.Second
		if h := i.world.history; h.has("wipe") || h.has("absent") { // subscribers may need long to register
			t.NewBucketGrace = 3 * time.Minute
		}
		t.WorthGathering = must(strconv.ParseFloat(i.settings["gather-from"], 64))
		t.MaxUnsettled = number(i.settings["copies"])
		t.MaxFairEvents = number(i.settings["fair-bound"])
		t.CopyBatch = max(t.MaxUnsettled/10, 1)
		return run(ctx, m)
	})
}
