//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func withSharedKey(aggregate, payload string) mesh.Event {
	e := meshtest.Event("orders")
	e.IdempotencyKey = "k:1"
	e.AggregateID = aggregate
	e.Payload = []byte(payload)
	return e
}

func TestOneKeyInTwoOutboxesIsARepeatOnlyForOneAggregate(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, env *meshtest.Env, sub mesh.Subscription) {
		m, _ := env.Handle(sub)
		env.Relay(outbox.RelayConfig{})
		other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC)
		other.Relay(outbox.RelayConfig{})
		env.AwaitStatus(env.Write(withSharedKey("a", "1"))[0].Row.ID, outbox.StatusDispatched)
		second := other.AwaitStatus(other.Write(withSharedKey("b", "2"))[0].Row.ID, outbox.StatusDispatched)
		requireEffects(t, env, "1 2")

		for _, aggregate := range []string{"a", "b"} {
			repeat := second.Event
			repeat.AggregateID = aggregate
			repeat.Payload = []byte("1") // another one would be a clash
			fixture.DeliverAgain(t, env, m, repeat)
		}
		fixture.AwaitAcked(t, env, "orders", 4)
		exec(t, env, `update mesh.inbox set aggregate = null, digest = null`) // a stored note may lack them
		second.AggregateID = "c"
		fixture.DeliverAgain(t, env, m, second.Event)
		fixture.AwaitAcked(t, env, "orders", 5)
		requireEffects(t, env, "1 2")

		second.IdempotencyKey = "" // and one id without a key
		for i, aggregate := range []string{"a", "b", "a", "b"} {
			second.AggregateID = aggregate
			second.Payload = fmt.Append(nil, 4+i)
			fixture.DeliverAgain(t, env, m, second.Event)
			fixture.AwaitAcked(t, env, "orders", uint64(6+i))
		}
		requireEffects(t, env, "1 2 4 5")

		for i, outboxOf := range []*meshtest.Env{env, other} { // and one key and aggregate id of two tenants
			e := withSharedKey("a", fmt.Sprint(8+i))
			e.IdempotencyKey = "k:2"
			e.Headers = map[string]string{"tenant": fmt.Sprint("t", i)}
			outboxOf.AwaitStatus(outboxOf.Write(e)[0].Row.ID, outbox.StatusDispatched)
		}
		requireEffects(t, env, "1 2 4 5 8 9")

		for i, tenants := range [][2]string{{"", "acme"}, {"acme", ""}} { // but a deploy that adds the header, or its rollback, repeats nothing
			for j, tenant := range tenants {
				second.IdempotencyKey = fmt.Sprint("deploy:", i)
				second.Headers = map[string]string{"tenant": tenant}
				second.Payload = fmt.Append(nil, 10+2*i+j)
				fixture.DeliverAgain(t, env, m, second.Event)
				fixture.AwaitAcked(t, env, "orders", uint64(12+2*i+j))
			}
		}
		requireEffects(t, env, "1 2 4 5 8 9 10 12")
	}
	t.Run("Handle", func(t *testing.T) {
		t.Parallel()
		env := fixture.WithEffects(t)
		test(t, env, outbox.Handle(outbox.New(env.Pool), mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
			return insertEffects(ctx, anydriver.Pgx{DB: tx}, mesh.Batch[int]{{Delivery: d}})
		}))
	})
	eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) { test(t, env, once(insertEffects)) })
}

func TestAttemptReachesMaxAttemptsInTheLastRun(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string][]string{"1": {"1/3", "2/3", "3/3"}, "2": {"1/2", "2/2"}, "3": {"1/3", "2/4", "3/4", "4/4"}} {
		t.Run(payload, func(t *testing.T) {
			t.Parallel()
			env, runs := meshtest.New(t), make(chan string, 10)
			sub := fixture.QuickRetries(mesh.Handle(mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(_ context.Context, d mesh.Delivery[int]) error {
				runs <- fmt.Sprint(d.Attempt, "/", d.MaxAttempts)
				if d.Data == 3 && d.Attempt == 1 {
					return mesh.Postpone(time.Millisecond, errors.New("not yet"))
				}
				return errors.New("no")
			}))
			sub.MaxAttempts = 3
			env.Handle(sub)
			env.Relay(outbox.RelayConfig{})
			e := withSharedKey("a", payload)
			if payload == "2" {
				e.MaxAttempts = 2
			}
			id := env.Write(e)[0].Row.ID
			meshtest.Await(t, "the event to be exhausted", func() bool {
				row, _ := env.Row(id)
				return row.Status == outbox.StatusFailed && row.NextRetryAt == nil
			})
			var got []string
			for len(runs) > 0 {
				got = append(got, <-runs)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the runs were %v, want %v", got, want)
			}
		})
	}
}

func TestMaxAttemptsCountsFromAResetOfTheAttempts(t *testing.T) {
	t.Parallel()
	env, runs := meshtest.New(t), make(chan string, 10)
	sub := fixture.QuickRetries(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		runs <- fmt.Sprint(d.Attempt, "/", d.MaxAttempts)
		return errors.New("no")
	}))
	sub.MaxAttempts = 2
	m, _ := env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	awaitExhausted := func(failures int) {
		meshtest.Await(t, "the event to be exhausted", func() bool {
			row, _ := env.Row(id)
			return row.Status == outbox.StatusFailed && row.NextRetryAt == nil && row.RetryCount == failures
		})
	}
	awaitExhausted(2)
	if _, err := fixture.Operator(env, m).Replay(t.Context(), id, operator.Action{ResetRetries: true}); err != nil {
		t.Fatal(err)
	}
	awaitExhausted(4)
	if got, want := []string{<-runs, <-runs, <-runs, <-runs}, []string{"1/2", "2/2", "3/4", "4/4"}; !slices.Equal(got, want) {
		t.Errorf("the runs were %v, want %v", got, want)
	}
}

func TestHandlerCanPassOnItsHeaders(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	got := map[string]string{"tenant": "acme", mesh.PublishedIDHeader: "0193b6a0-0000-7000-8000-000000000000", outbox.RecurringHeader: "nightly", operator.HeaderReplaces: "x"}
	for consumer, write := range map[string]func(context.Context, pgx.Tx, ...mesh.Event) ([]outbox.Written, error){"mail": box.Write, "": box.Publish} {
		e := meshtest.Event(consumer)
		e.Headers = got
		requireNoError(t, box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			written, err := write(ctx, tx, e)
			if err == nil && (!maps.Equal(written[0].Row.Headers, map[string]string{"tenant": "acme"}) || len(got) != 4) {
				t.Errorf("the event has the headers %v, and the handler %v", written[0].Row.Headers, got)
			}
			return err
		}))
	}
}

func TestWriterIsWarnedOfATenantHeaderInAnotherCase(t *testing.T) {
	t.Parallel()
	env, writer, relay := meshtest.New(t), new(logtest.Log), new(logtest.Log)
	e := meshtest.Event("mail")
	e.Type = fmt.Sprint("go.", time.Now().UnixNano()) // a process warns once of each type
	e.Headers = map[string]string{"Tenant": "acme"}
	box := outbox.New(env.Pool)
	requireNoError(t, box.InTx(zerolog.New(writer).WithContext(t.Context()), func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, e)
		return err
	}))
	if !writer.Has("no tenant's webhook", e.Type) {
		t.Errorf("the writer's log is %q", writer)
	}
	env.Log = zerolog.New(relay)
	env.Handle(fixture.PlainHandler("mail"))
	env.Relay(outbox.RelayConfig{})
	exec(t, env, `select mesh.write('mail', 'sql.`+e.Type+`', 'order', '1', '{}'::text, headers => '{"Tenant": "acme"}')`)
	meshtest.Await(t, "the relay's warning", func() bool { return relay.Has("no tenant's webhook", "sql."+e.Type) })
}

func TestDebounceKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	of := func(tenant string) mesh.Event {
		e := meshtest.Event("mail")
		e.AggregateID = "42"
		e.Headers = map[string]string{"tenant": tenant}
		e.Debounce.Quiet = time.Hour
		return e
	}
	e, earlier := of("acme"), of("")
	earlier.Headers = nil
	env.Write(earlier) // from before the service named tenants
	env.Write(e)
	env.Write(of("globex"))
	exec(t, env, `select mesh.debounce('1 h', 'mail', $1, $2, '42', '{}', headers => '{"tenant": "acme"}')`, e.Type, e.AggregateType)
	const waiting = `select coalesce(string_agg(coalesce(headers ->> 'tenant', 'nobody'), ' ' order by headers ->> 'tenant'), '') from mesh.scheduled`
	if got := scan[string](t, env, waiting); got != "acme globex" {
		t.Errorf("the events of %q wait", got)
	}
	box := outbox.New(env.Pool)
	requireNoError(t, box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.CancelDebounced(ctx, tx, e)
		return err
	}))
	if got := scan[string](t, env, waiting); got != "globex" {
		t.Errorf("after acme's cancel, the events of %q wait", got)
	}
}

func TestEventThatIsForwardedUnderItsIDIsDelivered(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Handle(fixture.PlainHandler("orders"), fixture.PlainHandler("mail"))
	env.Relay(outbox.RelayConfig{})
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC)
	relay, _ := other.Relay(outbox.RelayConfig{})
	e := meshtest.Event("orders")
	e.IdempotencyKey = ""
	e.ID = env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched).ID
	e.Consumer = "mail"
	other.Write(e)
	other.AwaitStatus(e.ID, outbox.StatusDispatched)
	if stats := relay.Stats(); stats.Published != 1 || stats.Republished != 0 {
		t.Errorf("the event was not sent at once: %+v", stats)
	}
}

func TestHeadersAndBytesThatAHandlerChangesDoNotReachItsNextRun(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Handle(fixture.InFullBatches(2, mesh.HandleBatch(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, b mesh.Batch[[]byte]) error {
		if b[0].Headers["hops"] != "1" || b[0].Data[0] == 0 {
			t.Errorf("the headers are %v, and the payload is %q", b[0].Headers, b[0].Data)
		}
		clear(b[0].Data)
		b[0].Headers["hops"] = "2"
		if len(b) > 1 {
			return errors.New("split it")
		}
		return nil
	})))
	env.Relay(outbox.RelayConfig{})
	e := meshtest.Event("orders")
	e.Headers = map[string]string{"hops": "1"}
	env.Write(e, e)
	env.AwaitCount(outbox.StatusDispatched, 2)
}

func TestPermanentEndsAPostponement(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	later := mesh.Postpone(time.Hour, errors.New("not paid yet"))
	results := []error{mesh.Permanent(later), errors.Join(later, mesh.Permanent(errors.New("too old"))), mesh.Postpone(time.Hour, mesh.Permanent(errors.New("down")))}
	env.Handle(mesh.Handle(mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(_ context.Context, d mesh.Delivery[int]) error { return results[d.Data] }))
	env.Relay(outbox.RelayConfig{})
	for i, w := range env.Write(fixture.CountedEvents(3)...) {
		if row := env.AwaitStatus(w.Row.ID, outbox.StatusFailed); (row.NextRetryAt == nil) != (i < 2) {
			t.Errorf("after result %d the next retry is at %v", i, row.NextRetryAt)
		}
	}
}

func TestHungBatchSpendsOneAttemptOfItsEvents(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := fixture.WithEffects(t)
		var calls atomic.Int64
		sub := fixture.InFullBatches(3, pgxBatches(env.Pool)(func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
			if calls.Add(1) == 1 {
				time.Sleep(2 * time.Minute)
			}
			return insertEffects(ctx, tx, b)
		}))
		sub.Timeout = 3 * time.Second
		sub.MaxAttempts = 3
		env.Handle(fixture.QuickRetries(sub))
		env.Relay(outbox.RelayConfig{})
		env.Write(fixture.CountedEvents(3)...)
		time.Sleep(3 * time.Minute)
		requireEffects(t, env, "0 1 2")
	})
}

func TestFailureThatIsTakenBackIsLogged(t *testing.T) {
	t.Parallel()
	env, log := meshtest.New(t), new(logtest.Log)
	env.Log = zerolog.New(log)
	name := fmt.Sprint("quiet", time.Now().UnixNano()) // a process warns once for each name
	sub := mesh.HandleBatch(mesh.RawRoute(name, mesh.AnyType), func(_ context.Context, b mesh.Batch[[]byte]) error {
		b[0].Fail(errors.New("the first step failed"))
		b[0].Fail(nil)
		return nil
	})
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event(name))
	meshtest.Await(t, "the warning", func() bool { return log.Has("Fail(nil)", "the first step failed") })
}

func TestEveryRepeatIsRedelivered(t *testing.T) {
	t.Parallel()
	env, runs := meshtest.New(t), make(chan bool, 10)
	var calls atomic.Int64
	sub := fixture.InFullBatches(2, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(_ context.Context, b mesh.Batch[int]) error {
		if b[0].Data != 0 {
			return nil
		}
		runs <- b[0].Redelivered
		return []error{errors.New("split"), mesh.Postpone(time.Millisecond, errors.New("later")), mesh.Permanent(errors.New("no")), nil}[calls.Add(1)-1]
	}))
	sub.BatchWait = time.Second
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(fixture.CountedEvents(2)...)[0].Row.ID
	meshtest.Await(t, "the event to be exhausted", func() bool {
		row, _ := env.Row(id)
		return row.Status == outbox.StatusFailed && row.NextRetryAt == nil
	})
	_, err := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}.Replay(t.Context(), id, operator.Action{})
	requireNoError(t, err)
	if got := []bool{fixture.Take(t, runs), fixture.Take(t, runs), fixture.Take(t, runs), fixture.Take(t, runs)}; !slices.Equal(got, []bool{false, true, true, true}) {
		t.Errorf("Redelivered was %v", got)
	}
}

func TestNilFromAHandlerThatShutdownCancelledIsNoSuccess(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, runs := meshtest.New(t), make(chan bool, 2)
		handle := func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			runs <- true
			if !d.Redelivered {
				<-ctx.Done()
			}
			return nil
		}
		sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), handle)
		sub.Timeout = time.Hour // so that the shutdown ends the run
		_, stop := env.Handle(sub)
		env.Relay(outbox.RelayConfig{})
		env.Write(meshtest.Event("orders"))
		fixture.Take(t, runs)
		stop()
		env.Handle(sub)
		fixture.Take(t, runs)
	})
}

func TestMistakesThatLoseWorkAreLogged(t *testing.T) {
	t.Parallel()
	env, log := meshtest.New(t), new(logtest.Log)
	env.Log = zerolog.New(log)
	box, returned := outbox.New(env.Pool), make(chan mesh.Batch[[]byte], 1)
	slow := mesh.Handle(mesh.RawRoute("slow", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { <-ctx.Done(); return nil })
	slow.Timeout = 30
	env.Handle(slow,
		mesh.HandleBatch(mesh.RawRoute("hasty", mesh.AnyType), func(_ context.Context, b mesh.Batch[[]byte]) error { returned <- b; return nil }),
		outbox.Handle(box, mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
			_, err := box.Write(ctx, tx, mesh.Event{
				Consumer: d.Consumer, Type: d.Type, AggregateType: d.AggregateType, AggregateID: d.AggregateID, IdempotencyKey: d.IdempotencyKey, Payload: d.Data})
			return err
		}))
	env.Relay(outbox.RelayConfig{})
	own := withSharedKey("a", "1")
	own.Type = fmt.Sprint("own", time.Now().UnixNano()) // a process warns once for each type
	env.Write(meshtest.Event("slow"), meshtest.Event("hasty"), own)
	env.AwaitCount(outbox.StatusDispatched, 3)
	fixture.Take(t, returned)[0].Fail(errors.New("too late"))
	for _, line := range []string{"under a millisecond", "nil after its Timeout", "its own event again", "Fail came after"} {
		if !log.Has(line) {
			t.Errorf("the log lacks %q", line)
		}
	}
}
