package meshtest

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"jetmesh/mesh"
)

var ofJobs sync.Map // the names of the running tests that have called Jobs

// Jobs declares a test's events independent, although [Event] gives them one aggregate. [Env.Handle] then makes all
// subscriptions of the test and its subtests Unordered.
func Jobs(t *testing.T) {
	ofJobs.Store(t.Name(), true)
	t.Cleanup(func() { ofJobs.Delete(t.Name()) })
}

func hasJobs(tb testing.TB) bool {
	test, _, _ := strings.Cut(tb.Name(), "/")
	_, has := ofJobs.Load(test)
	return has
}

var aggregates atomic.Int64

// Separate is like [Event], but the event has an aggregate of its own. So it waits for no other event.
func Separate(consumer string) mesh.Event {
	e := Event(consumer)
	e.AggregateID = "S-" + strconv.FormatInt(aggregates.Add(1), 10)
	return e
}

// SeparateEvents returns n events of [Separate].
func SeparateEvents(consumer string, n int) []mesh.Event {
	events := make([]mesh.Event, n)
	for i := range events {
		events[i] = Separate(consumer)
	}
	return events
}

// Unordered returns s for independent events.
func Unordered(s mesh.Subscription) mesh.Subscription {
	s.Unordered = true
	return s
}
