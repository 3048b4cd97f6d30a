package cli

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestOperatorSchedulesEventsAndCommands(t *testing.T) {
	t.Parallel()
	o := operated(t)
	m := o.admin.Service.Mesh
	o.Relay(outbox.RelayConfig{})
	o.Handle(command.Bridge(command.Commands{Mesh: m}), mesh.Handle(mesh.RawRoute("mail", "remind"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	const enqueue = " enqueue --subscriber mail --type remind --aggregate-type cart --aggregate-id 42 --payload {} --not-before 1d --key "
	o.expect(exitOK, "is scheduled for", "", "events"+enqueue+"a")
	o.expect(exitOK, "already existed", "", "events"+enqueue+"a")
	o.expect(exitOK, "is scheduled for", "", "events"+enqueue+"b")
	t.Log(o.expect(exitOK, "cart/42", "", "scheduled ls --aggregate-id 42"))
	list := answers[client.EventPage](o, exitOK, "scheduled ls --all --limit 1")[0].Items
	if len(list) != 2 || list[0].IdempotencyKey != "a" {
		t.Fatalf("want 2 scheduled events with the key a first, got %+v", list)
	}
	o.expect(exitUsage, "", "--to", "scheduled move "+list[0].Id)
	o.expect(exitOK, "was cancelled", "", "scheduled cancel "+list[1].Id)
	o.expect(3, "", "no such scheduled event", "scheduled move --to 0s "+list[1].Id)
	o.expect(exitOK, "is due now", "", "scheduled move --to 0s "+list[0].Id)
	o.AwaitCount(outbox.StatusDispatched, 1)

	x := command.NewExecutor(m, command.ExecutorConfig{SweepInterval: 50 * time.Millisecond})
	soon := time.Now().Add(time.Second)
	x.Handle(command.OnRaw("mail", "remind", func(_ context.Context, d command.Delivery[[]byte]) error {
		if !d.NotBefore.Equal(soon) || d.LockedAt.Before(soon) {
			t.Errorf("command %s for %s ran at %s", d.IdempotencyKey, d.NotBefore, d.LockedAt)
		}
		return nil
	}))
	o.Run("executor", x.Run)
	o.expect(exitOK, "is scheduled for", "", "commands"+enqueue+"far")
	if _, err := m.JetStream().Publish(t.Context(), m.Names.CommandSubject("mail", "remind"), []byte(command.CommandID("far"))); err != nil { // a stray hint
		t.Fatal(err)
	}
	if err := outbox.New(o.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
		_, err := command.Write(t.Context(), outbox.New(nil), tx, command.Command{Consumer: "mail", Type: "remind", AggregateType: "cart", AggregateID: "42",
			IdempotencyKey: "soon", Payload: []byte("{}"), NotBefore: soon})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	o.await("succeeded", "commands show "+command.CommandID("soon"))
	o.expect(exitOK, "not before", "", "commands show "+command.CommandID("far"))
	o.expect(exitOK, "is skipped", "", "commands skip "+command.CommandID("far"))
}
