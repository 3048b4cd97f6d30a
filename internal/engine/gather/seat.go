package gather

import (
	"context"
	"time"
)

// A Seat is one event's place in a batch. It implements handlerdb.Connection.
type Seat struct {
	Owner any // [Request].Owner
	Value any // the value given to [Call]

	batch    *batch
	position uint64
	called   bool
	failure  error // the batch's mutex failing guards it
	result   error
	half     *Half
}

// Fail makes err the result of the seat's event. nil takes that back.
func (s *Seat) Fail(err error) {
	s.batch.failing.Lock()
	defer s.batch.failing.Unlock()
	s.failure = err
}

// Failure returns the error last given to [Seat.Fail].
func (s *Seat) Failure() error {
	s.batch.failing.Lock()
	defer s.batch.failing.Unlock()
	return s.failure
}

// Await waits until the batch may run. It reports false if ctx ends first.
func (s *Seat) Await(ctx context.Context) bool {
	select {
	case <-s.batch.ready:
		return true
	case <-ctx.Done():
		return false
	}
}

// hurriedWait lets the events that are already starting join a hurried batch.
const hurriedWait = time.Millisecond

// Hurry cuts short the batch's wait for more events.
func (s *Seat) Hurry() {
	b := s.batch
	b.g.mu.Lock()
	defer b.g.mu.Unlock()
	if !b.hurried && b.g.open[b.key] == b && time.Until(b.due) > hurriedWait {
		b.hurried = true
		b.timer.Reset(hurriedWait)
	}
}

// State returns what the seat's batch waits for, and for Connecting since when.
func (s *Seat) State() (State, time.Time) {
	s.batch.g.mu.Lock()
	defer s.batch.g.mu.Unlock()
	return s.batch.state, s.batch.since
}

type seatKey struct{}

// Attach returns a context that carries the seat to [Call], and the batch's connection to the handler.
func (s *Seat) Attach(ctx context.Context) context.Context {
	if s.batch.conn != nil {
		ctx = s.batch.conn.Attach(ctx)
	}
	return context.WithValue(ctx, seatKey{}, s)
}

// Release gives up the seat. If the seat has not called, its batch runs without it.
func (s *Seat) Release() {
	b := s.batch
	b.g.mu.Lock()
	if !s.called {
		b.settleSeatLocked()
	}
	b.taken--
	last := b.taken == 0
	if last {
		b.closeLocked()
	}
	b.g.mu.Unlock()
	if last {
		b.end()
	}
}

// settleSeatLocked records that a pending seat has called or left.
func (b *batch) settleSeatLocked() {
	b.pending--
	if b.pending == 0 && len(b.called) > 0 {
		close(b.seated)
	}
}

// Abandon frees the slot of a batch whose handler does not return, unless as many handlers as there are slots already
// run without one.
func (s *Seat) Abandon() {
	b, g := s.batch, s.batch.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if b.holdsSlot && g.abandoned < cap(g.slots) {
		b.holdsSlot = false
		b.abandoned = true
		g.abandoned++
		<-g.slots
	}
}

// HasResult reports whether the handler has returned.
func (s *Seat) HasResult() bool {
	select {
	case <-s.batch.done:
		return true
	default:
		return false
	}
}

// Alone reports whether the handler was called with this event alone.
func (s *Seat) Alone() bool {
	s.batch.g.mu.Lock()
	defer s.batch.g.mu.Unlock()
	return len(s.batch.called) == 1
}

// Half returns the batch in which the event must run again, or nil if the result of [Call] counts.
func (s *Seat) Half() *Half { return s.half }
