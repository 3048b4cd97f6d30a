//go:build unix

package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"jetmesh/internal/retry"
)

// say writes a line of progress.
func (d *drill) say(format string, args ...any) {
	at := "     -"
	if !d.begun.IsZero() {
		at = fmt.Sprintf("%5.0fs", time.Since(d.begun).Seconds())
	}
	fmt.Fprintf(d.cfg.Progress, "soak %s: %s\n", at, fmt.Sprintf(format, args...))
}

// sayProgress says how it goes until stop is called.
func (d *drill) sayProgress(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	all.Go(func() {
		for {
			retry.Sleep(ctx, progressEvery)
			if ctx.Err() != nil {
				return
			}
			d.mu.Lock()
			faults := 0
			for _, n := range d.hits {
				faults += n
			}
			d.mu.Unlock()
			settled, open, err := d.count(ctx)
			if missing, missingErr := d.missingWebhooks(ctx); err == nil && missingErr == nil {
				d.say("%d events, %d of them unsettled, %d with webhooks to come, %d faults", settled+open, open, len(missing), faults)
			}
		}
	})
	return func() { cancel(); all.Wait() }
}

// awaitEvents waits until events flow. A drill of an idle mesh would pass without proving anything.
func (d *drill) awaitEvents(ctx context.Context) error {
	deadline := time.Now().Add(beginWithin)
	for {
		n, _, err := d.count(ctx)
		if err == nil && n >= beginWhenEvents {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(deadline) {
			for name, p := range d.processes {
				for _, e := range p.unasked() {
					err = fmt.Errorf("%s ended (%s): %s", name, e.how, e.last) // one says enough
				}
			}
			return fmt.Errorf("drill: the mesh did not begin to work within %s: %d events are settled; %v", beginWithin, n, err)
		}
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}
