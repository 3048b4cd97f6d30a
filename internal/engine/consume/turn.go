package consume

import (
	"time"

	"jetmesh/internal/natsx/roster"
)

// A turn is a webhook handler's wait for its endpoint. It is zero for other handlers.
type turn struct {
	awaited bool
	cameAt  time.Time
}

// SetWaiting implements [HeldEvent].
func (d *delivery) SetWaiting(waiting bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.turn.awaited = waiting
	if !waiting {
		d.turn.cameAt = time.Now()
	}
}

// shownRun is currentRun without a webhook's wait for its turn. The wait still counts as busy, since it explains why
// NATS sees no ack.
func (d *delivery) shownRun() (_ roster.Run, found bool) {
	run, found := d.currentRun()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.turn.cameAt.After(run.Since) {
		run.Since = d.turn.cameAt
	}
	return run, found && !d.turn.awaited
}
