//go:build full

package recovery

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Every test suite truncates its tables. Of the events that are written afterwards, half have numbers below the place where the relay was.
func TestEventsAfterATruncateAreDelivered(t *testing.T) {
	t.Parallel()
	const truncate = `truncate mesh.outbox restart identity`
	for name, restart := range map[string]func(t *testing.T, env *meshtest.Env, stop func()){
		"while the relay works": func(t *testing.T, env *meshtest.Env, _ func()) {
			exec(t, env, truncate)
			env.Write(fixture.Events("orders", 100)...)
		},
		"while it is away": func(t *testing.T, env *meshtest.Env, stop func()) {
			stop()
			exec(t, env, truncate)
			env.Write(fixture.Events("orders", 100)...)
			env.Relay(outbox.RelayConfig{})
		},
		"while a standby takes over": func(t *testing.T, env *meshtest.Env, stop func()) {
			standby, _ := env.Relay(outbox.RelayConfig{})
			exec(t, env, truncate)
			env.Write(fixture.Events("orders", 100)...)
			stop()
			meshtest.Await(t, "the standby", func() bool { return standby.Stats().Active })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var s fixture.Sink
			env.Handle(s.On("orders"))
			_, stop := env.Relay(outbox.RelayConfig{})
			env.Write(fixture.Events("orders", 50)...)
			env.AwaitCount(outbox.StatusDispatched, 50)
			meshtest.Await(t, "the sweep to end", func() bool { return scan[bool](t, env, `select relay_low = 51 from mesh.meta`) })
			restart(t, env, stop)
			env.AwaitCount(outbox.StatusDispatched, 100)
			env.Write(fixture.Events("orders", 110)[100:]...)
			env.AwaitCount(outbox.StatusDispatched, 110)
			if s.Count() != 160 || len(s.Twice()) > 0 {
				t.Errorf("%d events were handled, twice: %v", s.Count(), s.Twice())
			}
		})
	}
}

// handledInOrder handles orders, and tells the events of the aggregate "one".
func handledInOrder(env *meshtest.Env) <-chan string {
	handled := make(chan string, 10)
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "one" {
			handled <- d.ID
		}
		return nil
	})
	env.Handle(sub)
	return handled
}

// A transaction drew its number before the sequence was set right, and commits after that. Younger events of its aggregate wait for it.
func TestEventOfATransactionThatOutlivesARestartOfTheNumbersKeepsItsPlace(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	handled := handledInOrder(env)
	_, stop := env.Relay(outbox.RelayConfig{})
	env.Write(fixture.Events("orders", 50)...)
	env.AwaitCount(outbox.StatusDispatched, 50)
	meshtest.Await(t, "the sweep to end", func() bool { return scan[bool](t, env, `select relay_low = 51 from mesh.meta`) })
	stop()
	exec(t, env, `truncate mesh.outbox restart identity`)
	slow := fixture.Begin(t, env.Pool)
	event := meshtest.Event("orders")
	event.AggregateID = "one"
	late, err := outbox.New(nil).Write(t.Context(), slow, event)
	if err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	next := env.Write(meshtest.Event("orders"))[0].Row
	for next.Seq < 50 { // until the relay has set the sequence right
		next = env.Write(meshtest.Event("orders"))[0].Row
	}
	env.AwaitStatus(next.ID, outbox.StatusDispatched)
	if err := slow.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	younger := env.Write(event)[0].Row
	if first, second := <-handled, <-handled; first != late[0].Row.ID || second != younger.ID {
		t.Errorf("%s and %s were handled, not %s and %s", first, second, late[0].Row.ID, younger.ID)
	}
}

// A large import follows the truncate and rolls back: the next number is beyond the place of the relay, at once.
func TestNumbersThatBeginAnewAndJumpKeepTheOrder(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	handled := handledInOrder(env)
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.Events("orders", 50)...)
	env.AwaitCount(outbox.StatusDispatched, 50)
	exec(t, env, `truncate mesh.outbox restart identity`)
	event := meshtest.Event("orders")
	event.AggregateID = "one"
	older := env.Write(event)[0].Row
	exec(t, env, `select setval('mesh.outbox_seq_seq', 1000)`)
	younger := env.Write(event)[0].Row
	if first, second := <-handled, <-handled; first != older.ID || second != younger.ID {
		t.Errorf("%s and %s were handled, not %s and %s", first, second, older.ID, younger.ID)
	}
}

// A dump whose table meta is younger than its events.
func TestEventsBelowTheLowMarkOfARestoredDumpAreDelivered(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Handle((&fixture.Sink{}).On("orders"))
	env.Write(fixture.Events("orders", 50)...)
	exec(t, env, `update mesh.meta set relay_low = 1000000`)
	exec(t, env, `select setval('mesh.outbox_seq_seq', 2000000)`)
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatched, 50)
	env.Write(fixture.Events("orders", 60)[50:]...)
	env.AwaitCount(outbox.StatusDispatched, 60)
}

// Whatever left them there, far from where a relay looks first.
func TestStrandedEventsAreFoundAndCounted(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	fixture.FillRows(t, env, 30_000, `case when i between 20001 and 20007 then 'pending' else 'dispatched' end`, `null`)
	exec(t, env, `update mesh.outbox set settled_at = now() where status = 'dispatched'`)
	exec(t, env, `update mesh.meta set relay_low = 30001`)
	relay, _ := env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatched, 30_000)
	if s.Count() != 7 {
		t.Errorf("%d events were handled", s.Count())
	}
	promtest.Await(t, relay.Collector(), map[string]float64{`jetmesh_outbox_stranded_total{schema="mesh"}`: 7}) // counted after the rows' change
}

// Events that nobody owns wait where they were found, and doctor and metrics see them.
func TestStrandedEventsThatNobodyOwnsAreSeen(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Write(fixture.Events("orders", 7)...)
	exec(t, env, `update mesh.meta set relay_low = 8`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "them to be seen", func() bool {
		b, err := operator.DefaultSchema.Backlog(t.Context(), env.Pool)
		return err == nil && b.Pending == 7 && b.Tracked[outbox.StatusPending] == 7
	})
}
