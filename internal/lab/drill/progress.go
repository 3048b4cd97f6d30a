//go:build unix

package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"jetmesh/internal/retry"
)

// logf writes a progress line.
func (d *drill) logf(format string, args ...any) {
	at := "     -"
	if !d.begun.IsZero() {
		at = fmt.Sprintf("%5.0fs", time.Since(d.begun).Seconds())
	}
	fmt.Fprintf(d.cfg.Progress, "soak %s: %s\n", at, fmt.Sprintf(format, args...))
}

// logProgress writes the event and fault counts periodically, until stop is called.
func (d *drill) logProgress(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	all.Go(func() {
		for {
			retry.Sleep(ctx, progressInterval)
			if ctx.Err() != nil {
				return
			}
			d.mu.Lock()
			faults := 0
			for _, n := range d.faultCounts {
				faults += n
			}
			d.mu.Unlock()
			settled, open, err := d.count(ctx)
			if missing, missingErr := d.openWebhooks(ctx); err == nil && missingErr == nil {
				d.logf("%d events, %d of them unsettled, %d webhooks to come, %d faults", settled+open, open, missing, faults)
			}
		}
	})
	return func() { cancel(); all.Wait() }
}

// awaitEvents waits until events flow. A drill of an idle mesh would pass without proving anything.
func (d *drill) awaitEvents(ctx context.Context) error {
	deadline := time.Now().Add(startTimeout)
	for {
		n, _, err := d.count(ctx)
		if err == nil && n >= minStartEvents {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(deadline) {
			for name, p := range d.processes {
				for _, e := range p.unexpectedExits() {
					err = fmt.Errorf("%s ended (%s): %s", name, e.status, e.logTail) // any one exit is enough to explain the failure
				}
			}
			return fmt.Errorf("drill: the mesh did not begin to work within %s: %d events are settled; %v", startTimeout, n, err)
		}
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}
