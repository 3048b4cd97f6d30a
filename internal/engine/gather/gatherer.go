package gather

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/engine/handlerdb"
)

// A Gatherer forms the batches of one subscription. It is safe for concurrent use.
type Gatherer struct {
	slots chan struct{} // holds a value for each batch that is connecting or running
	watch Watcher

	mu        sync.Mutex
	open      map[any]*batch // by [Request].Key, the batches that take further events
	abandoned int            // batches whose handler still runs without a slot
}

// A Watcher observes one call of a handler. It returns the handler's context, and a function that gets the result.
type Watcher func(ctx context.Context, seats []*Seat) (_ context.Context, end func(Result))

// New returns a gatherer that runs at most calls handlers at once.
func New(calls int, watch Watcher) *Gatherer {
	return &Gatherer{slots: make(chan struct{}, calls), watch: watch, open: map[any]*batch{}}
}

// A Request asks for a seat.
type Request struct {
	Key      any                // comparable; events of one key share batches
	Size     int                // the most events in a batch
	Wait     time.Duration      // how long the first event waits for others
	Database handlerdb.Database // nil if the handler needs no connection
	Position uint64             // orders the batch's events
	Owner    any                // for the [Watcher]
}

// A batch is the events that one call of a handler gets.
type batch struct {
	g      *Gatherer
	key    any
	size   int
	due    time.Time            // the end of the request's Wait
	timer  *time.Timer          // fires when the batch stops waiting for events
	cancel context.CancelFunc   // ends prepare
	ready  chan struct{}        // closed when prepare has ended
	conn   handlerdb.Connection // set before ready is closed
	seated chan struct{}        // closed when no seat is pending any longer, if one has called
	done   chan struct{}        // closed when the seats have their results

	failing sync.Mutex // a handler may fail events from several goroutines

	// The gatherer's mutex guards the rest.
	hurried   bool
	state     State
	since     time.Time // when the state Connecting began
	holdsSlot bool
	abandoned bool
	taken     int     // seats that are not released
	pending   int     // seats that have neither called nor been released
	called    []*Seat // seats that wait for the handler
}

// A State says what a batch waits for.
type State int

const (
	Gathering  State = iota // more events
	Queued                  // a slot
	Connecting              // a database connection
	Ready
)

// Join takes a seat in the open batch of the request's key, or in a new batch. A new batch acquires its connection with
// the values of ctx. The caller must release the seat.
func (g *Gatherer) Join(ctx context.Context, r Request) *Seat {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.open[r.Key]
	if b == nil {
		b = &batch{
			g: g, key: r.Key, size: r.Size, due: time.Now().Add(r.Wait), timer: time.NewTimer(r.Wait),
			ready: make(chan struct{}), seated: make(chan struct{}), done: make(chan struct{}),
		}
		ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
		g.open[r.Key] = b
		go b.prepare(ctx, r.Database) // the last Release waits for it
	}
	b.taken++
	b.pending++
	if b.taken == b.size {
		b.closeLocked()
		b.timer.Reset(0)
	}
	return &Seat{Owner: r.Owner, batch: b, position: r.Position}
}

// closeLocked stops the batch from taking further events.
func (b *batch) closeLocked() {
	if b.g.open[b.key] == b {
		delete(b.g.open, b.key)
	}
}

// prepare waits for the batch's events, slot and connection. ctx ends when no seat is left.
func (b *batch) prepare(ctx context.Context, db handlerdb.Database) {
	defer close(b.ready)
	defer b.timer.Stop()
	select {
	case <-b.timer.C:
		b.enter(Queued)
	case <-ctx.Done():
		return
	}
	select {
	case b.g.slots <- struct{}{}:
		b.enter(Connecting)
	case <-ctx.Done():
		return
	}
	if db != nil {
		b.conn = db.Acquire(ctx)
	}
	b.enter(Ready)
}

func (b *batch) enter(s State) {
	b.g.mu.Lock()
	defer b.g.mu.Unlock()
	b.state = s
	switch s {
	case Connecting:
		b.holdsSlot = true
		b.since = time.Now()
	case Ready:
		b.closeLocked()
	}
}

// end frees the connection and the slot of a batch that has no seat left.
func (b *batch) end() {
	b.cancel()
	<-b.ready
	if b.conn != nil {
		b.conn.Release()
	}
	b.g.mu.Lock()
	defer b.g.mu.Unlock()
	if b.abandoned {
		b.g.abandoned--
	} else if b.holdsSlot {
		<-b.g.slots
	}
	b.holdsSlot = false
}

// Running returns the number of batches that hold a slot or were abandoned.
func (g *Gatherer) Running() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.slots) + g.abandoned
}
