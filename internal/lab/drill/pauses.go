//go:build unix

package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

const (
	maxPauseDelay = 2 * time.Second
	recoveryTime  = 5 * time.Second // time that a process needs to reconnect after a fault
)

// A pause lasts from when it was confirmed to when the resume was requested.
type pause struct {
	subscription string
	period
}

// pause pauses a subscription for f.For, then resumes it. If NATS is unavailable, the pause may not happen.
func (d *drill) pause(ctx context.Context, f Fault) error {
	m := d.servers.mesh
	request, cancel := context.WithTimeout(ctx, 5*time.Second)
	// The pause also ends by itself, in case a request that timed out arrives after the resume.
	_, err := engine.Of(m).Registry.PauseSubscription(request, f.Target, time.Now().Add(f.For+20*time.Second), "")
	cancel()
	if err == nil {
		from := workload.Monotonic()
		retry.Sleep(ctx, f.For)
		d.mu.Lock()
		d.pauses = append(d.pauses, pause{f.Target, period{from, workload.Monotonic()}})
		d.mu.Unlock()
	}
	ctx, cancel = context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for ; ctx.Err() == nil; retry.Sleep(ctx, 250*time.Millisecond) {
		request, cancel := context.WithTimeout(ctx, 30*time.Second)
		_, err = engine.Of(m).Registry.ResumeSubscription(request, f.Target)
		cancel()
		if err == nil {
			return nil
		}
		if d.cfg.Verbose {
			d.logf("resume %s: %v", f.Target, err)
		}
	}
	return fmt.Errorf("drill: resume %s: %w", f.Target, err)
}

// checkPauses reports handlers that began more than two seconds into a pause. It excuses a process if a fault may have
// delayed the pause's notification, or a handler that was started in time.
func (o *oracle) checkPauses() {
	for _, entry := range o.e.Journal {
		if entry.Kind != workload.Begin {
			continue
		}
		for _, p := range o.e.Pauses {
			if entry.At <= p.from+maxPauseDelay || entry.At >= p.to || o.orders[entry.EventID].Consumer != p.subscription {
				continue
			}
			excuses := func(f injectedFault) bool {
				return f.overlaps(period{p.from - recoveryTime, entry.At}) && canDelay(f.Fault, entry.Process, p.subscription)
			}
			if !slices.ContainsFunc(o.e.Faults, excuses) {
				o.addFinding("pause", entry.EventID, "began in %s, %s into a pause of %s", entry.Process, entry.At-p.from, p.subscription)
			}
		}
	}
}

// canDelay reports whether a fault can hold up a process's work for a subscription.
func canDelay(f Fault, process, subscription string) bool {
	target, server, _ := strings.Cut(f.Target, "/")
	switch {
	case f.Kind == Failover: // freezes all handlers
		return true
	case f.Kind == Isolate, f.Kind == Vanish && target != process, target == postgresServer || target == process && server == postgresServer:
		return subscription == workload.Once
	case target == process:
		return server == natsServer || f.Kind == Stop || f.Kind == Vanish
	}
	return faultDomain(target) == natsServer && f.Kind != Full
}
