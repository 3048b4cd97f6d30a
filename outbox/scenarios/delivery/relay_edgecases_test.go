//go:build full

package delivery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// While a sweep waits for a locked row, a late one comes where the sweep has already passed: left
// untracked below meta.relay_low, no relay would find it again.
func TestLateRowIsNotPassedByARunningSweep(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	fixture.Own(t, env, "orders")
	env.Relay(outbox.RelayConfig{})
	const lost = `select exists (select from mesh.outbox, mesh.meta where seq < relay_low and tracked_status is null and status in ('pending', 'dispatching'))`
	var late []outbox.Written
	var slow, stranger pgx.Tx
	for { // until the row is held before a sweep came by
		first := env.Write(meshtest.Event("orders"))[0].Row.ID
		slow = fixture.Begin(t, env.Pool)
		var err error
		if late, err = outbox.New(nil).Write(t.Context(), slow, fixture.Apart("orders")); err != nil {
			t.Fatal(err)
		}
		env.Write(meshtest.Event("orders"))
		env.AwaitStatus(first, outbox.StatusDispatching)
		stranger = fixture.LockRow(t, env, first)
		if scan[bool](t, env, `select tracked_status is null from mesh.outbox where id = $1`, first) {
			break
		}
		fixture.Rollback(t, stranger)
		fixture.Rollback(t, slow)
	}
	fixture.AwaitBlocked(t, env, "set tracked_status = o.status")
	if err := slow.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(200 * time.Millisecond) // many looks into the gaps
	fixture.Rollback(t, stranger)
	meshtest.Await(t, "a sweep to pass by the late row", func() bool {
		if scan[bool](t, env, lost) {
			t.Fatal("an unsettled row below relay_low is not tracked")
		}
		return scan[bool](t, env, `select relay_low > $1 from mesh.meta`, late[0].Row.Seq)
	})
	if row := env.AwaitStatus(late[0].Row.ID, outbox.StatusDispatching); !scan[bool](t, env, `select tracked_status is not null from mesh.outbox where id = $1`, row.ID) {
		t.Errorf("the late row is not tracked: %+v", row)
	}
}

func TestOutcomeThatCannotBeStoredKeepsNoOtherFromSettling(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.Own(t, env, "orders")
	relay, _ := env.Relay(outbox.RelayConfig{})
	for name, c := range map[string]struct {
		instance string
		poison   wire.Outcome
	}{
		"NUL in the instance":    {"a\x00b", wire.Outcome{Attempt: 1}},
		"NUL in the code":        {"a", wire.Outcome{Attempt: 1, Code: "a\x00", Message: "b\x00"}},
		"attempt beyond int4":    {"a", wire.Outcome{Attempt: 1 << 40}},
		"negative attempt":       {"a", wire.Outcome{Attempt: -1 << 40}},
		"generation beyond int4": {"a", wire.Outcome{Generation: 1 << 40, Attempt: 1}},
		"retries beyond int4":    {"a", wire.Outcome{Attempt: 1, Code: "error", RetryCount: 1 << 40}},
		"sequence beyond int8":   {"a", wire.Outcome{Attempt: 1, StreamSeq: 1 << 63}},
		"no event":               {"a", wire.Outcome{EventID: "nobody", Attempt: 1}},
	} {
		w := env.Write(meshtest.Event("orders"), meshtest.Event("orders"))
		together, apart := w[0].Row.ID, w[1].Row.ID
		if c.poison.EventID == "" {
			c.poison.EventID = uuid.NewString()
		}
		fixture.Settle(t, env, c.instance, wire.Outcome{EventID: together, Attempt: 1}, c.poison)
		fixture.Settle(t, env, "b", wire.Outcome{EventID: apart, Attempt: 1})
		row := env.AwaitStatus(together, outbox.StatusDispatched)
		env.AwaitStatus(apart, outbox.StatusDispatched)
		if row.LockedBy != strings.ReplaceAll(c.instance, "\x00", "\uFFFD") {
			t.Errorf("%s: settled by %q", name, row.LockedBy)
		}
	}
	if !relay.Stats().Active {
		t.Error("the relay has given up its session")
	}
}

func TestOddHeadersAreDeliveredAndListedAsText(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	got := make(chan mesh.Delivery[[]byte], 1)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		got <- d
		return nil
	}))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	exec(t, env, `update mesh.outbox set headers = '{"n": 1.5, "b": true, "list": [1, "a"], "text": "ü", "none": null}'`)
	env.Relay(outbox.RelayConfig{})
	want := map[string]string{"n": "1.5", "b": "true", "list": `[1, "a"]`, "text": "ü", "none": ""}
	check := func(where string, headers map[string]string) {
		for k, v := range want {
			if got, ok := headers[k]; got != v || !ok {
				t.Errorf("%s: header %s is %q", where, k, got)
			}
		}
	}
	check("delivery", (<-got).Headers)
	check("row", env.AwaitStatus(id, outbox.StatusDispatched).Headers)
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{}, 0, "")
	if err != nil || len(page.Items) != 1 {
		t.Fatalf("%d events, %v", len(page.Items), err)
	}
	check("list", page.Items[0].Headers)
}

func TestTableRefusesWhatNobodyCanRead(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Write(meshtest.Event("orders"))
	for _, set := range []string{
		`headers = '[1, 2]'`, `headers = '1'`, `headers = '"a"'`, `headers = 'null'`, `headers = null`,
		`created_at = 'infinity'`, `created_at = '-infinity'`, `occurred_at = 'infinity'`, `max_retries = -1`, `status = 'lost'`,
	} {
		_, err := env.Pool.Exec(t.Context(), `update mesh.outbox set `+set)
		if pg := (*pgconn.PgError)(nil); !errors.As(err, &pg) || !strings.HasPrefix(pg.Code, "23") {
			t.Errorf("%s: %v; want a constraint violation", set, err)
		}
	}
}

func TestTimeOfAnEventIsItsOwnElseThatOfWriting(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	got := make(chan mesh.Delivery[[]byte], 1)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		got <- d
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	for name, given := range map[string]time.Time{
		"default":             {},
		"own":                 time.Date(2001, 2, 3, 4, 5, 6, 789_000, time.FixedZone("", 3600)),
		"finer than Postgres": time.Date(2001, 2, 3, 4, 5, 6, 789_999, time.UTC),
	} {
		e := meshtest.Event("orders")
		e.Time = given
		w := env.Write(e)[0].Row
		want := given.Truncate(time.Microsecond)
		if given.IsZero() {
			want = w.CreatedAt
		}
		d, row := <-got, env.AwaitStatus(w.ID, outbox.StatusDispatched)
		if !w.Time.Equal(want) || !row.Time.Equal(want) || !d.Time.Equal(want) {
			t.Errorf("%s: given %s, written %s, read %s, delivered %s", name, given, w.Time, row.Time, d.Time)
		}
		if time.Since(row.CreatedAt).Abs() > time.Hour {
			t.Errorf("%s: created at %s", name, row.CreatedAt)
		}
	}
}

func TestEventsAreDeliveredAfterTheNumbersBeganAnew(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.Events("orders", 50)...)
	env.AwaitCount(outbox.StatusDispatched, 50)
	meshtest.Await(t, "the sweep to end", func() bool {
		return scan[bool](t, env, `select relay_low > last_value from mesh.meta, mesh.outbox_seq_seq`)
	})
	exec(t, env, `truncate mesh.outbox restart identity`)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	if !s.Has(id) {
		t.Error("not handled")
	}
}

func TestDuplicateOfAForeignEventIsRecordedWhateverItsID(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	foreign := fixture.Keyed("same")
	foreign.ID = "not-a-uuid"
	if _, err := fixture.RelayJetStream(t, env.NC).PublishMsg(foreign.Message("mesh.events.orders.order.created", "same")); err != nil {
		t.Fatal(err)
	}
	relay, _ := env.Relay(outbox.RelayConfig{})
	w := env.Write(fixture.Keyed("same"), meshtest.Event("orders"))
	row := env.AwaitStatus(w[0].Row.ID, outbox.StatusSkipped)
	env.AwaitStatus(w[1].Row.ID, outbox.StatusDispatched)
	if row.DuplicateOf != "not-a-uuid" || row.SettledAt == nil || s.Has(row.ID) || !relay.Stats().Active {
		t.Errorf("row %+v; want it settled as a duplicate of not-a-uuid, undelivered, with the relay still active", row)
	}
}

func TestRelayThatEndsTellsWritersThatNobodyListens(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	asleep := func() bool { return scan[bool](t, env, `select relay_asleep from mesh.meta`) }
	for range 5 {
		meshtest.Await(t, "a relay to give its lease back", func() bool {
			_, stop := env.Relay(outbox.RelayConfig{})
			meshtest.Await(t, "the relay to sleep", asleep)
			stop()
			return fixture.GaveBack(t, env)
		})
		if asleep() {
			t.Fatal("relay_asleep stays")
		}
	}
}

func TestLockedRowKeepsNoOtherFromSettling(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, send := range map[string]func(t *testing.T, env *meshtest.Env, a, b wire.Outcome){
		"one message": func(t *testing.T, env *meshtest.Env, a, b wire.Outcome) { fixture.Settle(t, env, "x", a, b) },
		"two messages": func(t *testing.T, env *meshtest.Env, a, b wire.Outcome) {
			fixture.Settle(t, env, "x", a)
			fixture.Settle(t, env, "x", b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			fixture.Own(t, env, "orders")
			relay, _ := env.Relay(outbox.RelayConfig{})
			w := env.Write(meshtest.Event("orders"), meshtest.Event("orders"))
			locked, free := w[0].Row.ID, w[1].Row.ID
			env.AwaitStatus(locked, outbox.StatusDispatching)
			env.AwaitStatus(free, outbox.StatusDispatching)
			stranger := fixture.LockRow(t, env, locked)
			send(t, env, wire.Outcome{EventID: locked, Attempt: 1}, wire.Outcome{EventID: free, Attempt: 1})
			env.AwaitStatus(free, outbox.StatusDispatched)
			if row, _ := env.Row(locked); row.Status != outbox.StatusDispatching {
				t.Errorf("the locked row is %s", row.Status)
			}
			fixture.Rollback(t, stranger)
			env.AwaitStatus(locked, outbox.StatusDispatched)
			if !relay.Stats().Active {
				t.Error("the relay has given up its session")
			}
		})
	}
}

func TestEveryQueryExecModeWillDo(t *testing.T) {
	t.Parallel()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			cfg := env.Pool.Config()
			cfg.ConnConfig.DefaultQueryExecMode = mode
			pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(pool.Close)
			env.Pool = pool
			e := fixture.Keyed("k")
			e.Headers = map[string]string{"A": `x"y\z'`}
			e.Payload = []byte{0, 1, 2, '\\', '"', 0xff}
			e.ContentType = "application/octet-stream"
			e.MaxRetries = 3
			e.Time = time.Date(2001, 2, 3, 4, 5, 6, 7000, time.UTC)
			first := env.Write(e, meshtest.Event("orders"))[0]
			again := env.Write(e)[0]
			row, _ := env.Row(first.Row.ID)
			if !again.Existed || again.Differs || again.Row.ID != row.ID {
				t.Errorf("written again: %+v; want the same event, unchanged", again)
			}
			if !bytes.Equal(row.Payload, e.Payload) || row.Headers["A"] != e.Headers["A"] || row.MaxRetries != 3 || !row.Time.Equal(e.Time) {
				t.Errorf("row %+v; want the payload, header, MaxRetries and time as written", row)
			}
			sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if d.Attempt == 1 {
					return fmt.Errorf("not yet")
				}
				time.Sleep(250 * time.Millisecond) // long enough to be marked
				return nil
			})
			sub.Backoff.Base = time.Millisecond
			env.Handle(sub)
			env.Relay(outbox.RelayConfig{})
			env.AwaitCount(outbox.StatusDispatched, 2)
		})
	}
}

// A message that was delivered twice ran twice at once: one run failed, the other succeeded.
func TestOfTwoRunsOfOneAttemptTheSuccessWins(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no"))
	}))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusFailed)
	var source string
	if err := env.Pool.QueryRow(t.Context(), `select source_id::text from mesh.meta`).Scan(&source); err != nil {
		t.Fatal(err)
	}
	data, err := wire.OutcomeBatch{Instance: "other", Outcomes: []wire.Outcome{{EventID: id, Attempt: row.Attempt, StartedAt: time.Now(), PublishedAt: time.Now()}}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.JetStream().Publish(t.Context(), m.Names.OutcomeSubject(source), data); err != nil {
		t.Fatal(err)
	}
	row = env.AwaitStatus(id, outbox.StatusDispatched)
	if row.RetryCount != 1 || row.ErrorCode != "" {
		t.Errorf("row %+v; want RetryCount 1 and no error code", row)
	}
}
