//go:build full

package command_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestKeyOfAnotherActionIsTaken(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	ctx := t.Context()
	tx, err := db.Pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	write := func(c command.Command) (command.Enqueued, error) { return command.Write(ctx, outbox.New(nil), tx, c) }
	for name, send := range map[string]func(command.Command) (command.Enqueued, error){
		"Write":   write,
		"Enqueue": func(c command.Command) (command.Enqueued, error) { return e.Enqueue(ctx, c) },
	} {
		first := keyed(name)
		first.Headers = map[string]string{"tenant": "acme"}
		if _, err := send(first); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			want   string
			change func(*command.Command)
		}{
			{"another aggregate", func(c *command.Command) { c.AggregateID = "other" }},
			{"another aggregate", func(c *command.Command) { c.AggregateType = "invoice" }},
			{"another tenant", func(c *command.Command) { c.Headers = map[string]string{"tenant": "bolt"} }},
			{"a key of its own", func(c *command.Command) { c.Type = "payment.charge" }},
			{"a key of its own", func(c *command.Command) { c.Consumer = "depot" }},
		} {
			other := first
			c.change(&other)
			got, err := send(other)
			taken, ok := errors.AsType[*outbox.TakenError](err)
			if !ok || taken.Row.ID != command.CommandID(name) || !strings.Contains(err.Error(), c.want) || !slices.Equal(fields(err), []string{"idempotencyKey"}) {
				t.Errorf("%s: got %v, want a TakenError and a FieldError with %q", name, err, c.want)
			}
			if !got.Existed || !got.Differs || got.Command.AggregateID != first.AggregateID {
				t.Errorf("%s, %s: got %+v, want the first command", name, c.want, got)
			}
		}
		first.Payload = []byte("1")
		if got, err := send(first); err != nil || !got.Existed || !got.Differs {
			t.Errorf("%s, another payload: got %+v, %v; want the first command with Differs", name, got, err)
		}
	}

	erased := keyed("erased")
	if _, err := write(erased); err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec(ctx, `update mesh.outbox set payload = '', headers = '{}', content_type = $1`, mesh.ErasedContentType); err != nil {
		t.Fatal(err)
	}
	if got, err := write(erased); err != nil || !got.Existed {
		t.Errorf("a repeat of an erased command: got %+v, %v", got, err)
	}
	if _, err := write(keyed("erased")); !errors.As(err, new(*outbox.TakenError)) {
		t.Errorf("the key of another aggregate's erased command: got %v, want a TakenError", err)
	}
	if err := tx.Commit(ctx); err != nil {
		t.Errorf("the transaction is unusable: %v", err)
	}
}

func TestCommandHasTheContextsTenantUnlessItNamesItsOwn(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	for want, headers := range map[string]map[string]string{"acme": nil, "bolt": {"tenant": "bolt"}, "": {"tenant": ""}} {
		c := keyed("of-" + want)
		c.Headers = headers
		got, err := e.Enqueue(mesh.WithHeader(t.Context(), "tenant", "acme"), c)
		if err := errors.Join(err, writeAs(t, db, "acme", c)); err != nil {
			t.Fatal(err)
		}
		row, _ := db.Row(got.Command.ID)
		if got.Command.Headers["tenant"] != want || row.Headers["tenant"] != want {
			t.Errorf("Enqueue stores the headers %v, and Write's event has %v; want the tenant %q", got.Command.Headers, row.Headers, want)
		}
	}
}
