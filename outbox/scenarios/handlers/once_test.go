//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"os"
	osexec "os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The key of an event is often the id of the event that caused it, also where both are of one type.
func TestKeyThatIsTheIDOfAnotherEventIsAnotherAction(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	env.Relay(outbox.RelayConfig{})
	cause := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(cause, outbox.StatusDispatched)
	next := env.Write(fixture.Keyed(cause))[0].Row.ID
	env.AwaitStatus(next, outbox.StatusDispatched)
	if a, b := fixture.EffectsOf(t, env, cause), fixture.EffectsOf(t, env, next); a != 1 || b != 1 {
		t.Errorf("%d and %d effects", a, b)
	}
}

//test:race
func TestTwoRunsAtOnceHaveOneEffect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isolation string
		first     error
		runs      int64
	}{
		"the first commits": {"read committed", nil, 1},
		"the first fails":   {"read committed", errors.New("no"), 2},
		"the first commits, isolation is repeatable read":  {"repeatable read", nil, 1},
		"the first commits, isolation is serializable":     {"serializable", nil, 1},
		"the first fails, isolation is repeatable read":    {"repeatable read", errors.New("no"), 2},
		"the first fails for good":                         {"read committed", mesh.Permanent(errors.New("no")), 2},
		"the first is retried, but the second has done it": {"read committed", mesh.RetryAfter(time.Millisecond, errors.New("no")), 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			exec(t, env, `do $$ begin execute format('alter database %I set default_transaction_isolation = %L', current_database(), '`+c.isolation+`'); end $$`)
			env.Pool.Reset()
			started, end := make(chan struct{}, 10), make(chan struct{})
			var runs atomic.Int64
			m, _ := env.Handle(fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				if err := fixture.Effect(ctx, tx, d); err != nil {
					return err
				}
				if runs.Add(1) == 1 {
					close(started)
					<-end
					return c.first
				}
				return nil
			})))
			env.Relay(outbox.RelayConfig{})
			w := env.Write(fixture.Keyed("k"))[0].Row
			<-started
			fixture.DeliverAgain(t, env, m, w.Event)
			fixture.AwaitBlocked(t, env, "mesh\".inbox")
			close(end)
			row := env.AwaitStatus(w.ID, outbox.StatusDispatched)
			fixture.AwaitAcked(t, env, "orders", 2)
			if rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", w.ID); c.first == nil && (err != nil || rec != nil || row.RetryCount != 0) {
				t.Errorf("a run that found the note failed: row %+v, record %+v, error %v", row, rec, err)
			}
			if n := fixture.EffectsOf(t, env, w.ID); n != 1 || runs.Load() != c.runs || fixture.InboxNotes(t, env) != 1 {
				t.Errorf("%d effects of %d runs, %d notes", n, runs.Load(), fixture.InboxNotes(t, env))
			}
		})
	}
}

// What a failed run did is gone, whatever way it failed; and the failure is one as of any handler.
func TestFailedRunLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	cases := 0
	for name, c := range map[string]struct {
		fail      func(ctx context.Context, tx pgx.Tx) error
		code      string
		message   string
		exhausted bool
	}{
		"error":     {func(context.Context, pgx.Tx) error { return errors.New("boom") }, mesh.CodeError, "boom", false},
		"permanent": {func(context.Context, pgx.Tx) error { return mesh.Permanent(errors.New("never")) }, mesh.CodeError, "never", true},
		"panic":     {func(context.Context, pgx.Tx) error { panic("ouch") }, mesh.CodePanic, "ouch", false},
		"timeout": {func(ctx context.Context, _ pgx.Tx) error {
			<-ctx.Done()
			return nil
		}, mesh.CodeTimeout, "", false},
		"timeout in a statement": {func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `select pg_sleep(60)`)
			return err
		}, mesh.CodeTimeout, "", false},
		"failed statement that the handler ignores": {func(ctx context.Context, tx pgx.Tx) error {
			tx.Exec(ctx, `select 1/0`)
			return nil
		}, mesh.CodeError, "return that error", false},
		"failed statement in a write that the handler ignores": {func(ctx context.Context, tx pgx.Tx) error {
			tx.Exec(ctx, `select 1/0`)
			outbox.New(nil).Write(ctx, tx, meshtest.Event("orders"))
			return nil
		}, mesh.CodeError, "return that error", false},
		"deferred constraint": {func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `create temp table unique_later (n int unique deferrable initially deferred) on commit drop; insert into unique_later values (1), (1)`)
			return err
		}, mesh.CodeError, "commit the handler's transaction", false},
		"transaction that the handler has ended": {func(ctx context.Context, tx pgx.Tx) error {
			return tx.Rollback(ctx)
		}, mesh.CodeError, "rolled tx back and returned nil", false},
	} {
		cases++
		consumer := fmt.Sprint("orders-", cases)
		bills := "bills-" + consumer
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var failed atomic.Bool
			sub := fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute(consumer, "order.created"), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				e := meshtest.Event(bills)
				e.IdempotencyKey = bills
				if _, err := outbox.New(nil).Write(ctx, tx, e); err != nil {
					return err
				}
				if err := fixture.Effect(ctx, tx, d); err != nil {
					return err
				}
				if !failed.Swap(true) {
					return c.fail(ctx, tx)
				}
				return nil
			}))
			if c.code == mesh.CodeTimeout {
				sub.Timeout = 8 * time.Second // in which it leaves its traces
			}
			sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour} // to look at it in peace
			m, stop := env.Handle(sub)
			order := meshtest.Event(consumer)
			order.IdempotencyKey = consumer
			id := env.Write(order)[0].Row.ID
			row := env.AwaitStatus(id, outbox.StatusFailed)
			if row.ErrorCode != c.code || !strings.Contains(row.ErrorMessage, c.message) || (row.NextRetryAt == nil) != c.exhausted {
				t.Errorf("row %+v; want this case's error code, message and exhaustion", row)
			}
			const traces = `select (select count(*) from effect where event = $1) + (select count(*) from mesh.inbox where event_id::text = $1) + (select count(*) from mesh.outbox where consumer = $2)`
			if n := scan[int](t, env, traces, id, bills); n != 0 {
				t.Errorf("%d traces of a run that failed", n)
			}
			if sub.Timeout != 0 { // the replay must succeed, however long it takes
				stop()
				failed.Store(true)
				sub.Timeout = 0
				env.Handle(sub)
			}
			if _, err := fixture.Operator(env, m).Replay(t.Context(), id, operator.Action{}); err != nil {
				t.Fatal(err)
			}
			env.AwaitStatus(id, outbox.StatusDispatched)
			if n := scan[int](t, env, traces, id, bills); n != 3 || fixture.EffectsOf(t, env, id) != 1 {
				t.Errorf("after the replay: %d traces, of them %d effects", n, fixture.EffectsOf(t, env, id))
			}
		})
	}
}

// Events that a handler writes are published if, and only if, it has had its effect, and once; the relay is
// woken for them.
func TestEventsWrittenInAHandlerAreWrittenOnce(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	var bills fixture.Sink
	var runs atomic.Int64
	m, _ := env.Handle(bills.On("bills"), fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.Route[struct{ Total int }]{Consumer: "orders", Type: "order.created"}, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[struct{ Total int }]) error {
		for range 2 { // without keys: nothing but the inbox keeps a second pair from being written
			if _, err := outbox.New(nil).Write(ctx, tx, mesh.Event{Consumer: "bills", Type: "bill.due", AggregateType: "bill", AggregateID: d.AggregateID,
				Payload: fmt.Appendf(nil, `{"due":%d}`, d.Data.Total)}); err != nil {
				return err
			}
		}
		if runs.Add(1) == 1 {
			return errors.New("after the writes")
		}
		return nil
	})))
	fixture.StartSleepingRelay(t, env)
	w := env.Write(fixture.Keyed("k"))[0].Row
	env.AwaitCount(outbox.StatusDispatched, 3)
	fixture.DeliverAgain(t, env, m, w.Event)
	fixture.AwaitAcked(t, env, "orders", 4)
	if n := scan[int](t, env, `select count(*) from mesh.outbox`); n != 3 || bills.Count() != 2 || runs.Load() != 2 || len(bills.Twice()) != 0 {
		t.Errorf("%d rows, %d bills of %d runs", n, bills.Count(), runs.Load())
	}
}

// Beyond the broker's window nothing but the inbox knows that two outboxes hold the same action.
func TestActionInTwoOutboxesHasOneEffect(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	one := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	two := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	fixture.EffectTable(t, one)
	m, _ := one.Handle(outbox.Handle(outbox.New(one.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	one.Relay(outbox.RelayConfig{})
	first := one.Write(fixture.Keyed("same"))[0].Row
	one.AwaitStatus(first.ID, outbox.StatusDispatched)

	other := two.Write(fixture.Keyed("same"))[0].Row // whose relay comes after the window
	fixture.DeliverAgain(t, two, m, other.Event)
	fixture.AwaitAcked(t, one, "orders", 2)
	if n := scan[int](t, one, `select count(*) from effect`); n != 1 {
		t.Errorf("%d effects", n)
	}
	// Another type under this key is another action.
	other.Type = "order.paid"
	other.ID = "0198c5a8-0000-7000-8000-000000000001"
	fixture.DeliverAgain(t, two, m, other.Event)
	fixture.AwaitAcked(t, one, "orders", 3)
	if n := fixture.EffectsOf(t, one, other.ID); n != 1 {
		t.Errorf("%d effects of another action", n)
	}
}

// Each subscription has effects of its own. One that is renamed must take its notes along.
func TestNotesBelongToASubscriptionByName(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	named := func(name string) mesh.Subscription {
		sub := outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
		sub.Name = name
		return sub
	}
	env.Relay(outbox.RelayConfig{})
	m, stop := env.Handle(named("old"))
	w := env.Write(fixture.Keyed("k"))[0].Row
	env.AwaitStatus(w.ID, outbox.StatusDispatched)
	stop()
	for i, c := range []struct {
		before, name string
		carry        bool
		want         int
	}{
		{"old", "new", false, 2},
		{"new", "newer", true, 2},
	} {
		if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), c.before, meshtype.RemoveOptions{Forget: true}); err != nil {
			t.Fatal(err)
		}
		if c.carry {
			if n, err := operator.DefaultSchema.RenameInbox(t.Context(), env.Pool, c.before, c.name); n != 1 || err != nil {
				t.Fatalf("RenameInbox moved %d notes, error %v; want 1", n, err)
			}
		}
		_, stop := env.Handle(named(c.name)) // whose durable begins at the beginning
		fixture.AwaitAcked(t, env, c.name, 1)
		stop()
		if n := fixture.EffectsOf(t, env, w.ID); n != c.want {
			t.Errorf("%d: %d effects", i, n)
		}
	}
}

const onceChild = "JETMESH_TEST_ONCE_CHILD" // "<postgres url> <nats url>"

func init() { tier.RegisterChildMain(onceChildMain) }

// onceChildMain is a process that is killed between its commit and its ack.
func onceChildMain() {
	urls := os.Getenv(onceChild)
	if urls == "" {
		return
	}
	err := func() error {
		db, server, _ := strings.Cut(urls, " ")
		pool, err := pgxpool.New(context.Background(), db)
		if err != nil {
			return err
		}
		nc, err := mesh.Connect(server)
		if err != nil {
			return err
		}
		m, err := mesh.New(nc, mesh.Config{Logger: zerolog.New(os.Stderr)})
		if err != nil {
			return err
		}
		m.Handle(impatient(outbox.Handle(outbox.New(fixture.FlakyPool{Pool: pool, Committed: func() error {
			return syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}}), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)))
		return engine.Of(m).Run(context.Background())
	}()
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func impatient(sub mesh.Subscription) mesh.Subscription {
	sub.AckWait = time.Second
	return sub
}

func TestKillBetweenCommitAndAck(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	fixture.EffectTable(t, env)
	env.Relay(outbox.RelayConfig{})
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := osexec.Command(exe)
	cmd.Env = append(os.Environ(), onceChild+"="+env.Pool.Config().ConnString()+" "+server.URL())
	cmd.Stderr = logtest.Tail(t)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill() })
	id := env.Write(fixture.Keyed("k"))[0].Row.ID
	err = cmd.Wait()
	if killed := (*osexec.ExitError)(nil); !errors.As(err, &killed) || !killed.Sys().(syscall.WaitStatus).Signaled() {
		t.Fatalf("the child was not killed: %v", err)
	}
	if row, _ := env.Row(id); row.Status == outbox.StatusDispatched || fixture.EffectsOf(t, env, id) != 1 {
		t.Fatalf("after the kill: %d effects, row %+v", fixture.EffectsOf(t, env, id), row)
	}
	var runs atomic.Int64
	env.Handle(impatient(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		runs.Add(1)
		return fixture.Effect(ctx, tx, d)
	})))
	env.AwaitStatus(id, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, env, id); n != 1 || runs.Load() != 0 {
		t.Errorf("%d effects, %d runs after the kill", n, runs.Load())
	}
}

// A run that waits for another longer than its Timeout spends no attempt, and its connection is free again.
func TestRunThatWaitsInVainTimesOut(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	stranger := fixture.Begin(t, env.Pool)
	if _, err := stranger.Exec(t.Context(), `insert into mesh.inbox (subscription, consumer, event_type, key, event_id) values ('orders', 'orders', 'order.created', 'k', 'x')`); err != nil {
		t.Fatal(err)
	}
	sub := fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	// On a busy machine, the last run may time out too.
	sub.Timeout = 500 * time.Millisecond
	sub.MaxAttempts = 1000
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(fixture.Keyed("k"))[0].Row.ID
	if row := env.AwaitStatus(id, outbox.StatusFailed); row.ErrorCode != mesh.CodeTimeout || row.RetryCount != 0 {
		t.Errorf("row %+v; want error code handler_timeout, and no attempt spent", row)
	}
	fixture.Rollback(t, stranger)
	env.AwaitStatus(id, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, env, id); n != 1 {
		t.Errorf("%d effects", n)
	}
}

func TestPayloadThatDoesNotDecodeIsDeadAtOnce(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.Route[[]int]{Consumer: "orders", Type: "order.created"}, func(context.Context, pgx.Tx, mesh.Delivery[[]int]) error { return nil }))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(fixture.Keyed("k"))[0].Row.ID
	if row := env.AwaitStatus(id, outbox.StatusFailed); row.ErrorCode != mesh.CodeUndecodable || row.NextRetryAt != nil || fixture.InboxNotes(t, env) != 0 {
		t.Errorf("row %+v; want it exhausted as undecodable, without an inbox note", row)
	}
}

func TestOnceOfAnotherSchema(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	conn := connect(t, env.Pool.Config().ConnString())
	billing := outbox.Schema("billing")
	if err := billing.Migrate(t.Context(), conn); err != nil {
		t.Fatal(err)
	}
	env.Handle(outbox.Handle(outbox.New(env.Pool).WithSchema(billing), mesh.Route[any]{Consumer: "orders", Type: "order.created"}, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[any]) error {
		return fixture.Effect(ctx, tx, mesh.Delivery[[]byte]{Event: d.Event, Subscription: d.Subscription})
	}), outbox.Handle(outbox.New(env.Pool).WithSchema(billing), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	env.Relay(outbox.RelayConfig{})
	paid := meshtest.Event("orders")
	paid.Type = "order.paid"
	env.Write(fixture.Keyed("k"), paid)
	env.AwaitCount(outbox.StatusDispatched, 2)
	if n := scan[int](t, env, `select count(*) from billing.inbox`); n != 2 || fixture.InboxNotes(t, env) != 0 {
		t.Errorf("%d notes, and %d in the other schema", n, fixture.InboxNotes(t, env))
	}
}

func TestWrongSettingsOfOnceAreReportedAtStart(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ok := func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }
	m.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), nil), outbox.Handle(outbox.New(env.Pool), mesh.Route[int]{Consumer: "bills", Type: "bill.due"}, nil),
		outbox.Handle(outbox.New(nil), mesh.RawRoute("mails", "x"), ok), outbox.Handle(outbox.New(env.Pool).WithSchema("No"), mesh.RawRoute("jobs", "x"), ok), outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("a b", "x"), ok))
	err = engine.Of(m).Run(t.Context())
	for _, want := range []string{"handler for orders", "handler for bills", "db of the handler", `schema must be`, "consumer must be"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v lacks %q", err, want)
		}
	}
}
