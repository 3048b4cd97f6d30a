package consume

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/retry"
)

const (
	connectionCheckInterval = 100 * time.Millisecond // how often a delivery checks whether to keep waiting
	minConnectionWait       = 30 * time.Second       // shortest wait before a nak, even if AckWait is shorter
	promptStart             = 400 * time.Millisecond // with pauseCheckValidity, within the 2 s after which a pause lets no handler start
)

func (r *runner) warnOfSharedConnection() {
	for _, db := range r.sub.Databases {
		if db.Shared() {
			advice.SingleConnection.Warn(&r.log).Msg("transactional handlers share a single connection and take turns: give their client a pool")
			return
		}
	}
}

// A connection holds what a delivery needs before its handler can run: the database connection of a transactional
// handler, or a seat in a batch. The zero value holds neither.
type connection struct {
	conn handlerdb.Connection
	wait *connectionWait
}

func (c *connection) attach(ctx context.Context) context.Context {
	if c.conn == nil {
		return ctx
	}
	return handlerdb.WithRecall(c.conn.Attach(ctx), c.wait)
}

func (c *connection) release() {
	if c.conn != nil {
		c.conn.Release()
		c.wait.cancel()
		*c = connection{}
	}
}

// A connectionWait monitors one wait for a database connection. It uses a timer and no goroutine, because most waits
// end before the first check.
type connectionWait struct {
	d       *delivery
	seat    *gather.Seat // nil unless the event waits in a batch
	began   time.Time
	decided bool // an operator had already replayed or skipped the event when the wait began
	cancel  context.CancelFunc

	mu    sync.Mutex
	timer *time.Timer // nil once the wait has ended
	ended time.Time
	slow  bool // the wait outlasted connectionCheckInterval
}

func (w *connectionWait) checkSoon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(connectionCheckInterval, w.check)
}

func (w *connectionWait) end() (slow bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	w.ended = time.Now()
	return w.slow
}

func (w *connectionWait) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return
	}
	state, connecting := gather.Connecting, w.began
	if w.seat != nil {
		state, connecting = w.seat.State()
	}
	if state != gather.Gathering {
		if !w.slow && w.d.permit != nil {
			w.d.r.limiter.SuspendRate(w.d.permit)
		}
		w.slow = true
	}
	if state == gather.Connecting {
		w.d.r.noteStarvation(connecting)
	} else if w.d.half != nil {
		// Never time out here. After a nak the events of a split batch would join a full batch again, and the failing
		// event would never be isolated.
		w.began = time.Now()
	}
	if w.shouldGiveUp() {
		w.cancel()
		return
	}
	w.timer.Reset(connectionCheckInterval)
}

// shouldGiveUp reports whether the event should stop waiting and be handed back.
func (w *connectionWait) shouldGiveUp() bool {
	r := w.d.r
	select {
	case <-r.stopping:
		return true
	default:
	}
	if w.isNewlyDecided() {
		return true
	}
	// Give up after a long wait: another process may have a free connection, or the connection chosen for this delivery
	// may never respond.
	return time.Since(w.began) >= max(r.sub.AckWait, minConnectionWait)
}

func (w *connectionWait) isNewlyDecided() bool {
	return !w.decided && w.d.r.pool.decided.Has(w.d.sub.Name, w.d.event.ID)
}

// missedDecision reads the event's record if the watcher may not know of a decision during the wait.
func (w *connectionWait) missedDecision(ctx context.Context) bool {
	return w.d.r.pool.decided.Lags() && w.d.mayBeSuperseded(ctx)
}

// AwaitRate implements [handlerdb.Recall]. Only a repeated run can have waited for an earlier one's note.
func (w *connectionWait) AwaitRate(ctx context.Context) {
	if d := w.d; d.permit != nil && d.mayHaveRun() {
		d.r.limiter.StartAgain(ctx, d.permit, time.Since(d.startedAt))
	}
}

// BeforeNote implements [handlerdb.Recall].
func (w *connectionWait) BeforeNote() { w.d.awaitsNote.Store(true) }

// AfterNote implements [handlerdb.Recall]. Postgres ends a hung run's transaction, but the run keeps its place in the
// pool. So one event's retries could take the whole pool.
func (w *connectionWait) AfterNote(ctx context.Context) error {
	w.d.awaitsNote.Store(false)
	holdsUp := func(hung *delivery) bool { return w.d.lastCall == nil || hung.lastCall != nil } // OnExhausted passes a hung handler
	for w.d.r.hung.has(w.d.event.ID, holdsUp) {
		if err := retry.Sleep(ctx, connectionCheckInterval); err != nil {
			return err
		}
	}
	return nil
}

// IsWithdrawn implements [handlerdb.Recall]. A handler that starts promptly counts as running, and needs no second look.
func (w *connectionWait) IsWithdrawn(ctx context.Context) bool {
	return time.Since(w.ended) > promptStart && (w.isNewlyDecided() || w.missedDecision(ctx) || w.d.r.gate.closed(ctx))
}

// NoteCommitting implements [handlerdb.Recall].
func (w *connectionWait) NoteCommitting() { w.d.committing.Store(true) }
