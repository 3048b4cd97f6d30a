//go:build full

package recovery

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func TestStandbyWaitsForTheAdoptionOfACopy(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		_, stopActive := env.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		standby, _ := env.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		const state = `select concat_ws(' ', source_id, lease_epoch, lease_holder) from mesh.meta`
		before := scan[string](t, env, state)

		env.SwitchToCopy()
		stopActive()
		time.Sleep(10 * time.Second)
		// A released lease would make the copy look complete.
		if after := scan[string](t, env, state); after != before || standby.Stats().Active {
			t.Fatalf("source, epoch and holder went from %q to %q before the adoption", before, after)
		}

		starting, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Logger: env.Log})
		if err != nil {
			t.Fatal(err)
		}
		if err := starting.Run(t.Context()); !errors.Is(err, outbox.ErrCopy) {
			t.Errorf("a relay that starts on the copy returns %v, want ErrCopy", err)
		}
		sagas, err := saga.NewRelay(saga.RelayConfig{Pool: env.Pool, Logger: env.Log})
		if err != nil {
			t.Fatal(err)
		}
		if err := sagas.Run(t.Context()); !errors.Is(err, outbox.ErrCopy) {
			t.Errorf("a saga relay that starts on the copy returns %v, want ErrCopy", err)
		}

		if a := fixture.Adopt(t, fixture.Operator(env, env.NewMesh())); !a.Kept {
			t.Errorf("adoption %+v; want the copy to keep the source id", a)
		}
		meshtest.Await(t, "the standby to work", func() bool { return standby.Stats().Active })
	})
}

func TestOpenFlowsAreNotMovedToAnotherServerOfTheirImage(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, twin := meshtest.New(t), meshtest.WithPool(t, faketime.Pool(t))
		env.FromImage()
		twin.FromImage()
		fixture.Own(t, env, "flow-join")
		exec(t, env, `insert into mesh.flow (id, definition, aggregate_id, trace_id, state, step, data, progress, history)
			values (gen_random_uuid(), 'join', '1', 't', 'running', 'waiver', '{}', '{}', '[]')`)
		op, move := fixture.Operator(env, env.NewMesh()), mesh.Move{From: "flow-join", To: "joiner"}
		_, err := op.Move(t.Context(), move, operator.MoveOptions{ToInbox: operator.Database{DB: twin.Pool}})
		if err == nil || !strings.Contains(err.Error(), "has open flows") {
			t.Fatalf("moving to the other server: got %v, want a refusal", err)
		}
		same := pgtest.Reopen(t, env.Pool, func(*pgx.ConnConfig) {})
		if _, err := op.Move(t.Context(), move, operator.MoveOptions{ToInbox: operator.Database{DB: same}}); err != nil {
			t.Errorf("moving within the database: %v", err)
		}
	})
}

func TestLostSourceIsNotThatOfAnotherServerOfTheImage(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, twin := meshtest.New(t), meshtest.WithPool(t, faketime.Pool(t))
		env.FromImage()
		twin.FromImage()
		_, stop := env.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		lostSource := func(of *meshtest.Env) string {
			exec(t, of, `delete from mesh.meta`)
			conn, err := of.Pool.Acquire(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Release()
			source, err := operator.DefaultSchema.LostSource(t.Context(), conn.Conn(), env.NewMesh())
			if err != nil {
				t.Fatal(err)
			}
			return source
		}
		if got := lostSource(twin); got != "" {
			t.Errorf("the other server takes %s, the id of a working outbox", got)
		}
		want := scan[string](t, env, fixture.SourceID)
		stop()
		if got := lostSource(env); got != want {
			t.Errorf("just after its relay has stopped, the outbox finds %q, want %s", got, want)
		}
	})
}
