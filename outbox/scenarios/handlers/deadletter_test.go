//go:build full

package handlers

import (
	"errors"
	"net/url"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A dead letter goes only after its replay is acked: where the server did not take the one, or does not let go of the other, the
// dead letter stays, and the same action goes on with it, once.
func TestDeadLetterStaysUntilItsReplayIsAcked(t *testing.T) {
	t.Parallel()
	for name, denied := range map[string]string{
		"message": `publish: { allow: ">", deny: "mesh.replay.>" }`,
		"discard": `publish: { allow: ">", deny: "$JS.API.STREAM.MSG.DELETE.MESH_DEAD" }`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := natstest.Run(t, natsd.Config{ConfigText: []byte(`
				jetstream { max_file_store: 10GB }
				no_auth_user: all
				authorization { users = [
					{ user: all, password: p }
					{ user: cut, password: p, permissions: { ` + denied + ` } }
				] }`), Port: -1})
			connect := func(user string) *nats.Conn {
				u, err := url.Parse(server.URL())
				if err != nil {
					t.Fatal(err)
				}
				u.User = url.UserPassword(user, "p")
				nc, err := mesh.Connect(u.String(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // else the client prints them
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(nc.Close)
				meshtest.Await(t, "a connection", nc.IsConnected)
				return nc
			}
			env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), connect("all"))
			env.Relay(outbox.RelayConfig{})
			var h fixture.Switchable
			h.Set(mesh.Permanent(errors.New("down")))
			m, _ := env.Handle(h.On("orders"))
			id := env.Write(meshtest.Event("orders"))[0].Row.ID
			env.AwaitStatus(id, outbox.StatusFailed)
			letters := func() []meshtype.DeadLetter {
				t.Helper()
				list, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
				if err != nil {
					t.Fatal(err)
				}
				return list
			}
			meshtest.Await(t, "the dead letter", func() bool { return len(letters()) == 1 })
			seq := letters()[0].Seq
			h.Set(nil)
			cut, err := mesh.New(connect("cut"), mesh.Config{Logger: env.Log.Level(5)})
			if err != nil {
				t.Fatal(err)
			}
			a := operator.Action{By: "ada", ID: "job-1"}
			if _, err := fixture.Operator(env, cut).ReplayDead(t.Context(), seq, a); err == nil {
				t.Fatal("replayed")
			}
			if list := letters(); len(list) != 1 || list[0].Seq != seq {
				t.Fatalf("the dead letter is gone: %+v", list)
			}
			_, err = fixture.Operator(env, m).ReplayDead(t.Context(), seq, a)
			late := (*operator.StateError)(nil)
			if err != nil && !errors.As(err, &late) {
				t.Fatalf("again: %v", err)
			}
			row := env.AwaitStatus(id, outbox.StatusDispatched)
			if row.Generation != 1 || h.Deliveries(id) != 2 {
				t.Errorf("generation %d, handled %d times", row.Generation, h.Deliveries(id))
			}
			if list := letters(); err == nil && len(list) != 0 {
				t.Errorf("the dead letter stays: %+v", list)
			}
		})
	}
}

// An interrupted erasure leaves a dead letter beside an erased row. A replay would let the relay publish that row without a payload.
func TestDeadLetterOfAnErasedEventIsNotReplayed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("down")))
	m, _ := env.Handle(h.On("orders"))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	var letters []meshtype.DeadLetter
	meshtest.Await(t, "the dead letter", func() bool {
		letters, _, _ = engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
		return len(letters) == 1
	})
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set payload = '', content_type = $1`, mesh.ErasedContentType); err != nil {
		t.Fatal(err)
	}
	if _, err := fixture.Operator(env, m).ReplayDead(t.Context(), letters[0].Seq, operator.Action{By: "ada"}); !operator.Refused(err) {
		t.Errorf("the replay was not refused: %v", err)
	}
	if row, _ := env.Row(id); row.Generation != 0 {
		t.Errorf("the row is at generation %d", row.Generation)
	}
}
