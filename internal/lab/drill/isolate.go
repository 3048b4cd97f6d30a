//go:build unix

package drill

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
)

const (
	maxTakeoverTime  = time.Minute
	maxIsolationTime = 90 * time.Second
	// afterDisturbance is what another fault may cost a takeover besides its own time: the standby begins its checks again.
	afterDisturbance = 20 * time.Second
)

// isolatedSubscriber is ordered and transactional, and runs from the drill's start.
var isolatedSubscriber = string(workload.NewSubscriber(workload.Credits, 1))

// An isolation lasts from the cut until another process is active, or until the drill gives up.
type isolation struct {
	process string
	period
}

// isolate cuts the active process of an ordered subscriber off from Postgres, until a standby has taken over. If no
// process is active, the fault does not happen.
func (d *drill) isolate(ctx context.Context, f Fault) (err error) {
	d.servers.postgresFaults.Lock() // the standby needs Postgres
	defer d.servers.postgresFaults.Unlock()
	active := d.activeProcess(ctx, f.Target)
	if active == "" {
		return nil
	}
	links := d.links[active+"/"+postgresServer]
	for _, l := range links {
		l.faults.Lock()
		defer l.faults.Unlock()
		if f.Hard {
			err = errors.Join(err, l.hang())
		} else {
			l.cut()
		}
	}
	from := workload.Monotonic()
	for workload.Monotonic()-from < maxIsolationTime && retry.Sleep(ctx, time.Second) == nil {
		if now := d.activeProcess(ctx, f.Target); now != "" && now != active {
			d.logf("%s has taken %s over, %s after %s was cut off from Postgres", now, f.Target, (workload.Monotonic() - from).Round(time.Second), active)
			break
		}
	}
	d.mu.Lock()
	d.isolations = append(d.isolations, isolation{active, period{from, workload.Monotonic()}})
	d.mu.Unlock()
	for _, l := range links {
		err = errors.Join(err, l.restore())
	}
	return err
}

// activeProcess names the holder of an ordered subscription's lease. It returns "" if that is not known.
func (d *drill) activeProcess(ctx context.Context, subscription string) string {
	lease, _, err := meshaccess.Engine(d.servers.mesh).Ledger.ReadLease(ctx, subscription)
	if err != nil || lease == nil || lease.Released {
		return ""
	}
	return lease.Instance
}

// checkIsolations reports takeovers that took too long. Time that faults of NATS or of a handler have cost does not count.
func (o *oracle) checkIsolations() {
	for _, i := range o.e.Isolations {
		took := i.to - i.from
		for _, f := range o.e.Faults {
			target, _, _ := strings.Cut(f.Target, "/")
			disturbed := period{f.from, f.to + afterDisturbance}
			if (faultDomain(target) == natsServer || slices.Contains(handlers, target)) && disturbed.overlaps(i.period) {
				took -= min(disturbed.to, i.to) - max(disturbed.from, i.from)
			}
		}
		if took > maxTakeoverTime {
			o.addFinding("takeover", "", "%s stayed active for %s without Postgres", i.process, (i.to - i.from).Round(time.Second))
		}
	}
}
