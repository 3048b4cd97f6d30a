//go:build full

package topiclog_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	emptied = `select count(*) from mesh.outbox where payload is null`
	// ownPayloads lists the payloads that the copies themselves have.
	ownPayloads = `select coalesce(string_agg(convert_from(payload, 'UTF8'), ' ' order by seq), '') from mesh.outbox`
)

func (e *env) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

// newSharingEnv keeps payloads once, and has the subscriber mail.
func newSharingEnv(t *testing.T) *env {
	t.Parallel()
	e := newEnv(t)
	e.check(sharedpayload.Begin(t.Context(), readcommitted.DB{Pool: e.Pool}, outbox.DefaultSchema))
	e.subscribe("mail", oldest, "placed")
	return e
}

// handleThree leaves three copies that have given up the payloads 1, 2 and 3.
func (e *env) handleThree() *journal {
	e.relay()
	j := e.handle("mail", "placed")
	e.publish("placed", 1, 3)
	await(e, 3, emptied)
	return j
}

func (e *env) copyID(n int) string {
	return scan[string](e, `select id::text from mesh.outbox where idempotency_key = $1`, fmt.Sprint("mail:placed-", n))
}

func (e *env) operator() operator.Operator { return operator.Operator{DB: e.Pool, Mesh: e.mesh} }

func TestOnlyAHandledCopyGivesUpItsPayload(t *testing.T) {
	meshtest.Jobs(t)
	e, ctx := newSharingEnv(t), t.Context()
	e.relay()
	e.Handle(mesh.Handle(mesh.Route[int]{Consumer: "mail", Type: "placed"}, func(_ context.Context, d mesh.Delivery[int]) error {
		switch {
		case d.Data == 2 && d.Attempt == 1:
			return mesh.RetryAfter(time.Millisecond, errors.New("not yet"))
		case d.Data >= 3 && d.Data <= 5:
			return mesh.Permanent(errors.New("never"))
		}
		return nil
	}))
	e.publish("placed", 1, 5)
	e.AwaitCount(outbox.StatusDispatched, 2)
	e.AwaitCount(outbox.StatusFailed, 3)
	_, err := e.operator().Skip(ctx, e.copyID(4), operator.Action{})
	e.check(err)
	_, err = meshtest.Replace(ctx, e.operator(), e.copyID(5), operator.Edit{Payload: []byte("6")}, operator.Action{})
	e.check(err)
	e.exec(e.Pool, `select mesh.write('mail', 'placed', 'order', 'O-1', '7')`)
	e.AwaitCount(outbox.StatusDispatched, 4)
	if got := scan[string](e, ownPayloads); got != "3 4 5 6 7" {
		t.Errorf("the rows have the payloads %q, want those of the failed, skipped, edited and written events", got)
	}
	if _, err := e.Pool.Exec(ctx, `update mesh.outbox set payload = null where log_position is null`); err == nil {
		t.Error("a written event may lose its payload")
	}
}

func TestCopiesKeepTheirPayloadsUntilTheOutboxIsSwitched(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("mail", oldest, "placed")
	e.relay()
	e.handle("mail", "placed")
	e.publish("placed", 1, 2)
	e.AwaitCount(outbox.StatusDispatched, 2)
	e.check(sharedpayload.Begin(t.Context(), readcommitted.DB{Pool: e.Pool}, outbox.DefaultSchema))
	e.publish("placed", 3, 500) // too many for copyFew
	e.AwaitCount(outbox.StatusDispatched, 500)
	if got := scan[string](e, ownPayloads); got != "1 2" {
		t.Errorf("the copies have the payloads %q, want 1 2", got)
	}
}

func TestCopySharesOnlyIfTheLogOutlastsIt(t *testing.T) {
	e := newSharingEnv(t)
	e.exec(e.Pool, `insert into mesh.topic (event_type, retention) values ('brief', '1 day')`)
	e.relay()
	e.awaitSynced()
	e.publish("old", 1, 1)
	e.awaitNumbered()
	e.exec(e.Pool, `update mesh.topic_event set numbered_at = numbered_at - interval '2 hours'`)
	e.subscribe("mail", oldest, "old", "brief")
	e.handle("mail", "placed", "old", "brief")
	e.AwaitCount(outbox.StatusDispatched, 1)
	e.publish("brief", 2, 2)
	e.exec(e.Pool, `select mesh.publish('placed', 'order', 'O-1', '3', id => '00000000-0000-0000-0000-000000000003')`)
	e.publish("placed", 4, 4)
	e.AwaitCount(outbox.StatusDispatched, 4)
	if got := scan[string](e, ownPayloads); got != "1 2 3" {
		t.Errorf("the copies have the payloads %q, want 1 2 3", got)
	}
}

func TestReadersGetASharedPayload(t *testing.T) {
	e, ctx := newSharingEnv(t), t.Context()
	j := e.handleThree()
	if row, _ := e.Row(e.copyID(2)); string(row.Payload) != "2" || row.Purged() {
		t.Errorf("Get has the payload %q", row.Payload)
	}
	isOdd := func(e *mesh.Event) bool { return bytes.ContainsAny(e.Payload, "13") }
	if page, err := operator.DefaultSchema.FindByPayload(ctx, e.Pool, operator.Query{}, isOdd, 10, ""); err != nil || len(page.Items) != 2 {
		t.Errorf("the search found %d events, %v; want 2", len(page.Items), err)
	}
	for payload, differs := range map[string]bool{"2": false, "9": true} {
		w := e.Write(mesh.Event{Consumer: "mail", Type: "placed", AggregateType: "order", AggregateID: "O-1", IdempotencyKey: "mail:placed-2", Payload: []byte(payload)})[0]
		if !w.Existed || w.Differs != differs || string(w.Row.Payload) != "2" {
			t.Errorf("Write of %s: got %+v", payload, w)
		}
		got := scan[string](e, `select coalesce(mesh.write('mail', 'placed', 'order', 'O-1', $1::text, 'mail:placed-2') ->> 'differs', '')`, payload)
		if got != fmt.Sprint(differs) {
			t.Errorf("write() of %s says that it differs: %q", payload, got)
		}
	}

	done, err := e.operator().Refill(ctx, "mail", "mail", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{})
	if err != nil || done.Published != 3 || done.Missing != 0 {
		t.Fatalf("the refill: got %+v, %v", done, err)
	}
	j.expect(t, []int{1, 2, 3, 1, 2, 3})
}

// The payloads exceed what one statement reads, and are no JSON, so that an empty one would be sent.
func TestLargeSharedPayloadsAreSentAgainWhole(t *testing.T) {
	e, ctx := newSharingEnv(t), t.Context()
	const events, size = 40, 500_000
	var whole, failing atomic.Int64
	e.relay()
	e.Handle(mesh.Handle(mesh.RawRoute("mail", "placed"), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if len(d.Data) == size {
			whole.Add(1)
		}
		if failing.CompareAndSwap(1, 0) {
			return mesh.Permanent(errors.New("not this time"))
		}
		return nil
	}))
	e.exec(e.Pool, `select mesh.publish('placed', 'order', n::text, repeat('x', $2)::bytea, content_type => 'text/plain') from generate_series(1, $1::int) n`, events, size)
	await(e, events, emptied)
	failing.Store(1)
	_, err := e.operator().Refill(ctx, "mail", "mail", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{})
	e.check(err)
	meshtest.Await(t, "each payload a second time", func() bool { return whole.Load() == 2*events })

	await(e, size, `select coalesce(max(octet_length(payload)), 0) from mesh.outbox where status = 'failed'`)
	_, err = e.operator().Replay(ctx, scan[string](e, `select id::text from mesh.outbox where status = 'failed'`), operator.Action{})
	e.check(err)
	meshtest.Await(t, "the replay of the failed copy", func() bool { return whole.Load() == 2*events+1 })
}

func TestCopiesGetTheirPayloadsBackFromTheLog(t *testing.T) {
	for name, change := range map[string]string{
		"deleted":           `delete from mesh.topic_event`,
		"truncated":         `truncate mesh.topic_event`,
		"erased":            `update mesh.topic_event set payload = '', content_type = '` + mesh.ErasedContentType + `'`,
		"lowered retention": `update mesh.topic_event set numbered_at = now() - interval '2 min'; update mesh.topic set retention = '1 min'`,
		"migrated down":     "",
	} {
		t.Run(name, func(t *testing.T) {
			e := newSharingEnv(t)
			stop := e.relay()
			e.handle("mail", "placed")
			e.publish("placed", 1, 3)
			await(e, 3, emptied)
			if change == "" {
				stop()
				e.check(e.Pool.AcquireFunc(t.Context(), func(c *pgxpool.Conn) error { return outbox.DefaultSchema.MigrateDown(t.Context(), c.Conn(), 48, false) }))
			} else {
				e.exec(e.Pool, change)
			}
			await(e, "1 2 3", ownPayloads)
		})
	}
}

func TestSuccessDuringAPurgeOfTheLogKeepsItsPayload(t *testing.T) {
	e, ctx := newSharingEnv(t), t.Context()
	e.relay()
	e.publish("placed", 1, 1)
	await(e, 1, copiesOf, "mail")
	e.check(pgx.BeginFunc(ctx, e.Pool, func(tx pgx.Tx) error {
		e.exec(tx, `delete from mesh.topic_event`)
		e.handle("mail", "placed").expect(t, []int{1})
		return nil
	}))
	e.AwaitCount(outbox.StatusDispatched, 1)
	await(e, "1", ownPayloads)
}

// A copy that is made during an erasure escapes the trigger. One that is erased without its log keeps its mark.
func TestHalfErasedEventIsNeitherSentEmptyNorRevived(t *testing.T) {
	e, ctx := newSharingEnv(t), t.Context()
	e.handleThree()
	const erased = `content_type = '` + mesh.ErasedContentType + `'`
	e.exec(e.Pool, `alter table mesh.topic_event disable trigger user;
		update mesh.outbox set content_type = 'text/plain' where log_position = 1;
		update mesh.topic_event set payload = '', `+erased+` where position = 1;
		update mesh.outbox set `+erased+` where log_position = 2;
		alter table mesh.topic_event enable trigger user;
		delete from mesh.topic_event`)
	done, err := e.operator().Refill(ctx, "mail", "mail", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{})
	if err != nil || done.Published != 1 || done.Missing != 2 {
		t.Errorf("the refill: got %+v, %v; want only the third event", done, err)
	}
	await(e, "3", ownPayloads)
	e.check(sharedpayload.End(ctx, readcommitted.DB{Pool: e.Pool}, outbox.DefaultSchema, func(int64) {}))
	await(e, 2, `select count(*) from mesh.outbox where payload = '' and headers = '{}' and `+erased)
}

func TestLogOutlastsTheCopiesByAnHour(t *testing.T) {
	e := newSharingEnv(t)
	e.handleThree()
	e.exec(e.Pool, `update mesh.topic_event set numbered_at = now() - interval '168 h' - case position when 1 then interval '61 min' else '59 min' end`)
	await(e, 1, `select purged from mesh.topic`)
	if n := scan[int](e, emptied); n != 2 {
		t.Errorf("%d copies share their payloads, want 2", n)
	}
	e.check(sharedpayload.End(t.Context(), readcommitted.DB{Pool: e.Pool}, outbox.DefaultSchema, func(int64) {}))
	await(e, 3, `select purged from mesh.topic`)
	await(e, "1 2 3", ownPayloads)
}

func TestPurgeTakesFewerEventsAfterAFailure(t *testing.T) {
	e := newSharingEnv(t)
	e.exec(e.Pool, `create function refuse_many() returns trigger language plpgsql as $$
		begin
			if (select count(*) from gone) > 20 then raise query_canceled; end if;
			return null;
		end $$;
		create trigger refuse_many after delete on mesh.topic_event referencing old table as gone for each statement execute function refuse_many()`)
	e.relay()
	e.publish("placed", 1, 100)
	await(e, 100, copiesOf, "mail")
	e.exec(e.Pool, `update mesh.topic_event set numbered_at = now() - interval '30 days'`)
	await(e, 100, `select purged from mesh.topic`)
}

func TestWayBackUnderTrafficLeavesNoCopyEmpty(t *testing.T) {
	e, ctx := newSharingEnv(t), t.Context()
	e.subscribe("late", oldest, "placed")
	j := e.handleThree()
	db := readcommitted.DB{Pool: e.Pool}
	e.publish("placed", 4, 450)
	interrupted, cancel := context.WithCancel(ctx)
	if err := sharedpayload.End(interrupted, db, outbox.DefaultSchema, func(int64) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want an interruption", err)
	}
	if mode, err := sharedpayload.ReadMode(ctx, db, outbox.DefaultSchema); mode != sharedpayload.Returning {
		t.Errorf("the mode is %q, %v", mode, err)
	}
	e.check(sharedpayload.End(ctx, db, outbox.DefaultSchema, func(int64) {}))
	late := e.handle("late", "placed") // its copies were made before, and are handled after
	j.expect(t, span(1, 450))
	late.expect(t, span(1, 450))
	e.AwaitCount(outbox.StatusDispatched, 900)
	got := scan[[]int](e, `select array(select coalesce(convert_from(payload, 'UTF8')::int, 0) from mesh.outbox order by consumer, seq)`)
	if !slices.Equal(got, slices.Concat(span(1, 450), span(1, 450))) {
		t.Errorf("the copies have the payloads %v", got)
	}
}
