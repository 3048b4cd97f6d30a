//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const waitingPayloads = `select coalesce(string_agg(convert_from(payload, 'UTF8'), ' ' order by payload), '')
	from (select payload from mesh.scheduled union all select payload from mesh.topic_scheduled) s`

func cancelWith[Tx any](ctx context.Context, box outbox.Client[Tx], e mesh.Event) (n int, err error) {
	err = box.InTx(ctx, func(ctx context.Context, tx Tx) (err error) {
		n, err = box.CancelDebounced(ctx, tx, e)
		return err
	})
	return n, err
}

func TestCancelDebouncedKeepsAnEditFromFollowingItsDelete(t *testing.T) {
	t.Parallel()
	for _, consumer := range []string{"search", ""} {
		t.Run("for "+consumer, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			box := outbox.New(env.Pool)
			write := func(events ...mesh.Event) {
				t.Helper()
				_, err := fixture.SendWith(t.Context(), box, events...)
				requireNoError(t, err)
			}
			edit := func(aggregate string, n int, key string) mesh.Event {
				return debounced(consumer, aggregate, n, mesh.Debounce{Quiet: time.Hour, Key: key})
			}
			write(edit("1", 0, ""), edit("2", 0, "k"))
			// A write after the latest time takes the key off its row, which the relay has yet to move.
			exec(t, env, `update mesh.scheduled set debounce_until = now(); update mesh.topic_scheduled set debounce_until = now()`)
			write(edit("1", 1, ""), edit("2", 2, "k"))
			write(edit("1", 1, ""), edit("2", 2, "k"), edit("1", 1, "title"))
			otherType, otherAggregate, reminder := edit("1", 3, ""), edit("1", 4, ""), debounced(consumer, "1", 5, mesh.Debounce{})
			otherType.Type = "clock.wound"
			otherAggregate.AggregateType = "watch"
			reminder.NotBefore = time.Now().Add(time.Hour)
			write(otherType, otherAggregate, reminder)
			write(debounced("mail", "1", 6, mesh.Debounce{Quiet: time.Hour}))

			byAggregate := debounced(consumer, "1", 0, mesh.Debounce{})
			for _, want := range []int{3, 0} {
				n, err := cancelWith(t.Context(), box, byAggregate)
				if n != want || err != nil {
					t.Errorf("by aggregate: %d, %v, want %d", n, err, want)
				}
			}
			requireText(t, env.Pool, waitingPayloads, "2 2 3 4 5 6")
			byKey := mesh.Event{Consumer: consumer, Type: fixture.Tick.Type, Debounce: mesh.Debounce{Key: "k"}}
			n, err := cancelWith(t.Context(), outbox.NewSQL(sqlOn(t, env)), byKey)
			if n != 2 || err != nil {
				t.Errorf("by key: %d, %v", n, err)
			}
			requireText(t, env.Pool, `select mesh.cancel_debounced(nullif('`+consumer+`', ''), 'clock.ticked', 'watch', '1')::text`, "1")
			requireText(t, env.Pool, waitingPayloads, "3 5 6")

			_, err = cancelWith(t.Context(), box, mesh.Event{Type: fixture.Tick.Type, AggregateID: "1"})
			if !errors.As(err, new(*mesh.FieldError)) {
				t.Errorf("without an aggregate type: %v", err)
			}
			_, err = env.Pool.Exec(t.Context(), `select mesh.cancel_debounced(null, 'clock.ticked')`)
			if !strings.Contains(fmt.Sprint(err), "aggregate_type is empty") {
				t.Errorf("without an aggregate or a key: %v", err)
			}
		})
	}
}

func TestChangeThatIsNotAllowedIsNotCalledTooLate(t *testing.T) {
	t.Parallel()
	const policies = `alter table TABLE_ enable row level security; create policy reads on TABLE_ for select using (true)`
	for name, c := range map[string]struct{ consumer, table, harm, cause string }{
		"written":   {"mail", "mesh.scheduled", policies, "row-level security"},
		"published": {"", "mesh.topic_scheduled", policies, "row-level security"},
		"no grant":  {"", "mesh.topic_scheduled", `revoke update, delete on TABLE_ from ROLE`, "topic_scheduled"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, ctx := meshtest.New(t), t.Context()
			e := debounced(c.consumer, "1", 1, mesh.Debounce{Quiet: time.Hour})
			written, err := fixture.SendWith(ctx, outbox.New(env.Pool), e)
			requireNoError(t, err)
			role := "service_" + env.Pool.Config().ConnConfig.Database
			exec(t, env, strings.NewReplacer("ROLE", role, "TABLE_", c.table).Replace(
				`create role ROLE; grant usage on schema mesh to ROLE; grant all on all tables in schema mesh to ROLE;`+c.harm))
			box := outbox.New(pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role }))
			id := written[0].Row.ID
			for call, change := range map[string]func(context.Context, pgx.Tx) error{
				"Cancel":     func(ctx context.Context, tx pgx.Tx) error { return box.Cancel(ctx, tx, id) },
				"Reschedule": func(ctx context.Context, tx pgx.Tx) error { return box.Reschedule(ctx, tx, id, time.Now()) },
				"CancelDebounced": func(ctx context.Context, tx pgx.Tx) error {
					_, err := box.CancelDebounced(ctx, tx, e)
					return err
				},
			} {
				err := box.InTx(ctx, change)
				if errors.Is(err, outbox.ErrNotScheduled) || !strings.Contains(fmt.Sprint(err), c.cause) {
					t.Errorf("%s returns %v, want %q", call, err, c.cause)
				}
			}
			err = box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return box.Cancel(ctx, tx, "unknown") })
			if !errors.Is(err, outbox.ErrNotScheduled) {
				t.Errorf("an unknown key: %v", err)
			}
		})
	}
}

// The relay holds the row when the cancel begins, so the cancel sees the event and deletes nothing.
func TestCancelThatLosesToTheRelayIsTooLate(t *testing.T) {
	t.Parallel()
	env, ctx := meshtest.New(t), t.Context()
	box, e := outbox.New(env.Pool), debounced("mail", "1", 1, mesh.Debounce{Quiet: time.Hour})
	written, err := fixture.SendWith(ctx, box, e)
	requireNoError(t, err)
	relay, err := connect(t, env.Pool.Config().ConnString()).Begin(ctx)
	requireNoError(t, err)
	_, err = relay.Exec(ctx, `delete from mesh.scheduled`)
	requireNoError(t, err)
	byID, byAggregate := make(chan error, 1), make(chan string, 1)
	go func() { byID <- outbox.DefaultSchema.Cancel(ctx, env.Pool, written[0].Row.ID) }()
	go func() {
		n, err := cancelWith(ctx, box, e)
		byAggregate <- fmt.Sprint(n, err)
	}()
	meshtest.Await(t, "both cancels to wait", func() bool {
		return scan[int](t, env, `select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`) == 2
	})
	requireNoError(t, relay.Commit(ctx))
	err, got := fixture.Take(t, byID), fixture.Take(t, byAggregate)
	if !errors.Is(err, outbox.ErrNotScheduled) || got != "0 <nil>" {
		t.Errorf("by id: %v; by aggregate: %s", err, got)
	}
}
