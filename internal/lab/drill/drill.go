//go:build unix

package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/lab/testkit/natscluster"
	"jetmesh/internal/retry"
)

// Config configures a drill. Zero values select the documented defaults.
type Config struct {
	Seed     uint64
	Duration time.Duration // how long faults are injected, not counting the time to settle; default 2 min
	Cluster  int           // NATS servers, 1 or 3; default 1
	Kinds    []Kind        // kinds of faults to inject; default all
	Ignore   []string      // rules of the oracle whose findings do not count; default none
	Rate     float64       // events a second, all writers together; default [DefaultRate]
	Stalls   bool          // cause stalls at the end, which doctor must name; takes over a minute
	Keep     bool          // keep the drill's folder even if there are no findings
	Verbose  bool          // print each fault as it begins
	Progress io.Writer     // receives progress lines; default io.Discard
}

// DefaultRate is the load that two cores hold. With three NATS servers, they must be fast ones.
const DefaultRate = 40

const (
	claimTimeout        = 30 * time.Second // the relays' setting; short, so that lost events are redelivered during the drill
	progressInterval    = 10 * time.Second
	settleIdleTimeout   = 3 * time.Minute  // longest wait for the next event to settle
	truncateIdleTimeout = 2 * time.Minute  // the same before a truncate, while writers are blocked
	settleTimeout       = 15 * time.Minute // longest total wait for events to settle
	startTimeout        = 2 * time.Minute
	minStartEvents      = 20 // settled events needed before the faults begin
	customerRateDivisor = 20 // the platform's customers act at Config.Rate divided by this
)

// A drill holds the state of one run.
type drill struct {
	cfg            Config
	dir            string
	servers        *servers
	links          map[string][]*link // by "<process>/<server>"
	processes      map[string]*process
	begun          time.Time
	jetmesh        string            // path of the jetmesh binary
	adminAddresses map[string]string // by process

	receiver receiver

	ownerStarted atomic.Bool // the owner of workload.Late has been started

	joining    sync.Mutex   // held by a truncate, which would remove a new subscriber's copies
	faultJoins atomic.Int64 // calls of joinDuring

	truncated atomic.Int64 // how often the outbox was emptied
	unsettled bool         // a truncate gave up waiting for events to settle

	lostPrimaries atomic.Int64 // failovers, counted before the standby answers

	mu               sync.Mutex
	wipes, failovers []span
	hookOutages      []span    // see [Evidence]
	runFindings      []Finding // problems seen during the run, as opposed to the oracle's findings
	faultCounts      map[Kind]int
	injected         []injectedFault
	pauses           []pause
	jobs             JobCounts
	traces           TraceCounts
	joined           []Joined
	rewinds          []RewindCounts

	namedFlows []NamedFlow // before their purge
}

// A span is an interval on the machine's wall clock, which Postgres uses too.
type span struct{ from, to time.Time }

// A period is an interval on the machine's monotonic clock, which the journals use.
type period struct{ from, to time.Duration }

func (p period) overlaps(q period) bool { return p.from <= q.to && q.from <= p.to }

// An injectedFault is a fault with its actual period. A fault can end later than planned if it waits for another fault.
type injectedFault struct {
	Fault
	period
}

// Run runs one drill. An error means that the drill could not run. Findings are in the report.
func Run(ctx context.Context, cfg Config) (Report, error) {
	cfg.Duration = cmp.Or(cfg.Duration, 2*time.Minute)
	cfg.Rate = cmp.Or(cfg.Rate, DefaultRate)
	cfg.Cluster = cmp.Or(cfg.Cluster, 1)
	if cfg.Cluster != 1 && cfg.Cluster != natscluster.Size {
		return Report{}, fmt.Errorf("drill: the number of NATS servers must be 1 or %d, not %d", natscluster.Size, cfg.Cluster)
	}
	if cfg.Progress == nil {
		cfg.Progress = io.Discard
	}
	dir, err := os.MkdirTemp("", "jetmesh-drill-")
	if err != nil {
		return Report{}, err
	}
	// Postgres may run as another user, who must be able to traverse the folder.
	if err := os.Chmod(dir, 0o711); err != nil {
		return Report{}, err
	}
	d := &drill{cfg: cfg, dir: dir, links: map[string][]*link{}, processes: map[string]*process{}, faultCounts: map[Kind]int{}, adminAddresses: map[string]string{}}
	d.receiver.ledger = map[Webhook]Receipt{}
	report, err := d.run(ctx)
	wanted := cfg.Keep || (err != nil || !report.Clean()) && ctx.Err() == nil
	if !wanted {
		return report, errors.Join(err, os.RemoveAll(dir))
	}
	report.Dir = dir
	if err != nil {
		err = fmt.Errorf("%w (see %s)", err, dir)
	}
	return report, err
}

func (d *drill) run(ctx context.Context) (Report, error) {
	report := Report{Seed: d.cfg.Seed}
	d.logf("building")
	jetmesh, worker, err := buildPrograms(ctx, d.dir, len(d.cfg.Kinds) == 0 || slices.Contains(d.cfg.Kinds, Clock))
	if err != nil {
		return report, err
	}
	d.jetmesh = jetmesh
	if d.servers, err = startServers(ctx, d.dir, d.cfg.Cluster); err != nil {
		return report, err
	}
	defer d.servers.stop()
	defer d.close()
	if err := d.startServing(worker); err != nil {
		return report, err
	}
	stopWebhooks, err := d.startWebhooks(ctx)
	if err != nil {
		return report, err
	}
	stopWebhooks = sync.OnceFunc(stopWebhooks)
	defer stopWebhooks()
	if err := d.startWorkers(worker); err != nil {
		return report, err
	}
	if err := d.awaitEvents(ctx); err != nil {
		return report, err
	}
	stopWatching, err := d.watchRecoveries(ctx)
	if err != nil {
		return report, err
	}
	defer stopWatching()
	d.begun = time.Now()
	stopSaying := d.logProgress(ctx)
	stopAnswering := d.answerAlarms(ctx)
	stopJobs := d.runJobs(ctx)
	stopTraces := d.runTraces(ctx)
	err = d.injectAll(ctx, Plan(d.cfg.Seed, d.cfg.Duration, d.cfg.Cluster, d.cfg.Kinds...))
	stopTraces()
	if err == nil {
		d.terminate(slices.Concat(writers, customers))
		report.Stalls, err = d.watchStalls(ctx, d.settle)
	}
	stopJobs()
	if err == nil {
		err = errors.Join(d.checkJobs(ctx), d.checkTraces(ctx), d.checkBooks(ctx))
	}
	stopAnswering()
	stopSaying()
	if err != nil {
		return report, err
	}
	d.terminate(slices.Concat(handlers, relays, admins, senders, platforms))
	stopWebhooks()
	evidence, err := d.collect(ctx)
	if err != nil {
		return report, err
	}
	evidence.Recoveries = stopWatching()
	report.Faults = d.faultCounts
	report.Events = len(evidence.Orders)
	report.Repeats = evidence.repeats(workload.Succeeded)
	report.Commands = len(evidence.Commands)
	report.CommandRepeats = evidence.repeats(workload.Executed)
	report.Jobs, report.Traces = d.jobs, d.traces
	report.Rewinds = d.rewinds
	report.countFeatures(evidence)
	report.Findings = slices.DeleteFunc(append(d.findings(), Judge(evidence)...), func(f Finding) bool {
		return slices.Contains(d.cfg.Ignore, f.Rule)
	})
	for name, p := range d.processes {
		for _, e := range p.unexpectedExits() {
			report.Exits = append(report.Exits, fmt.Sprintf("%s at %s: %s: %s", name, e.at.Sub(d.begun).Round(time.Millisecond), e.status, e.lastLine()))
		}
	}
	report.addDetails(evidence)
	return report, nil
}

func (d *drill) clock(process string) string   { return filepath.Join(d.dir, process+".clock") }
func (d *drill) journal(process string) string { return filepath.Join(d.dir, process+".journal") }

func (d *drill) ownerFile() string { return filepath.Join(d.dir, "late-owner") }

// startLateOwner tells the handlers to start the owner of the consumer that has had only a tap.
func (d *drill) startLateOwner() {
	d.logf("the owner of %s starts", workload.Late)
	d.ownerStarted.Store(true)
	if err := os.WriteFile(d.ownerFile(), nil, 0o600); err != nil {
		d.addFinding(Finding{Rule: "fault", Text: err.Error()})
	}
}

// injectAll injects each fault at its planned time, and returns when the last fault has ended.
func (d *drill) injectAll(ctx context.Context, plan []Fault) error {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() {
		retry.Sleep(ctx, d.cfg.Duration/2)
		d.startLateOwner()
	})
	all.Go(func() { d.joinAll(ctx) })
	for _, f := range plan {
		retry.Sleep(ctx, time.Until(d.begun.Add(f.At)))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if d.cfg.Verbose {
			d.logf("%s", f)
		}
		d.mu.Lock()
		d.faultCounts[f.Kind]++
		d.mu.Unlock()
		all.Go(func() {
			if faultDomain(f.Target) == natsServer || f.Kind == Rewind { // first, so that the wait excuses nothing
				d.servers.natsFaults.Lock()
				defer d.servers.natsFaults.Unlock()
			}
			from := workload.Monotonic()
			if err := d.inject(ctx, f); err != nil && ctx.Err() == nil {
				d.addFinding(Finding{Rule: "fault", Text: fmt.Sprintf("%s: %v", f, err)})
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			d.injected = append(d.injected, injectedFault{f, period{from, workload.Monotonic()}})
		})
	}
	retry.Sleep(ctx, time.Until(d.begun.Add(d.cfg.Duration)))
	return ctx.Err()
}

// terminate sends SIGTERM to the named processes and waits for them to exit.
func (d *drill) terminate(names []string) {
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() {
			if err := d.processes[name].stop(syscall.SIGTERM); err != nil {
				d.addFinding(Finding{Rule: "shutdown", Text: err.Error()})
			}
		})
	}
	all.Wait()
}

// close kills all processes and stops all proxies.
func (d *drill) close() {
	for _, p := range d.processes {
		_ = p.stop(syscall.SIGKILL)
	}
	for _, links := range d.links {
		for _, l := range links {
			l.close()
		}
	}
}

func (d *drill) recordWipe(from, to time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wipes = append(d.wipes, span{from, to})
}

func (d *drill) addFinding(f Finding) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runFindings = append(d.runFindings, f)
}

// findings returns the problems seen during the run, such as faults that failed and processes that panicked.
func (d *drill) findings() []Finding {
	for name, p := range d.processes {
		for _, e := range p.unexpectedExits() {
			if e.panic {
				d.addFinding(Finding{Rule: "crash", Text: fmt.Sprintf("%s: %s: %s", name, e.status, e.logTail)})
			}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.runFindings
}
