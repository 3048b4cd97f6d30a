//go:build full

package doctor_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSweepingSettledDeadLettersClearsTheWarning(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	roles := meshtest.StartFirstReleaseRoles(t) // the relay needs no new right
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	relay := roles.As(env, mesh.RoleRelay)
	_, stop := relay.Relay(outbox.RelayConfig{})
	var fixed atomic.Bool
	handler := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if fixed.Load() {
			return nil
		}
		return mesh.Permanent(errors.New("no template"))
	})
	roles.As(env, mesh.RoleHandler).Handle(handler)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, w := range env.Write(meshtest.Event("orders"), meshtest.Event("orders")) {
		ids = append(ids, env.AwaitStatus(w.Row.ID, outbox.StatusFailed).ID)
	}
	awaitLetters := func(n int) (letters []meshtype.DeadLetter) {
		t.Helper()
		stop() // a relay sweeps at its start
		_, stop = relay.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "dead letters to go", func() bool {
			letters, _, err = engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
			return err == nil && len(letters) == n
		})
		return letters
	}

	op := operator.Operator{DB: env.Pool, Mesh: m}
	if _, err := op.Replay(t.Context(), ids[0], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "a second dead letter of one event", func() bool {
		letters, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
		return err == nil && len(letters) == 3
	})
	env.AwaitStatus(ids[0], outbox.StatusFailed)
	for url, want := range map[string]string{roles.URL(mesh.RoleAdmin): "2 events, the oldest for", roles.URL(mesh.RoleHandler): "3, the oldest for"} { // a handler may not read them
		_, by := examine(t, doctor.Config{ConnectNATS: connect(url), Timeout: meshtest.Patience})
		expect(t, by, "dead_letters", doctor.Warning, want)
	}

	fixed.Store(true)
	if _, err := op.Replay(t.Context(), ids[0], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(ids[0], outbox.StatusDispatched)
	if left := awaitLetters(1); left[0].ID != ids[1] {
		t.Fatalf("got dead letters %+v, want only that of the failed event %s", left, ids[1])
	}
	if _, err := op.Skip(t.Context(), ids[1], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	awaitLetters(0)
	_, by := examine(t, doctor.Config{ConnectNATS: connect(roles.URL(mesh.RoleAdmin)), Timeout: meshtest.Patience})
	expect(t, by, "dead_letters", doctor.OK, "none")

	if _, err := op.Replay(t.Context(), ids[1], operator.Action{}); err != nil { // the row is enough for it
		t.Fatal(err)
	}
	env.AwaitStatus(ids[1], outbox.StatusDispatched)
}
