package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
)

// A Half is one part of a split batch. Its events use it as their [Request].Key.
type Half struct{ Size int }

// A Result describes one call of a handler.
type Result struct {
	Err   error // the handler's error or panic
	Split bool  // some events run again
}

// ErrUndone is the error of a handler that has rolled back its batch only because single events failed.
var ErrUndone = errors.New("rolled back, because an event of the batch failed")

// errSplit is the result of an event that runs again. As a postponement it can never cost an attempt.
var errSplit = mesh.Postpone(0, errors.New("the event's batch failed and was split"))

// Call adds value to the batch of the seat that ctx carries, and returns the event's result. One of the batch's calls
// runs its handler for all seats. A later call for the same seat only repeats the result.
func Call(ctx context.Context, value any, handler func(context.Context, []*Seat) error) error {
	s := ctx.Value(seatKey{}).(*Seat)
	b := s.batch
	b.g.mu.Lock()
	s.Value = value
	s.called = true
	b.called = append(b.called, s)
	leads := len(b.called) == 1
	b.settleSeatLocked()
	b.g.mu.Unlock()
	if leads {
		<-b.seated
		if len(b.called) == 1 {
			b.run(ctx, handler) // a panic or runtime.Goexit is this event's own
		} else {
			go b.run(ctx, handler)
		}
	}
	<-b.done
	return s.result
}

// run calls the handler and gives each seat its result. ctx is the context of one of the events.
func (b *batch) run(ctx context.Context, handler func(context.Context, []*Seat) error) {
	seats := b.called
	slices.SortFunc(seats, func(a, b *Seat) int { return cmp.Compare(a.position, b.position) })
	ctx, end := b.g.watch(withoutEvent(ctx), seats)
	err := errors.New("the handler panicked or ended its goroutine")
	defer func() {
		if len(seats) > 1 {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}
		end(Result{err, conclude(seats, err, ctx.Err() != nil)})
		close(b.done)
	}()
	returned := handler(ctx, seats)
	if returned != nil { // an error's methods may panic too, as those of a nil pointer do
		_ = returned.Error()
		_ = isPostponement(returned)
	}
	err = returned
}

// withoutEvent hides the trace, the cause and the headers of the event whose context the batch borrows.
func withoutEvent(ctx context.Context) context.Context {
	ctx = trace.ContextWithSpanContext(mesh.WithTraceID(ctx, ""), trace.SpanContext{})
	return lineage.Handling(baggage.ContextWithoutBaggage(ctx), lineage.Cause{}, nil)
}

func isPostponement(err error) bool { return mesh.Postponement(err) != nil }

// conclude gives each seat its result, after the handler has returned err. It reports whether some events run again.
func conclude(seats []*Seat, err error, timedOut bool) (split bool) {
	if len(seats) == 1 {
		seats[0].result = seats[0].Failure()
		if seats[0].result == nil {
			seats[0].result = err
		}
		return false
	}
	postponed := isPostponement(err)
	var again []*Seat
	for _, s := range seats {
		switch own := s.Failure(); {
		case own == nil && err == nil:
		case timedOut: // another event may have used up the time
			again = append(again, s)
		case own != nil:
			s.result = own
		case postponed:
			s.result = err
		default:
			again = append(again, s)
		}
	}
	middle := len(again) / 2
	for _, part := range [][]*Seat{again[:middle], again[middle:]} {
		half := &Half{Size: len(part)}
		for _, s := range part {
			s.result = errSplit
			s.half = half
		}
	}
	return len(again) > 0
}
