package guide

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/mesh"
)

func TestTrackerGetsTheFirstAndTheLastFailure(t *testing.T) {
	s := newShop(t)
	var mu sync.Mutex
	got := map[string][]string{} // the errors, by subscriber
	s.Use(TrackErrors(func(_ context.Context, err error, tags map[string]string) {
		mu.Lock()
		defer mu.Unlock()
		got[tags["subscriber"]] = append(got[tags["subscriber"]], err.Error())
		if tags["type"] != OrderPlaced.Type || tags["event_id"] == "" || tags["trace_id"] == "" {
			t.Errorf("got the tags %v", tags)
		}
	}))
	var runs atomic.Int32
	for name, result := range map[string]func(attempt int) error{
		"works":  func(int) error { return nil },
		"fails":  func(attempt int) error { return errors.New([]string{"first", "second", "third"}[attempt-1]) },
		"panics": func(int) error { panic("no customer") },
		"permanent": func(attempt int) error {
			return [...]error{errors.New("first"), mesh.Permanent(ErrBadAddress)}[attempt-1]
		},
		"postpones": func(int) error {
			if runs.Add(1) == 1 {
				return mesh.Postpone(time.Millisecond, ErrMaintenance)
			}
			return nil
		},
	} {
		sub := mesh.Handle(OrderPlaced.Subscriber(name, mesh.FromOldest), func(_ context.Context, d mesh.Delivery[Order]) error {
			return result(d.Attempt)
		})
		sub.MaxAttempts = 3
		s.Handle(sub)
	}
	s.check(PlaceOrder(t.Context(), s.box, order))
	s.Settle()

	want := map[string][]string{
		"fails":     {"first", "third"},
		"panics":    {"panic: no customer", "panic: no customer"},
		"permanent": {"first", ErrBadAddress.Error()},
	}
	mu.Lock()
	defer mu.Unlock()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the tracker got %q, want %q", got, want)
	}
	s.want(`select string_agg(consumer, ' ' order by consumer) from mesh.outbox where status = 'failed'`, "fails panics permanent")
}
