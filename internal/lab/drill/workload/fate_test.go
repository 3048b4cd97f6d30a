package workload

import (
	"errors"
	"testing"

	"github.com/google/uuid"

	"jetmesh/mesh"
)

// Whatever handlers do by an event's fate leads to the end that the fate foretells.
func TestFateLeadsToItsEnd(t *testing.T) {
	seen := map[Fate]int{}
	for _, consumer := range []string{Plain, Once, Ordered, Commands} {
		for range 5000 {
			id := uuid.NewString()
			fate := FateOf(consumer, id)
			if fate != FateOf(consumer, id) {
				t.Fatal("the fate of an event changes")
			}
			status, failures := live(fate)
			if status != fate.FinalStatus() || failures != fate.RetryCount() {
				t.Fatalf("%+v ends as %s after %d failures, foretold are %s and %d", fate, status, failures, fate.FinalStatus(), fate.RetryCount())
			}
			if (consumer == Ordered || consumer == Commands) && status != "dispatched" {
				t.Fatalf("%+v of %s blocks what waits for it", fate, consumer)
			}
			fate.Work = 0
			seen[fate]++
		}
	}
	// None, 1 to 3 failures, 1 or 2 panics, for ever, never.
	if len(seen) != 8 {
		t.Errorf("%d kinds of fates: %v", len(seen), seen)
	}
}

// live makes attempts as a mesh does.
func live(fate Fate) (status string, failures int) {
	most := fate.MaxRetries()
	if most == 0 {
		most = MaxRetries
	}
	for attempt := 1; ; attempt++ {
		err := attemptOf(fate, attempt)
		if err == nil {
			return "dispatched", failures
		}
		failures++
		if permanent := (*mesh.PermanentError)(nil); errors.As(err, &permanent) || failures >= most {
			return "failed", failures
		}
	}
}

func attemptOf(fate Fate, attempt int) (err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("panic")
		}
	}()
	return fate.Result(attempt)
}
