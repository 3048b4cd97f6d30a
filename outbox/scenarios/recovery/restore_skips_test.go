//go:build full

package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSkipAfterARemovalHoldsForTheNextOwner(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for _, name := range []string{"orders", "heir"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			fixture.Own(t, env, "orders")
			env.Relay(outbox.RelayConfig{})
			written := env.Write(fixture.Events("orders", 2)...)
			env.AwaitCount(outbox.StatusDispatching, 2)
			m := env.NewMesh()
			requireNoError(t, engine.Of(m).Registry.RemoveSubscription(t.Context(), "orders", meshtype.RemoveOptions{Force: true}))
			_, err := fixture.Operator(env, m).Skip(t.Context(), written[0].Row.ID, operator.Action{})
			requireNoError(t, err)

			var got fixture.Sink
			next := got.On("orders")
			next.Name = name
			if name == "heir" {
				requireNoError(t, engine.Of(m).Registry.Inherit(t.Context(), name, "orders", false))
			}
			env.Handle(next)
			env.AwaitStatus(written[1].Row.ID, outbox.StatusDispatched)
			fixture.AwaitAcked(t, env, name, 2)
			if got.Has(written[0].Row.ID) {
				t.Error("the skipped event was handled")
			}
		})
	}
}

// The row has lost the outcome, and no owner is left to report it again.
func TestRemovedOwnersSuccessDoesNotPreventASkip(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stop := env.Handle(fixture.QuickRetries(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 1 {
			return errors.New("not yet")
		}
		return nil
	})))
	id := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched).ID
	stop()
	stopRelay()
	m := env.NewMesh()
	requireNoError(t, engine.Of(m).Registry.RemoveSubscription(t.Context(), "orders", meshtype.RemoveOptions{Force: true}))
	exec(t, env, `update mesh.outbox set status = 'dispatching', settled_at = null`)
	if row, err := fixture.Operator(env, m).Skip(t.Context(), id, operator.Action{}); err != nil || row.Status != outbox.StatusSkipped {
		t.Errorf("the event is %q; error %v", row.Status, err)
	}
}

func TestSkipsOutlastARestoreOfNATS(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	st := newStore(t)
	env := st.env
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopHandler := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(10*time.Minute, errors.New("not yet"))
	}))
	replaced := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed).ID
	stopHandler()
	skipped := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatching).ID
	stopRelay()
	backup := filepath.Join(t.TempDir(), "backup")
	st.spoil(t, func() error { return os.CopyFS(backup, os.DirFS(st.dir)) })

	m := env.NewMesh()
	op := fixture.Operator(env, m)
	meshtest.Await(t, "NATS to be back", func() bool {
		_, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", skipped)
		return err == nil
	})
	if _, err := op.Skip(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	replacement, err := meshtest.Replace(t.Context(), op, replaced, operator.Edit{Payload: []byte("10")}, operator.Action{})
	if err != nil {
		t.Fatal(err)
	}
	st.spoil(t, func() error { return errors.Join(st.wipe(), os.CopyFS(st.dir, os.DirFS(backup))) })

	env.Relay(outbox.RelayConfig{})
	for _, id := range []string{skipped, replaced} {
		meshtest.Await(t, "the record of the skip", func() bool {
			rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id)
			return err == nil && rec != nil && rec.Status == meshtype.RecordSkipped && rec.Generation == 1
		})
	}
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.AwaitStatus(replacement.ID, outbox.StatusDispatched)
	if s.Count() != 1 {
		t.Errorf("%d events were handled, want only the replacement", s.Count())
	}
	if row, _ := env.Row(replaced); row.Status != outbox.StatusSkipped || row.ReplacedBy() != replacement.ID {
		t.Errorf("the original is %s and replaced by %q", row.Status, row.ReplacedBy())
	}
}

// A restored NATS gives out an attempt's number again.
func TestSuccessOfASkippedEventIsLoggedBesideAFailureWithItsNumber(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.StartRelay(t, env)
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no"))
	}))
	id := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed).ID
	if _, err := fixture.Operator(env, m).Skip(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	fixture.Settle(t, env, "late", wire.Outcome{EventID: id, Attempt: 1, StreamSeq: 1, StartedAt: time.Now(), PublishedAt: time.Now()})
	meshtest.Await(t, "both attempts in the log", func() bool {
		_, attempts := env.Row(id)
		return len(attempts) == 2
	})
}
