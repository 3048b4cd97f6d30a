package consume

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/sibling"
)

const (
	connectionCheckInterval = 100 * time.Millisecond // how often a wait for a connection is reconsidered
	minConnectionWait       = 30 * time.Second       // least wait before an event is handed back, even with a shorter AckWait
)

func (r *runner) warnOfSharedConnection() {
	for _, db := range r.sub.Databases {
		if db.Shared() {
			r.log.Warn().Msg("transactional handlers share a single connection and take turns: give their client a pool")
			return
		}
	}
}

// A connection is the database connection that a transactional handler's delivery holds, or its seat in a batch. The zero value
// holds neither.
type connection struct {
	conn   sibling.Connection
	cancel context.CancelFunc
}

func (c *connection) attach(ctx context.Context) context.Context {
	if c.conn == nil {
		return ctx
	}
	return c.conn.Attach(ctx)
}

func (c *connection) release() {
	if c.conn != nil {
		c.conn.Release()
		c.cancel()
		*c = connection{}
	}
}

// connect waits for the batch and the connection that the handler needs, if any. The attempt and its Timeout begin
// afterwards; heartbeats keep the message alive meanwhile. It reports false if the event is to be put back.
func (d *delivery) connect(handlers context.Context) bool {
	db := d.r.sub.database(&d.event)
	if db == nil && d.r.gatherer == nil {
		return true
	}
	ctx, cancel := context.WithCancel(d.event.TraceContext(handlers))
	w := &connectionWait{d: d, began: time.Now(), decided: d.r.pool.decided.Has(d.r.sub.Name, d.event.ID), cancel: cancel}
	if d.r.gatherer == nil {
		w.checkSoon()
		d.connection = connection{db.Acquire(ctx), cancel}
	} else {
		w.seat = d.joinBatch(ctx)
		w.checkSoon()
		w.seat.Await(ctx)
		d.connection = connection{w.seat, cancel}
	}
	slow := w.end()
	got := ctx.Err() == nil
	if slow && got {
		d.r.starvation.gotConnection()
	}
	return got
}

// A connectionWait monitors one wait for a database connection. It uses a timer and no goroutine, because most waits
// end before the first check.
type connectionWait struct {
	d       *delivery
	seat    *gather.Seat // nil unless the event waits in a batch
	began   time.Time
	decided bool // an operator had decided about the event before the wait began
	cancel  context.CancelFunc

	mu    sync.Mutex
	timer *time.Timer // nil once the wait has ended
	slow  bool        // the wait outlasted connectionCheckInterval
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
	if state == gather.Gathering {
		w.d.hurryIfFollowed(w.seat)
	} else {
		if !w.slow && w.d.permit != nil {
			w.d.r.limiter.suspendRate(w.d.permit)
		}
		w.slow = true
	}
	if state == gather.Connecting {
		w.d.r.noteStarvation(connecting)
	} else if w.d.half != nil {
		w.began = time.Now() // handed back, the half would rejoin a full batch, and the bad event would never be alone
	}
	if w.shouldGiveUp() {
		w.cancel()
		return
	}
	w.timer.Reset(connectionCheckInterval)
}

// shouldGiveUp reports whether the event should stop waiting and be handed back.
func (w *connectionWait) shouldGiveUp() bool {
	d, r := w.d, w.d.r
	select {
	case <-r.stopping:
		return true
	default:
	}
	if !w.decided && r.pool.decided.Has(r.sub.Name, d.event.ID) {
		return true
	}
	// Another process may have a free connection, or the one that this wait has picked may never answer.
	return time.Since(w.began) >= max(r.sub.AckWait, minConnectionWait)
}

// onceInboxName names the Once inbox in which the relay can verify the delivery's success, or returns "".
func (d *delivery) onceInboxName() string {
	if db := d.r.sub.database(&d.event); db != nil {
		return db.Inbox()
	}
	if inbox := d.inbox.Load(); inbox != nil {
		return *inbox
	}
	if d.record != nil { // the record may report a success again, without a run of the handler
		return d.record.Inbox
	}
	return ""
}
