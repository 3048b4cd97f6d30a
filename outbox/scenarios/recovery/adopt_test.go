//go:build full

package recovery

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// waiting are the outcomes that wait to be read under a source id.
func waiting(t *testing.T, m *mesh.Mesh, source string) int {
	t.Helper()
	readers, err := engine.Of(m).Registry.OutcomeReaders(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range readers {
		if r.Source == source {
			return int(r.Pending) + r.AckPending
		}
	}
	t.Fatalf("nobody has ever read the outcomes of %s", source)
	return 0
}

// runOut ends the lease of a relay that has lost it.
func runOut(t *testing.T, env *meshtest.Env) {
	t.Helper()
	exec(t, env, `update mesh.meta set lease_until = null`)
}

// The original ends while outcomes are on the way to it, with a failed event and a key that the stream knows.
func TestAdoptedOutboxGoesOnAsItsOriginal(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, relayFirst := range map[string]bool{"before its relay starts": false, "after its relay has started": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			original := meshtest.New(t)
			var h fixture.Switchable
			m, stopHandler := original.Handle(h.On("orders"))
			stopRelay := fixture.StartRelay(t, original)
			h.Set(mesh.Permanent(errors.New("no")))
			failed := original.Write(meshtest.Event("orders"))[0].Row.ID
			original.AwaitStatus(failed, outbox.StatusFailed)
			h.Set(nil)
			purged := original.Write(fixture.Keyed("first"))[0].Row.ID
			original.AwaitStatus(purged, outbox.StatusDispatched)
			late := original.Write(fixture.Keyed("second"))[0].Row.ID
			original.AwaitStatus(late, outbox.StatusDispatched)
			stopHandler()
			flying := original.Write(meshtest.Event("orders"))[0].Row.ID
			original.AwaitStatus(flying, outbox.StatusDispatching)
			stopRelay()
			_, stopHandler = original.Handle(h.On("orders"))
			fixture.AwaitAcked(t, original, "orders", 4)
			stopHandler()
			former := scan[string](t, original, fixture.SourceID)
			stored := waiting(t, m, former) // an outcome whose ack is slow is stored again
			if stored == 0 {
				t.Fatal("no outcome waits")
			}

			env := original.Copy()
			op := fixture.Operator(env, m)
			original.Handle(h.On("orders"))
			exec(t, env, `delete from mesh.outbox where id in ($1, $2)`, purged, late) // as past their retention
			if relayFirst {
				fixture.StartRelay(t, env)
				env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
				if row, _ := env.Row(flying); row.Status != outbox.StatusDispatching || waiting(t, m, former) != stored {
					t.Errorf("a copy took the outcomes of its original: %+v", row)
				}
				if row := env.AwaitStatus(env.Write(fixture.Keyed("first"))[0].Row.ID, outbox.StatusSkipped); row.DuplicateOf != purged {
					t.Errorf("row %+v; want a duplicate of the purged event", row)
				}
				if present := scan[string](t, env, fixture.SourceID); present == former {
					t.Error("a copy has the source id of its original")
				}
			}
			a := fixture.Adopt(t, op)
			if a.Kept == relayFirst || !slices.Equal(a.Takes, []string{former}) || a.Source != scan[string](t, env, fixture.SourceID) || (a.Source == former) == relayFirst {
				t.Errorf("adoption %+v, the original was %s; want it to take the original's id, and keep it only if no relay ran first", a, former)
			}
			if relayFirst {
				runOut(t, env)
			} else {
				fixture.StartRelay(t, env)
			}
			env.AwaitStatus(flying, outbox.StatusDispatched)
			if n := h.Deliveries(flying); n != 1 {
				t.Errorf("an event that had succeeded ran %d times", n)
			}
			again := env.Write(fixture.Keyed("second"))[0].Row.ID
			env.AwaitStatus(again, outbox.StatusDispatched)
			if h.Deliveries(again) != 1 {
				t.Error("an event in place of one that is purged was not handled")
			}

			if _, err := op.Skip(t.Context(), failed, operator.Action{}); err != nil {
				t.Fatal(err)
			}
			if fixture.Records(t, m)["orders."+failed] != meshtype.RecordSkipped || !fixture.DeadIDs(t, m)["orders."+failed] {
				t.Fatalf("records %v, dead letters %v", fixture.Records(t, m), fixture.DeadIDs(t, m))
			}
			p := fixture.Purger(t, env, time.Millisecond, fixture.Week)
			if err := p.Ledger(t.Context()); err != nil {
				t.Fatal(err)
			}
			if r, d := fixture.Records(t, m), fixture.DeadIDs(t, m); r["orders."+failed] != "" || d["orders."+failed] {
				t.Errorf("not purged: records %v, dead letters %v", r, d)
			}
		})
	}
}

func TestAdoptionIsRefused(t *testing.T) {
	t.Parallel()
	original := meshtest.New(t)
	m := original.NewMesh()
	refused := func(what string, env *meshtest.Env, want string, further ...string) {
		t.Helper()
		if a, err := fixture.Operator(env, m).Adoption(t.Context(), further...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %+v, %v; want %q", what, a, err, want)
		}
	}
	unknown := uuid.NewString()
	older := meshtest.WithPool(t, pgtest.Pool(t, nil))
	refused("no outbox", older, "run `jetmesh migrate up`")
	refused("no relay has ever worked", original, "start one, then adopt", unknown)
	if a := fixture.Adopt(t, fixture.Operator(original, m)); a.Needed() {
		t.Errorf("a copy of a template has something to adopt: %+v", a)
	}
	fixture.StartRelay(t, original)()
	env := original.Copy()
	stop := fixture.StartRelay(t, original)
	refused("the original works, the copy has not begun", env, "its relay is active")
	fixture.StartRelay(t, env)
	refused("the original works", env, "its relay is active")
	stop()

	refused("no id", env, "source must be a UUID", "orders")
	refused("an id that no outbox had", env, "no outbox of that id has had a relay", unknown)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), original.NC)
	fixture.Own(t, other, "bills")
	stop = fixture.StartRelay(t, other)
	other.AwaitStatus(other.Write(meshtest.Event("bills"))[0].Row.ID, outbox.StatusDispatching)
	stop()
	_, stop = other.Handle((&fixture.Sink{}).On("bills"))
	fixture.AwaitAcked(t, other, "bills", 1)
	stop()
	refused("another outbox", env, "belongs to another outbox", scan[string](t, other, fixture.SourceID))

	// Two operators who have seen the same.
	op := fixture.Operator(env, m)
	first, err := op.Adoption(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := op.Adopt(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	if err := op.Adopt(t.Context(), first); err == nil || !strings.Contains(err.Error(), "another adopt came first") {
		t.Errorf("the second one: %v", err)
	}
}

// An outbox may have taken a new id without a note of the former one. Everybody is the user that nats.conf has for it.
func TestFormerIDThatNobodyNotedIsNamed(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	admin := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	relays, handlers := roles.As(admin, mesh.RoleRelay), roles.As(admin, mesh.RoleHandler)
	fixture.Own(t, handlers, "orders")
	stop := fixture.StartRelay(t, relays)
	id := admin.Write(meshtest.Event("orders"))[0].Row.ID
	admin.AwaitStatus(id, outbox.StatusDispatching)
	stop()
	former := scan[string](t, admin, fixture.SourceID)
	exec(t, admin, `update mesh.meta set source_id = gen_random_uuid()`)
	exec(t, admin, `update mesh.meta set original_sources = '{}'`)
	fixture.StartRelay(t, relays)
	handlers.Handle((&fixture.Sink{}).On("orders"))
	fixture.AwaitAcked(t, admin, "orders", 1)
	if a := fixture.Adopt(t, fixture.Operator(admin, admin.NewMesh()), former); !slices.Equal(a.Takes, []string{former}) {
		t.Errorf("adoption %+v; want it to take only the former source", a)
	}
	runOut(t, admin)
	admin.AwaitStatus(id, outbox.StatusDispatched)
	if denied := roles.Denied(); len(denied) > 0 {
		t.Errorf("denied: %q", denied)
	}
}
