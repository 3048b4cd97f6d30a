//go:build full

package tenant_test

import (
	"fmt"
	"testing"
)

// An outcome is the result of a second call that uses the key, id or name of a first.
type outcome string

const (
	repeat  outcome = "counts as a repeat"
	differs outcome = "counts as a repeat, and reports that it differs"
	refused outcome = "is refused"
	apart   outcome = "is kept apart"
	reaches outcome = "reaches what the first call stored"
)

// features states the released behaviour. Where two rows disagree, programs may rely on either.
var features = []struct {
	name string
	try  func(trial) outcome
	// The second call has the same tenant, another or none. Or only the second call has one.
	same, another, none, onlySecond outcome
}{
	{"Write", reuseKey(inGo, written), repeat, refused, repeat, repeat},
	{"write()", reuseKey(inSQL, written), repeat, refused, repeat, repeat},
	{"Write for later", reuseKey(inGo, written, later), repeat, refused, repeat, repeat},
	{"schedule()", reuseKey(inSQL, written, later), repeat, refused, repeat, repeat},
	{"Publish", reuseKey(inGo), repeat, refused, repeat, repeat},
	{"publish()", reuseKey(inSQL), repeat, refused, repeat, repeat},
	{"Publish for later", reuseKey(inGo, later), repeat, refused, repeat, repeat},
	{"publish() for later", reuseKey(inSQL, later), repeat, refused, repeat, repeat},

	// An event that 0.8 has erased has lost its tenant.
	{"Write after an erasure", reuseErasedKey(inGo), differs, differs, differs, differs},
	{"write() after an erasure", reuseErasedKey(inSQL), differs, differs, differs, differs},
	{"Write after an erasure, other id", reuseErasedKey(inGo, otherID), refused, refused, refused, refused},
	{"write() after an erasure, other id", reuseErasedKey(inSQL, otherID), refused, refused, refused, refused},
	{"copy after an erasure, other id", copyMeetsErasedKey(otherID), apart, apart, apart, apart},
	{"copy after an erasure, other type", copyMeetsErasedKey(otherType), apart, apart, apart, apart},

	{"copy of a published event", copyMeetsKey, repeat, apart, repeat, repeat},
	{"written event becomes due", dueWriteMeetsKey, repeat, apart, repeat, repeat},
	{"published event becomes due", duePublishMeetsKey, repeat, apart, repeat, repeat},
	{"key of another outbox", keyOfAnotherOutbox, repeat, apart, repeat, repeat},
	{"Handle", meetNote("single"), repeat, apart, repeat, repeat},
	{"HandleBatch", meetNote("batch"), repeat, apart, repeat, repeat},

	{"Reschedule", reschedule, reaches, refused, reaches, reaches},
	{"Cancel", cancel, reaches, refused, reaches, reaches},

	// A write without a tenant does not replace a tenant's event, but a cancel deletes it.
	{"Debounce", debounce(inGo, written), reaches, apart, apart, reaches},
	{"debounce()", debounce(inSQL, written), reaches, apart, apart, reaches},
	{"Debounce, published", debounce(inGo), reaches, apart, apart, reaches},
	{"debounce(), published", debounce(inSQL), reaches, apart, apart, reaches},
	{"Debounce with a key", debounce(inGo, debounceKey), reaches, apart, apart, reaches},
	{"debounce() with a key", debounce(inSQL, debounceKey), reaches, apart, apart, reaches},
	{"CancelDebounced", cancelDebounced(inGo), reaches, apart, reaches, reaches},
	{"cancel_debounced()", cancelDebounced(inSQL), reaches, apart, reaches, reaches},
	{"CancelDebounced with a key", cancelDebounced(inGo, debounceKey), reaches, apart, reaches, reaches},
	{"cancel_debounced() with a key", cancelDebounced(inSQL, debounceKey), reaches, apart, reaches, reaches},

	// An empty header means no tenant, except in a waiting debounced event.
	{"Write, empty header", reuseKey(inGo, written, emptyHeader), repeat, refused, repeat, repeat},
	{"write(), empty header", reuseKey(inSQL, written, emptyHeader), repeat, refused, repeat, repeat},
	{"Debounce, empty header", debounce(inGo, emptyHeader), reaches, apart, apart, apart},
	{"debounce(), empty header", debounce(inSQL, emptyHeader), reaches, apart, apart, apart},
	{"CancelDebounced, empty header", cancelDebounced(inGo, emptyHeader), reaches, apart, reaches, apart},
	{"cancel_debounced(), empty header", cancelDebounced(inSQL, emptyHeader), reaches, apart, reaches, apart},

	// Only SetRecurring refuses a call without a tenant. A schedule from code follows the latest deploy.
	{"SetRecurring", setRecurring(inGo), reaches, refused, refused, reaches},
	{"recur()", setRecurring(inSQL), reaches, refused, reaches, reaches},
	{"RemoveRecurring", removeRecurring, reaches, refused, reaches, reaches},
	{"Recur", declareRecurring, reaches, reaches, reaches, reaches},

	// A request without a tenant does not find a tenant's saga, but it finds a tenant's command or flow.
	{"Work.ID", executeSaga, repeat, apart, apart, repeat},
	{"command.Write", writeCommand, repeat, refused, repeat, repeat},
	{"Commands.Enqueue", enqueueCommand, repeat, refused, repeat, repeat},
	{"flow Start", startFlow, repeat, refused, repeat, repeat},
	{"flow Get", getFlow, reaches, refused, reaches, reaches},
	{"flow Cancel", cancelFlow, reaches, refused, reaches, reaches},
	{"awaited event", publishToFlow, reaches, apart, reaches, reaches},

	{"webhook endpoint", offerToEndpoint, reaches, apart, apart, apart},
}

func TestEveryFeatureWithTheSameAnotherAndNoTenant(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for i, f := range features {
		for j, c := range []struct {
			first, second string
			want          outcome
		}{{"acme", "acme", f.same}, {"acme", "bolt", f.another}, {"acme", "", f.none}, {"", "acme", f.onlySecond}} {
			t.Run(fmt.Sprintf("%s/%q then %q", f.name, c.first, c.second), func(t *testing.T) {
				t.Parallel()
				got := f.try(trial{world: w, t: t, id: fmt.Sprintf("case-%d-%d", i, j), first: c.first, second: c.second})
				if got != c.want {
					t.Errorf("the second call: got %q, want %q", got, c.want)
				}
			})
		}
	}
}
