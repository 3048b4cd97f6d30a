//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestWrittenEventReachesItsHandlerAndIsDispatched(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	got := make(chan mesh.Delivery[[]byte], 1)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", "order.created"), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		got <- d
		return nil
	}))
	e := fixture.Keyed("k:1")
	e.Headers = map[string]string{"x-shop": "Zürich"}
	e.TraceID = "t-1"
	w := env.Write(e)[0]
	d := <-got
	if d.ID != w.Row.ID || string(d.Data) != `{"total":12}` || d.TraceID != "t-1" || d.IdempotencyKey != "k:1" || d.Headers["x-shop"] != "Zürich" ||
		d.AggregateID != "O-1" || d.Attempt != 1 || d.Source == "" || !d.Time.Equal(w.Row.CreatedAt) {
		t.Errorf("delivered %+v, wrote %+v; want the written event at attempt 1, with a source", d, w.Row)
	}
	row := env.AwaitStatus(w.Row.ID, outbox.StatusDispatched)
	if row.StreamSeq == 0 || row.PublishedAt == nil || row.SettledAt == nil || row.LockedBy == "" || row.StartedAt == nil || row.RetryCount != 0 || row.Attempt != 1 {
		t.Errorf("row %+v; want it published and settled at attempt 1, with stream sequence, instance and start time", row)
	}
}

func TestSlowCommitterWithALowerNumberIsNotOvertakenForEver(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	slow := fixture.Begin(t, env.Pool)
	first, err := outbox.New(nil).Write(t.Context(), slow, fixture.Apart("orders"))
	if err != nil {
		t.Fatal(err)
	}
	later := env.Write(fixture.Events("orders", 700)...) // more than a batch
	env.AwaitCount(outbox.StatusDispatched, 700)
	if later[0].Row.Seq < first[0].Row.Seq || s.Has(first[0].Row.ID) {
		t.Fatalf("numbers %d, %d", first[0].Row.Seq, later[0].Row.Seq)
	}
	if err := slow.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(first[0].Row.ID, outbox.StatusDispatched)
}

// A transaction that was committed after its number was long passed by the sweep that moves
// meta.relay_low must be found by the relay that works, and by one that starts anew.
func TestVeryLateCommitterIsFoundBehindTheSweep(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprintf("restart=%v", restart), func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var s fixture.Sink
			_, stop := env.Relay(outbox.RelayConfig{})
			slow := fixture.Begin(t, env.Pool)
			first, err := outbox.New(nil).Write(t.Context(), slow, fixture.Apart("orders"))
			if err != nil {
				t.Fatal(err)
			}
			env.Handle(s.On("orders"))
			env.Write(fixture.Events("orders", 50)...)
			env.AwaitCount(outbox.StatusDispatched, 50)
			env.Write(fixture.Events("nobody", 1)...)
			meshtest.Await(t, "the sweep", func() bool {
				var tracked bool
				env.Pool.QueryRow(t.Context(), `select tracked_status is not null from mesh.outbox where consumer = 'nobody'`).Scan(&tracked)
				return tracked
			})
			if restart {
				stop()
			}
			if err := slow.Commit(t.Context()); err != nil {
				t.Fatal(err)
			}
			if restart {
				env.Relay(outbox.RelayConfig{})
			}
			env.AwaitStatus(first[0].Row.ID, outbox.StatusDispatched)
			if n := s.Count(); n != 51 {
				t.Errorf("handled %d events", n)
			}
		})
	}
}

func TestStrangersLongTransactionStallsNothing(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	// One that writes, here, and one in another database of the same server.
	stranger := fixture.Begin(t, env.Pool)
	if _, err := stranger.Exec(t.Context(), `create table stranger (n int); insert into stranger values (1); select pg_current_xact_id()`); err != nil {
		t.Fatal(err)
	}
	elsewhere := fixture.Begin(t, pgtest.Pool(t, nil))
	if _, err := elsewhere.Exec(t.Context(), `create table stranger (n int)`); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error { // leaves a gap each
			outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"))
			return errors.New("roll back")
		})
		env.Write(meshtest.Event("orders"), meshtest.Event("orders"))
	}
	env.AwaitCount(outbox.StatusDispatched, 20)
	if err := errors.Join(stranger.Rollback(t.Context()), elsewhere.Rollback(t.Context())); err != nil {
		t.Fatal(err)
	}
	env.Write(meshtest.Event("orders"))
	env.AwaitCount(outbox.StatusDispatched, 21)
}

//test:race
func TestConcurrentWritersLoseNothing(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Relay(outbox.RelayConfig{BatchSize: 37}) // many batches, many edges
	sub := s.On("orders")
	sub.Concurrency = 64
	env.Handle(sub)
	const writers, each = 12, 150
	var wg sync.WaitGroup
	var mu sync.Mutex
	committed := 0
	for w := range writers {
		wg.Go(func() {
			for i := range each {
				err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
					if _, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"), meshtest.Event("orders")); err != nil {
						return err
					}
					if (i+w)%5 == 0 {
						return errors.New("roll back")
					}
					return nil
				})
				if err == nil {
					mu.Lock()
					committed += 2
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	env.AwaitCount(outbox.StatusDispatched, committed)
	if s.Count() != committed || len(s.Twice()) > 0 {
		t.Errorf("committed %d, handled %d, twice %v", committed, s.Count(), s.Twice())
	}
}

func TestRowsWaitWhileTheirConsumerHasNoDurable(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var present, late fixture.Sink
	_, stop := env.Relay(outbox.RelayConfig{BatchSize: 10})
	env.Handle(present.On("orders"))
	waiting := env.Write(fixture.Events("later", 35)...)
	env.Write(fixture.Events("orders", 10)...)
	env.AwaitCount(outbox.StatusDispatched, 10)
	if n := env.Count(outbox.StatusPending); n != 35 {
		t.Errorf("%d rows wait", n)
	}
	stop() // the next relay must find them too
	env.Relay(outbox.RelayConfig{BatchSize: 10})
	env.Handle(late.On("later"))
	env.AwaitCount(outbox.StatusDispatched, 45)
	if late.Count() != 35 || !late.Has(waiting[34].Row.ID) || len(late.Twice()) > 0 {
		t.Errorf("handled %d, twice %v", late.Count(), late.Twice())
	}
}

func TestUnsettledRowIsMarkedDispatching(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	release := make(chan struct{})
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		<-release
		return nil
	}))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusDispatching)
	if row.StreamSeq == 0 || row.PublishedAt == nil || row.SettledAt != nil {
		t.Errorf("row %+v; want it published but not settled", row)
	}
	close(release)
	env.AwaitStatus(id, outbox.StatusDispatched)
}

func TestHandlerThatFailsTwiceLeavesItsTrail(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	calls := make(chan int, 10)
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		calls <- d.Attempt
		if d.Attempt <= 2 {
			return fmt.Errorf("not yet: \x00 and \xff do not fit into a text column")
		}
		return nil
	})
	sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: 10 * time.Millisecond}
	env.Handle(sub)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	_, attempts := env.Row(id)
	if row.RetryCount != 2 || row.Attempt != 3 || row.NextRetryAt != nil || row.ErrorCode != "" || len(attempts) != 2 {
		t.Fatalf("row %+v, attempts %+v; want a success at attempt 3 after 2 logged failures", row, attempts)
	}
	for i, a := range attempts {
		if a.Attempt != i+1 || a.ErrorCode != mesh.CodeError || !strings.HasPrefix(a.ErrorMessage, "not yet") || a.Instance == "" || a.StartedAt.IsZero() {
			t.Errorf("attempt %+v; want the next number, the handler's error, an instance and a start time", a)
		}
	}
	if got := []int{<-calls, <-calls, <-calls}; !slices.Equal(got, []int{1, 2, 3}) {
		t.Errorf("attempts %v", got)
	}
}

// Every way a handler can fail has a defined status in the row.
//
//test:race
func TestFailedHandlerLeavesAFailedRow(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	never := mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	type handler = func(context.Context, mesh.Delivery[[]byte]) error
	cases := []struct {
		consumer  string
		handle    handler
		typed     bool
		code      string
		exhausted bool
	}{
		{"errs", func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("no") }, false, mesh.CodeError, false},
		{"permanent", func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("never")) }, false, mesh.CodeError, true},
		{"panics", func(context.Context, mesh.Delivery[[]byte]) error { panic("boom") }, false, mesh.CodePanic, false},
		{"times-out", func(ctx context.Context, _ mesh.Delivery[[]byte]) error { <-ctx.Done(); return ctx.Err() }, false, mesh.CodeTimeout, false},
		{"hangs", func(context.Context, mesh.Delivery[[]byte]) error { <-t.Context().Done(); return nil }, false, mesh.CodeTimeout, false},
		{"other-type", nil, false, mesh.CodeNoHandler, false},
		{"undecodable", nil, true, mesh.CodeUndecodable, true},
	}
	ids := map[string]string{}
	for _, c := range cases {
		var sub mesh.Subscription
		switch {
		case c.typed:
			sub = mesh.Handle(mesh.Route[struct{ Total string }]{Consumer: c.consumer, Type: "order.created"}, func(context.Context, mesh.Delivery[struct{ Total string }]) error { return nil })
		case c.handle == nil:
			sub = mesh.Handle(mesh.RawRoute(c.consumer, "order.deleted"), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		default:
			sub = mesh.Handle(mesh.RawRoute(c.consumer, mesh.AnyType), c.handle)
		}
		sub.Backoff = never
		sub.AwaitHandler = mesh.Off
		if c.code == mesh.CodeTimeout {
			sub.Timeout = 50 * time.Millisecond
		}
		env.Handle(sub)
		ids[c.consumer] = env.Write(meshtest.Event(c.consumer))[0].Row.ID
	}
	for _, c := range cases {
		row := env.AwaitStatus(ids[c.consumer], outbox.StatusFailed)
		_, attempts := env.Row(row.ID)
		if row.ErrorCode != c.code || row.ErrorMessage == "" || row.RetryCount != 1 || (row.NextRetryAt == nil) != c.exhausted || row.SettledAt != nil || len(attempts) != 1 {
			t.Errorf("%s: row %+v, attempts %+v; want one failure with this case's code and exhaustion, not settled", c.consumer, row, attempts)
		}
	}
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Status: outbox.StatusFailed}, 0, "")
	if err != nil || len(page.Items) != len(cases) {
		t.Errorf("list of failed events: %d, %v", len(page.Items), err)
	}
}

// Rows that other hands put into the table are parked, and block nobody.
func TestRowThatCanNeverBePublishedIsParked(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	relay, _ := env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	env.Write(meshtest.Event("orders"))
	env.AwaitCount(outbox.StatusDispatched, 1)
	insert := func(consumer, typ, headers string, payload int) string {
		var id string
		err := env.Pool.QueryRow(t.Context(), `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id)
			values (gen_random_uuid(), $1, $2, 'a', 'b', convert_to(repeat('a', $4), 'utf8'), 'text/plain', $3::jsonb, 't') returning id::text`, consumer, typ, headers, payload).Scan(&id)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	poison := map[string]string{
		"wildcard":      insert("orders", "a.*", `{}`, 1),
		"empty token":   insert("orders", "a..b", `{}`, 1),
		"over-long":     insert("orders", strings.Repeat("a", 5000), `{}`, 1),
		"injection":     insert("orders", "a", `{"x": "a\r\nNats-Rollup: all"}`, 1),
		"server header": insert("orders", "a", `{"Nats-Rollup": "all"}`, 1),
		"2 MB":          insert("orders", "a", `{}`, 2<<20),
		"70 KB headers": insert("orders", "a", `{"x": "`+strings.Repeat("a", 70<<10)+`"}`, 1),
	}
	good := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(good, outbox.StatusDispatched)
	for name, id := range poison {
		row := env.AwaitStatus(id, outbox.StatusFailed)
		if row.ErrorCode != mesh.CodeUnpublished || row.ErrorMessage == "" || row.NextRetryAt != nil || row.RetryCount != 1 || s.Has(id) {
			t.Errorf("%s: %+v; want an exhausted row with code unpublishable, a message and RetryCount 1, never delivered", name, row)
		}
	}
	if n := relay.Stats().Parked; n != int64(len(poison)) {
		t.Errorf("%d parked", n)
	}
}

func TestOneRelayWorksAndTheOtherTakesOver(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	one, stopOne := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the first relay", func() bool { return one.Stats().Active })
	two, _ := env.Relay(outbox.RelayConfig{PollInterval: 10 * time.Millisecond})
	env.Write(fixture.Events("orders", 10)...)
	env.AwaitCount(outbox.StatusDispatched, 10)
	if two.Stats().Active || two.Stats().Published != 0 {
		t.Errorf("the second relay works: %+v", two.Stats())
	}
	stopOne()
	meshtest.Await(t, "the second relay", func() bool { return two.Stats().Active })
	env.Write(meshtest.Event("orders"))
	env.AwaitCount(outbox.StatusDispatched, 11)
	if s.Count() != 11 || len(s.Twice()) > 0 {
		t.Errorf("handled %d, twice %v", s.Count(), s.Twice())
	}
}

// JetStream deduplicates by message id over the whole stream: two outboxes that use the same key
// for different things must not lose one of them, and for the same thing must deliver it once.
func TestSameKeyInTwoOutboxes(t *testing.T) {
	t.Parallel()
	one := meshtest.New(t) // the databases are copies of one template
	two := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), one.NC)
	var orders, bills fixture.Sink
	one.Handle(orders.On("orders"), bills.On("bills"))
	one.Relay(outbox.RelayConfig{})
	first := one.Write(fixture.Keyed("same"))[0].Row.ID
	one.AwaitStatus(first, outbox.StatusDispatched)

	two.Relay(outbox.RelayConfig{})
	bill := meshtest.Event("bills")
	bill.IdempotencyKey = "same"
	other := two.Write(bill)[0].Row.ID
	two.AwaitStatus(other, outbox.StatusDispatched)
	if !bills.Has(other) {
		t.Error("another action under the same key was lost")
	}

	three := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), one.NC)
	three.Relay(outbox.RelayConfig{})
	again := three.Write(fixture.Keyed("same"))[0].Row.ID
	row := three.AwaitStatus(again, outbox.StatusSkipped)
	if row.DuplicateOf != first || orders.Has(again) {
		t.Errorf("the same action, written to two outboxes: %+v", row)
	}
}

func TestDuplicateOfAMessageThatIsGoneIsPublishedAgain(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	_, stop := env.Handle((&fixture.Sink{}).On("orders"))
	meshtest.Await(t, "the durable", func() bool {
		_, err := js.ConsumerInfo("MESH_EVENTS", "own_orders")
		return err == nil
	})
	stop()
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	id := env.Write(fixture.Keyed("gone"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatching)
	stopRelay()
	// The server still remembers the id when the message is purged and the mark was lost.
	if err := js.PurgeStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `update mesh.outbox set status = 'pending', tracked_status = null`)
	exec(t, env, `update mesh.meta set relay_low = 0`) // which follows the marks
	relay, _ := env.Relay(outbox.RelayConfig{})
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.AwaitStatus(id, outbox.StatusDispatched)
	if !s.Has(id) || relay.Stats().Duplicates == 0 {
		t.Errorf("stats %+v; want the event handled, and a duplicate publish", relay.Stats())
	}
}

//test:race
func TestNATSAwayAndBack(t *testing.T) {
	t.Parallel()
	env, server := fixture.OnChild(t)
	var s fixture.Sink
	relay, _ := env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	env.Write(fixture.Events("orders", 100)...)
	env.AwaitCount(outbox.StatusDispatched, 100)

	server.Kill()
	meshtest.Await(t, "the client to notice", func() bool { return !env.NC.IsConnected() })
	env.Write(fixture.Events("away", 0)...)
	var during []mesh.Event
	for i := range 1000 {
		during = append(during, fixture.Keyed(fmt.Sprintf("during:%d", i)))
	}
	env.Write(during...)
	// A publish fails, or the relay has noticed before it read the rows.
	meshtest.Await(t, "the relay to meet the fault", func() bool { return relay.Stats().Retried > 0 || !relay.Stats().Active })
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 1100)
	if s.Count() != 1100 {
		t.Errorf("handled %d", s.Count())
	}
}

func TestPostgresRestarted(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(*testing.T, *meshtest.Postgres){
		"stopped": func(t *testing.T, p *meshtest.Postgres) { p.StopAndStart(t) },
		"killed":  func(t *testing.T, p *meshtest.Postgres) { p.KillAndStart(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pg := meshtest.NewPostgres(t)
			_, nc := natstest.Start(t)
			env := meshtest.On(t, pg.Pool, nc)
			var s fixture.Sink
			relay, _ := env.Relay(outbox.RelayConfig{})
			env.Handle(s.On("orders"))
			env.Write(fixture.Events("orders", 200)...)
			restart(t, pg)
			more := fixture.Events("orders", 250)[200:]
			meshtest.Await(t, "Postgres to take writes", func() bool { return fixture.Write(t.Context(), pg.Pool, more...) == nil })
			// The relay's pool may still hold dead connections, and each of them may end another session.
			meshtest.WithPool(t, pgtest.Reopen(t, pg.Pool, func(*pgx.ConnConfig) {})).AwaitCount(outbox.StatusDispatched, 250)
			meshtest.Await(t, "the relay to work", func() bool { return relay.Stats().Active })
			if s.Count() != 250 {
				t.Errorf("handled %d, %+v; want 250 handled", s.Count(), relay.Stats())
			}
		})
	}
}

func TestRelayRefusesWhatOnlyAPersonCanMend(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	run := func(pool *pgxpool.Pool) error {
		r, err := outbox.NewRelay(pool, m, outbox.RelayConfig{})
		if err != nil {
			t.Fatal(err)
		}
		return r.Run(t.Context())
	}
	if err := run(pgtest.Pool(t, nil)); err == nil || !strings.Contains(err.Error(), "jetmesh migrate up") {
		t.Errorf("without a schema: %v", err)
	}
	if _, err := mesh.New(nil, mesh.Config{}); err == nil || !strings.Contains(err.Error(), "connection") {
		t.Errorf("a mesh without a connection: %v", err)
	}
	if _, err := outbox.NewRelay(nil, m, outbox.RelayConfig{}); err == nil || !strings.Contains(err.Error(), "missing") {
		t.Errorf("a relay without a pool: %v", err)
	}
	if _, err := outbox.NewRelay(pgtest.Pool(t, nil), m, outbox.RelayConfig{PollInterval: time.Hour, BatchSize: -1, Grace: time.Hour, MaxAttempts: -1, Schema: "A"}); err == nil ||
		!strings.Contains(err.Error(), "pollInterval") || !strings.Contains(err.Error(), "batchSize") || !strings.Contains(err.Error(), "grace") || !strings.Contains(err.Error(), "maxAttempts") || !strings.Contains(err.Error(), "schema") {
		t.Errorf("bad settings: %v", err)
	}
}

// The table's settings and indexes are chosen so that settling an event touches no index. One index
// over a column that a success changes would undo that for all of them. The events are so few that a
// page has room for all their versions, whatever holds up its cleaning.
func TestSettlingTouchesNoIndex(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Handle((&fixture.Sink{}).On("orders"))
	updates, hot := 0, 0 // of what was settled so far
	for round := 1; ; round++ {
		before, hotBefore := updates, hot
		_, stop := env.Relay(outbox.RelayConfig{})
		for range 5 {
			env.Write(meshtest.Event("orders"))
		}
		env.AwaitCount(outbox.StatusDispatched, 5*round)
		stop()
		env.Pool.Reset()
		meshtest.Await(t, "all that was counted to be told", func() bool { // a server process tells it at its end
			var others int
			if err := env.Pool.QueryRow(t.Context(), `select count(*) from pg_stat_activity
				where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()`).Scan(&others); err != nil {
				t.Fatal(err)
			}
			return others == 0
		})
		if err := env.Pool.QueryRow(t.Context(), `select n_tup_upd, n_tup_hot_upd from pg_stat_user_tables where schemaname = 'mesh' and relname = 'outbox'`).Scan(&updates, &hot); err != nil {
			t.Fatal(err)
		}
		switch touched := updates - before - (hot - hotBefore); {
		case updates < before+5:
			t.Fatalf("%d updates are known, %d were known before", updates, before)
		case touched == 0:
			return
		case round == 10: // what takes long on a busy machine is tracked meanwhile, which touches one
			t.Fatalf("%d of %d updates touched the indexes", touched, updates-before)
		}
	}
}
