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
	"jetmesh/internal/retry"
	"jetmesh/internal/testkit/natscluster"
)

// Config of a drill. The zero value means the documented defaults.
type Config struct {
	Seed     uint64
	Duration time.Duration // of the faults; default 2 min. Settling comes on top
	Cluster  int           // NATS servers, 1 or 3; default 1
	Kinds    []Kind        // of faults; default all
	Ignore   []string      // rules of the oracle whose findings do not count; default none
	Rate     float64       // events a second, all writers together; default 80
	Stalls   bool          // cause stalls at the end, which doctor must name; takes over a minute
	Keep     bool          // keep the folder also when everything is clean
	Verbose  bool          // say each fault as it begins
	Progress io.Writer     // where to say how it goes; default nowhere
}

const (
	claimTimeout     = 30 * time.Second // of the relays; short, so that lost events are redelivered during the drill
	progressEvery    = 10 * time.Second
	settlePatience   = 3 * time.Minute  // without any row that settles
	truncatePatience = 2 * time.Minute  // the same, while writers wait
	settleAtMost     = 15 * time.Minute // in all
	beginWithin      = 2 * time.Minute
	beginWhenEvents  = 20 // are dispatched
	customersShare   = 20 // of the events a second are customers' actions on the platform, which write some more
)

// A drill is one run.
type drill struct {
	cfg            Config
	dir            string
	servers        *servers
	links          map[string][]*link // by "<process>/<server>"
	processes      map[string]*process
	begun          time.Time
	jetmesh        string            // the product's binary
	adminAddresses map[string]string // by process

	receiver receiver

	ownerStarted atomic.Bool // that of workload.Late

	truncated atomic.Int64 // how often the outbox was emptied
	unsettled bool         // events did not settle before another time

	mu               sync.Mutex
	wipes, failovers []span
	hookOutages      []span    // from a wipe until the webhooks were restored
	wrong            []Finding // what went wrong while it ran
	hits             map[Kind]int
	struck           []struckFault
	pauses           []pause
	jobs             JobCounts
}

// A span of the machine's wall clock, which is Postgres's too.
type span struct{ from, to time.Time }

// A period of the machine's monotonic clock, by which the journals go.
type period struct{ from, to time.Duration }

func (p period) overlaps(q period) bool { return p.from <= q.to && q.from <= p.to }

// A struckFault is a fault as it happened: it may have waited for others.
type struckFault struct {
	Fault
	period
}

// Run runs one drill. An error means that the drill could not run. Findings are in the report.
func Run(ctx context.Context, cfg Config) (Report, error) {
	cfg.Duration = cmp.Or(cfg.Duration, 2*time.Minute)
	cfg.Rate = cmp.Or(cfg.Rate, 80)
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
	// Postgres's user passes through.
	if err := os.Chmod(dir, 0o711); err != nil {
		return Report{}, err
	}
	d := &drill{cfg: cfg, dir: dir, links: map[string][]*link{}, processes: map[string]*process{}, hits: map[Kind]int{}, adminAddresses: map[string]string{}}
	d.receiver.ledger = map[Webhook]Receipt{}
	report, err := d.run(ctx)
	wanted := cfg.Keep || (err != nil || !report.Clean()) && ctx.Err() == nil
	if !wanted {
		return report, errors.Join(err, os.RemoveAll(dir))
	}
	if report.Dir = dir; err != nil {
		err = fmt.Errorf("%w (see %s)", err, dir)
	}
	return report, err
}

func (d *drill) run(ctx context.Context) (Report, error) {
	report := Report{Seed: d.cfg.Seed}
	d.say("building")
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
	d.begun = time.Now()
	stopSaying := d.sayProgress(ctx)
	stopJobs := d.runJobs(ctx)
	err = d.strikeAll(ctx, Plan(d.cfg.Seed, d.cfg.Duration, d.cfg.Cluster, d.cfg.Kinds...))
	if err == nil {
		d.end(slices.Concat(writers, customers))
		report.Stalls, err = d.watchStalls(ctx, d.settle)
	}
	stopJobs()
	if err == nil {
		err = errors.Join(d.checkJobs(ctx), d.checkBooks(ctx))
	}
	stopSaying()
	if err != nil {
		return report, err
	}
	d.end(slices.Concat(handlers, relays, admins, senders, platforms))
	stopWebhooks()
	evidence, err := d.collect(ctx)
	if err != nil {
		return report, err
	}
	report.Faults = d.hits
	report.Events = len(evidence.Orders)
	report.Repeats = evidence.repeats(workload.Succeeded)
	report.Commands = len(evidence.Commands)
	report.CommandRepeats = evidence.repeats(workload.Executed)
	report.Jobs = d.jobs
	report.countFeatures(evidence)
	report.Findings = slices.DeleteFunc(append(d.findings(), Judge(evidence)...), func(f Finding) bool {
		return slices.Contains(d.cfg.Ignore, f.Rule)
	})
	for name, p := range d.processes {
		for _, e := range p.unasked() {
			report.Exits = append(report.Exits, fmt.Sprintf("%s at %s: %s: %s", name, e.at.Sub(d.begun).Round(time.Millisecond), e.how, e.lastLine()))
		}
	}
	report.details(evidence)
	return report, nil
}

func (d *drill) clock(process string) string   { return filepath.Join(d.dir, process+".clock") }
func (d *drill) journal(process string) string { return filepath.Join(d.dir, process+".journal") }

func (d *drill) ownerFile() string { return filepath.Join(d.dir, "late-owner") }

// startLateOwner tells the handlers to start the owner of the consumer that has had only a tap.
func (d *drill) startLateOwner() {
	d.say("the owner of %s starts", workload.Late)
	d.ownerStarted.Store(true)
	if err := os.WriteFile(d.ownerFile(), nil, 0o600); err != nil {
		d.note(Finding{Rule: "fault", Text: err.Error()})
	}
}

// strikeAll holds the plan and returns when the last fault has ended.
func (d *drill) strikeAll(ctx context.Context, plan []Fault) error {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() {
		retry.Sleep(ctx, d.cfg.Duration/2)
		d.startLateOwner()
	})
	for _, f := range plan {
		retry.Sleep(ctx, time.Until(d.begun.Add(f.At)))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if d.cfg.Verbose {
			d.say("%s", f)
		}
		d.mu.Lock()
		d.hits[f.Kind]++
		d.mu.Unlock()
		all.Go(func() {
			from := workload.Monotonic()
			if err := d.strike(ctx, f); err != nil && ctx.Err() == nil {
				d.note(Finding{Rule: "fault", Text: fmt.Sprintf("%s: %v", f, err)})
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			d.struck = append(d.struck, struckFault{f, period{from, workload.Monotonic()}})
		})
	}
	retry.Sleep(ctx, time.Until(d.begun.Add(d.cfg.Duration)))
	return ctx.Err()
}

// end ends processes in good order.
func (d *drill) end(names []string) {
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() {
			if err := d.processes[name].end(syscall.SIGTERM); err != nil {
				d.note(Finding{Rule: "shutdown", Text: err.Error()})
			}
		})
	}
	all.Wait()
}

// close leaves no process and no proxy behind.
func (d *drill) close() {
	for _, p := range d.processes {
		_ = p.end(syscall.SIGKILL)
	}
	for _, links := range d.links {
		for _, l := range links {
			l.close()
		}
	}
}

func (d *drill) wiped(from, to time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wipes = append(d.wipes, span{from, to})
}

func (d *drill) note(f Finding) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wrong = append(d.wrong, f)
}

// findings are what the drill itself saw: faults that failed, processes that crashed by themselves.
func (d *drill) findings() []Finding {
	for name, p := range d.processes {
		for _, e := range p.unasked() {
			if e.panic {
				d.note(Finding{Rule: "crash", Text: fmt.Sprintf("%s: %s: %s", name, e.how, e.last)})
			}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.wrong
}
