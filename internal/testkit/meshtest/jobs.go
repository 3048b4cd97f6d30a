package meshtest

import (
	"strings"
	"sync"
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

// Unordered returns s for independent events.
func Unordered(s mesh.Subscription) mesh.Subscription {
	s.Unordered = true
	return s
}
