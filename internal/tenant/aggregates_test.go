//go:build full

package tenant_test

import (
	"fmt"
	"testing"

	"github.com/google/uuid"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Each of these meets a key after the writer has committed. The options change the event that comes second.
var lateMeetings = map[string]func(trial, option) outcome{
	"copy of a published event": func(c trial, change option) outcome {
		c.store(inGo, c.event("", written, keyOfCopy))
		return c.copyOf(c.event("", change))
	},
	"written event becomes due":             dueMeets(written),
	"written event becomes due, same id":    dueMeets(written, withoutKey),
	"published event becomes due":           dueMeets(),
	"published event becomes due, same id":  dueMeets(withoutKey),
	"key of another outbox":                 meetInStream,
	"id of a row that was purged meanwhile": meetPurgedID,
}

func dueMeets(options ...option) func(trial, option) outcome {
	return func(c trial, change option) outcome {
		first := c.event("", options...)
		if first.IdempotencyKey == "" {
			first.ID = uuid.NewString()
		}
		second := first
		second.TraceID = c.id
		later(&second)
		change(&second)
		c.store(inGo, second)
		c.store(inGo, first)
		if first.Consumer != "" {
			c.exec(`update mesh.scheduled set not_before = now() where trace_id = $1`)
			c.await(`count(*) = 0 from mesh.scheduled where trace_id = $1 and blocked_by is distinct from 'key'`)
			return apartUnless(c.holds(`count(*) = 0 from mesh.scheduled where trace_id = $1`), repeat)
		}
		c.exec(`update mesh.topic_scheduled set not_before = now() where trace_id = $1`)
		c.await(`count(*) = 0 from mesh.topic_scheduled where trace_id = $1`)
		return apartUnless(c.holds(`count(*) = 0 from mesh.topic_event where trace_id = $1`), repeat)
	}
}

func meetInStream(c trial, change option) outcome {
	other := meshtest.WithPool(c.t, c.other.Pool)
	other.AwaitStatus(other.Write(c.event("", written))[0].Row.ID, outbox.StatusDispatched)
	c.store(inGo, c.event("", written, change))
	c.await(`settled_at is not null from mesh.outbox where idempotency_key = $1`)
	return apartUnless(c.holds(`duplicate_of is not null from mesh.outbox where idempotency_key = $1`), repeat)
}

func meetPurgedID(c trial, change option) outcome {
	id := uuid.NewString()
	withID := func(e *mesh.Event) { e.ID = id }
	c.store(inGo, c.event("", written, withID))
	c.awaitHandlers()
	var seq int64
	c.must(c.Pool.QueryRow(c.t.Context(), `delete from mesh.outbox where id = $1 returning stream_seq`, id).Scan(&seq))
	c.store(inGo, c.event("", written, withID, change))
	c.await(`stream_seq is not null from mesh.outbox where idempotency_key = $1`)
	return apartUnless(c.holds(fmt.Sprintf(`stream_seq = %d from mesh.outbox where idempotency_key = $1`, seq)), repeat)
}

func TestKeyThatIsMetLaterDropsNoOtherAggregatesEvent(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	n := 0
	for name, meet := range lateMeetings {
		for what, change := range map[string]option{"id": otherID, "type": otherType} {
			n++
			id := fmt.Sprint("case-", n)
			t.Run(name+"/another "+what, func(t *testing.T) {
				t.Parallel()
				if got := meet(trial{world: w, t: t, id: id}, change); got != apart {
					t.Errorf("the second event %s", got)
				}
			})
		}
	}
}

// A waiting event may have an explicit key without its tenant.
func TestDebounceJoinsOnlyItsTenantsStoredKey(t *testing.T) {
	t.Parallel()
	c := trial{world: newWorld(t), t: t, id: "stored"}
	send := func(tenant string, options ...option) outcome {
		return c.send(inGo, c.debounced(tenant, append([]option{debounceKey}, options...)))
	}
	send("acme")
	c.exec(`update mesh.topic_scheduled set debounce_key = 'key-' || $1, debounce_former_key = null`)
	if got := send("bolt"); got != apart {
		t.Errorf("another tenant's event %s", got)
	}
	if got := send("acme", otherID); got != reaches {
		t.Errorf("the tenant's event about another aggregate %s", got)
	}
}
