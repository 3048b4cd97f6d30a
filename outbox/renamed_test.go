//go:build full

package outbox_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRenamedSchemaIsRefusedUntilItHasItsNameAgain(t *testing.T) {
	t.Parallel()
	ctx, renamed := t.Context(), outbox.Schema("events")
	conn := connect(t, pgtest.Pool(t, meshtest.Migrate).Config().ConnString())
	if _, err := conn.Exec(ctx, `alter schema mesh rename to events`); err != nil {
		t.Fatal(err)
	}
	const remedy = `alter schema "events" rename to "mesh"`
	_, status := renamed.MigrationStatus(ctx, conn)
	for name, err := range map[string]error{"MigrationStatus": status, "ValidateMigrations": renamed.ValidateMigrations(ctx, conn), "Migrate": renamed.Migrate(ctx, conn)} {
		if !errors.As(err, new(*outbox.SchemaError)) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: %v; want a SchemaError that advises %s", name, err, remedy)
		}
	}
	if _, err := conn.Exec(ctx, remedy); err != nil {
		t.Fatal(err)
	}
	if err := outbox.DefaultSchema.ValidateMigrations(ctx, conn); err != nil {
		t.Error(err)
	}
}

func TestConsumerThatWasRenamedWithItsOwnerIsToldToKeepItsName(t *testing.T) {
	t.Parallel()
	env := effects(t)
	m := env.NewMesh()
	if err := m.Place(t.Context(), outbox.OnceRaw(env.Pool, "wallet", mesh.AnyType, effect)); err != nil {
		t.Fatal(err)
	}
	if _, err := operator(env, m).Move(t.Context(), mesh.Move{From: "wallet", To: "purse"}, outbox.MoveOptions{}); err != nil {
		t.Fatal(err)
	}
	err := m.Place(t.Context(), outbox.OnceRaw(env.Pool, "purse", mesh.AnyType, effect))
	if want := `keep consumer wallet in its routes and set Subscription.Name to "purse"`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v; want the advice to %s", err, want)
	}
}

func TestRefillRefusesAnInboxThatWasRestoredToBeforeAMove(t *testing.T) {
	t.Parallel()
	for name, others := range map[string][]string{"rename": nil, "split": {"cards"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, env, service := t.Context(), meshtest.New(t), effects(t)
			inbox := outbox.Database{DB: service.Pool}
			owner := func(name, consumer string) mesh.Subscription {
				sub := outbox.OnceRaw(service.Pool, consumer, mesh.AnyType, effect)
				sub.Name = name
				return sub
			}
			former := []mesh.Subscription{owner("wallet", "credits")}
			for _, consumer := range others {
				former = append(former, owner("wallet", consumer))
			}
			env.Relay(outbox.RelayConfig{})
			m, stop := env.Handle(former...)
			id := env.Write(meshtest.Event("credits"))[0].Row.ID
			env.AwaitStatus(id, outbox.StatusDispatched)
			stop()
			op := operator(env, m)
			if _, err := op.Move(ctx, mesh.Move{From: "wallet", To: "purse", Consumers: []string{"credits"}}, outbox.MoveOptions{Inbox: inbox}); err != nil {
				t.Fatal(err)
			}
			exec(t, service, `delete from mesh.inbox where subscription = 'purse'`) // as the restore does
			refill := func(from time.Time, opts outbox.RefillOptions) (outbox.Refilled, error) {
				return op.RefillWith(ctx, "purse", "credits", from, from.Add(2*time.Hour), opts)
			}
			before := time.Now().Add(-time.Hour)

			if _, err := refill(time.Now().Add(time.Hour), outbox.RefillOptions{}); err != nil {
				t.Errorf("a refill from after the move: %v", err)
			}
			if done, err := refill(before, outbox.RefillOptions{}); err == nil || !strings.Contains(err.Error(), "name the database") || done.Published > 0 {
				t.Errorf("without the inbox: %+v, %v; want a refusal that asks for it", done, err)
			}
			done, err := refill(before, outbox.RefillOptions{Inbox: inbox})
			if err == nil || done.Published > 0 {
				t.Fatalf("with the inbox: %+v, %v; want a refusal", done, err)
			}
			_, remedy, _ := strings.Cut(err.Error(), "`")
			exec(t, service, strings.TrimSuffix(remedy, "`"))
			if done, err := refill(before, outbox.RefillOptions{Inbox: inbox}); err != nil || done.Published != 1 {
				t.Fatalf("after the remedy: %+v, %v; want 1 event sent", done, err)
			}
			_, stop = env.Handle(owner("purse", "credits"))
			awaitAcked(t, env, "purse", eventsInfo(t, env.NC).State.LastSeq)
			stop()
			if n := effectsOf(t, service, id); n != 1 {
				t.Errorf("the event has %d effects, want 1", n)
			}

			// A note that an operator has deleted must not look like one that a restore has lost.
			for _, forget := range []bool{true, false} {
				if _, err := refill(before, outbox.RefillOptions{Inbox: inbox, ForgetNotes: forget}); err != nil {
					t.Errorf("with ForgetNotes %t: %v", forget, err)
				}
			}
		})
	}
}
