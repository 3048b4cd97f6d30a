package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/bench/cputime"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Size holds the results and conditions of RunSize. Scripts read the JSON keys.
type Size struct {
	Start         float64 `json:"start_s" about:"from the start of all processes until an event of each subscription is settled"`
	Restart       float64 `json:"restart_s" about:"from the return of a NATS server that was stopped until one more event of each is settled"`
	NATSCPU       float64 `json:"nats_cpu_percent" about:"of one core, by the NATS server while there is no event"`
	NATSSent      float64 `json:"nats_sent_kb_per_s" about:"that the NATS server sends meanwhile"`
	NATSReceived  float64 `json:"nats_messages_per_s" about:"that the NATS server receives meanwhile"`
	PostgresCPU   float64 `json:"postgres_cpu_percent" about:"of one core, by Postgres meanwhile; 0: the server was given"`
	RelayCPU      float64 `json:"relay_cpu_percent" about:"of one core, by each relay meanwhile"`
	ProcessCPU    float64 `json:"process_cpu_percent" about:"of one core, by each process of subscriptions meanwhile"`
	NATSRSS       float64 `json:"nats_rss_mb" about:"MiB, largest resident size of the NATS server before its restart"`
	Subscriptions int     `json:"subscriptions" about:"each of a consumer of its own"`
	Ordered       int     `json:"ordered" about:"of these"`
	Processes     int     `json:"processes" about:"that run them, each a mesh on a connection of its own; they share a few of the system's"`
	Databases     int     `json:"databases" about:"with a relay each; these share one process"`
	Seconds       float64 `json:"seconds" about:"without an event"`
	Conditions
}

// sizeHosts is the number of OS processes that the simulated handler processes share.
const sizeHosts = 2

// RunSize measures a large mesh of cfg.Subscriptions, cfg.Processes and cfg.Databases. It reports the time to start,
// the resource use while idle for cfg.Duration, and the time to recover from a NATS restart.
func RunSize(ctx context.Context, cfg Config) (Size, error) {
	if _, err := cputime.Of(1); err != nil {
		return Size{}, fmt.Errorf("bench: %w", err)
	}
	b := newBench(cfg)
	b.monitorPort = freeport.Take()
	r := Size{Subscriptions: cfg.Subscriptions, Ordered: cfg.Ordered, Processes: cfg.Processes, Databases: cfg.Databases, Seconds: cfg.Duration.Seconds()}
	if err := b.measure(ctx, step{"size", func(ctx context.Context, p *phase) error { return p.measureSize(ctx, &r) }}); err != nil {
		return Size{}, err
	}
	r.Conditions = b.result.Conditions
	return r, nil
}

func (p *phase) measureSize(ctx context.Context, r *Size) error {
	outboxes, err := p.makeOutboxes(ctx)
	if err != nil {
		return err
	}
	if err := outboxes.write(ctx, "start"); err != nil {
		return err
	}
	began := time.Now()
	var hosts [sizeHosts]*process
	for i := range hosts {
		hosts[i], err = p.startHost(ctx, fmt.Sprintf("processes_%d", i+1), "--processes", fmt.Sprint(p.Processes), "--subscriptions", fmt.Sprint(p.Subscriptions), "--ordered", fmt.Sprint(p.Ordered),
			"--host", fmt.Sprint(i), "--hosts", fmt.Sprint(len(hosts)))
		if err != nil {
			return err
		}
	}
	relays, err := p.startHost(ctx, "relays", "--databases", strings.Join(outboxes.names(), ","))
	if err != nil {
		return err
	}
	if err := outboxes.awaitSettled(ctx); err != nil {
		return err
	}
	r.Start = round(time.Since(began).Seconds(), 2)
	p.logf("start_s %.2f", r.Start)

	look := func() (s sizeSample, err error) {
		s.at = time.Now()
		for _, host := range hosts {
			busy, err := cputime.Of(host.cmd.Process.Pid)
			if err != nil {
				return s, err
			}
			s.processes += busy
		}
		var errs [4]error
		s.relays, errs[0] = cputime.Of(relays.cmd.Process.Pid)
		s.nats, errs[1] = cputime.Of(p.nats.Pid())
		if p.postgresPid != 0 {
			s.postgres, errs[2] = cputime.Of(p.postgresPid)
		}
		s.traffic, errs[3] = natsTraffic(ctx, p.monitorPort)
		return s, errors.Join(errs[:]...)
	}
	used, err := look()
	if err != nil {
		return err
	}
	p.logf("CPU time of the start: %s", used.since(sizeSample{}))
	if err := retry.Sleep(ctx, p.Duration/2); err != nil { // let the work caused by the start finish
		return err
	}
	p.logf("idling for %s", p.Duration)
	from, err := look()
	if err != nil {
		return err
	}
	if err := retry.Sleep(ctx, p.Duration); err != nil {
		return err
	}
	to, err := look()
	if err != nil {
		return err
	}
	r.summarize(from, to)
	r.NATSRSS = round(float64(peakRSSOfRunning(p.nats.Pid()))/(1<<20), 1)
	p.logf("nats_cpu_percent %g, nats_sent_kb_per_s %g, process_cpu_percent %g", r.NATSCPU, r.NATSSent, r.ProcessCPU)

	p.natsRestarting.Store(true)
	began = time.Now()
	if err := p.nats.Restart(ctx); err != nil {
		return err
	}
	p.logf("NATS was away for %s", time.Since(began).Round(time.Millisecond))
	if used, err = look(); err != nil {
		return err
	}
	began = time.Now()
	if err := outboxes.write(ctx, "restart"); err != nil {
		return err
	}
	if err := outboxes.awaitSettled(ctx); err != nil {
		return err
	}
	r.Restart = round(time.Since(began).Seconds(), 2)
	p.logf("restart_s %.2f", r.Restart)
	back, err := look()
	if err != nil {
		return err
	}
	p.logf("CPU time of the recovery: %s", back.since(used))
	return nil
}

// startHost starts a child process that runs a [SizeHost].
func (p *phase) startHost(ctx context.Context, role string, args ...string) (*process, error) {
	host, _, err := p.startServing(ctx, role, sizeReady, append([]string{"size-host"}, args...)...)
	return host, err
}

// A sizeSample holds the cumulative resource use at one moment.
type sizeSample struct {
	at                                time.Time
	processes, relays, nats, postgres time.Duration // CPU time
	traffic                           traffic
}

func (s sizeSample) since(before sizeSample) string {
	return fmt.Sprintf("NATS %s, processes %s, relays %s, Postgres %s", s.nats-before.nats, s.processes-before.processes, s.relays-before.relays, s.postgres-before.postgres)
}

func (r *Size) summarize(from, to sizeSample) {
	took := to.at.Sub(from.at)
	percent := func(busy time.Duration, of int) float64 {
		return round(100*busy.Seconds()/took.Seconds()/float64(of), 3)
	}
	r.NATSCPU = percent(to.nats-from.nats, 1)
	r.PostgresCPU = percent(to.postgres-from.postgres, 1)
	r.RelayCPU = percent(to.relays-from.relays, r.Databases)
	r.ProcessCPU = percent(to.processes-from.processes, r.Processes)
	r.NATSSent = round(float64(to.traffic.Sent-from.traffic.Sent)/1000/took.Seconds(), 1)
	r.NATSReceived = round(float64(to.traffic.Received-from.traffic.Received)/took.Seconds(), 1)
}

// sizeOutboxes are the outboxes of a run, each in a database of its own.
type sizeOutboxes struct {
	*bench
	all []sizeOutbox
}

type sizeOutbox struct {
	database string
	conn     *pgx.Conn
}

func (p *phase) makeOutboxes(ctx context.Context) (*sizeOutboxes, error) {
	o := &sizeOutboxes{bench: p.bench}
	for i := range p.Databases {
		name := fmt.Sprintf("%s_%d", p.databaseName, i+1)
		if err := execute(ctx, p.databaseURL, "create database "+name); err != nil {
			return nil, err
		}
		if p.DatabaseURL != "" { // a private server is removed with all its databases
			p.stops = append(p.stops, func() error {
				return execute(context.WithoutCancel(ctx), p.databaseURL, "drop database "+name+" with (force)")
			})
		}
		url, err := withDatabase(p.databaseURL, name)
		if err != nil {
			return nil, err
		}
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return nil, fmt.Errorf("connect to Postgres: %w", err)
		}
		p.stops = append(p.stops, func() error { return conn.Close(context.WithoutCancel(ctx)) })
		if err := p.Schema.Migrate(ctx, conn); err != nil {
			return nil, err
		}
		o.all = append(o.all, sizeOutbox{name, conn})
	}
	p.logf("%d databases are made", len(o.all))
	return o, nil
}

func (o *sizeOutboxes) names() []string {
	var names []string
	for _, one := range o.all {
		names = append(names, one.database)
	}
	return names
}

// write commits one event for each subscription, spread over the outboxes.
func (o *sizeOutboxes) write(ctx context.Context, phase string) error {
	for i, one := range o.all {
		var events []mesh.Event
		for s := i; s < o.Subscriptions; s += len(o.all) {
			e := o.event(phase, s)
			e.Consumer = sizeConsumer(s)
			events = append(events, e)
		}
		err := pgx.BeginFunc(ctx, one.conn, func(tx pgx.Tx) error {
			_, err := outbox.New(nil).WithSchema(o.Schema).Write(ctx, tx, events...)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitSettled waits until all rows in all outboxes are settled.
func (o *sizeOutboxes) awaitSettled(ctx context.Context) error {
	open := slices.Clone(o.all)
	return await(ctx, "events to be settled", 100*time.Millisecond, func() (left int, err error) {
		open = slices.DeleteFunc(open, func(one sizeOutbox) bool {
			var n int
			err = errors.Join(err, one.conn.QueryRow(ctx, `select count(*) from `+o.table("outbox")+` where settled_at is null`).Scan(&n))
			left += n
			return n == 0
		})
		if err != nil {
			return 0, fmt.Errorf("read table outbox: %w", err)
		}
		return left, nil
	})
}
