//go:build full

package topiclog_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestAbsentSubscriberHoldsBoundedCopiesAndDelaysNoOther(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("absent", oldest, "a", "b")
	e.subscribe("live", oldest, "b")
	j := e.handle("live", "b")
	e.publish("a", 1, 5600)
	stop := e.relay()
	stopped := func(r subscribers.Report) bool { return r.Consumers["absent"].Stopped == subscribers.StoppedUnsettled }
	e.awaitReport("a stopped subscriber", stopped)
	stop()
	e.relay()
	e.publish("b", 1, 2)
	j.expect(t, span(1, 2))
	r := e.awaitReport("the lag", func(r subscribers.Report) bool { return stopped(r) && r.Consumers["absent"].Lag["b"] == 2 })
	if copies, lag := scan[int64](e, copiesOf, "absent"), r.Consumers["absent"].Lag["a"]; copies > 5000 || copies+lag != 5600 {
		t.Fatalf("%d copies and a lag of %d, want at most 5000 copies, and 5600 together", copies, lag)
	}
	e.Handle(mesh.Handle(mesh.RawRoute("absent", "a"), succeed), mesh.Handle(mesh.RawRoute("absent", "b"), succeed))
	e.AwaitCount("dispatched", 5604)
}

func succeed(context.Context, mesh.Delivery[[]byte]) error { return nil }

func TestLargeCopiesAreBoundedByBytes(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("absent", oldest, "a")
	e.publish("a", 1, 200)
	e.exec(e.Pool, `update mesh.topic_event set payload = repeat('1', 512 * 1024)::bytea`)
	e.relay()
	e.awaitReport("a stopped subscriber", func(r subscribers.Report) bool { return r.Consumers["absent"].Stopped != "" })
	if copies := scan[int](e, copiesOf, "absent"); copies > 128 {
		t.Errorf("%d copies of 512 KiB, want at most 64 MiB", copies)
	}
}

func TestExhaustedCopiesHaveABoundOfTheirOwn(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 5700)
	e.exec(e.Pool, `update mesh.topic_event set aggregate_id = seq`)
	e.relay()
	e.awaitReport("a stopped subscriber", func(r subscribers.Report) bool { return r.Consumers["c"].Stopped != "" })
	const exhaust = `update mesh.outbox set status = 'failed', tracked_status = 'failed' where seq <= $1`
	e.exec(e.Pool, exhaust, maxParked-100)
	await(e, 5500, copiesOf, "c")
	e.exec(e.Pool, exhaust, 2*maxParked)
	e.awaitReport("too many exhausted copies", func(r subscribers.Report) bool { return r.Consumers["c"].Stopped == subscribers.StoppedExhausted })
	await(e, 5500, copiesOf, "c")
}

func TestCopyRequestEndsAtTheBoundOfExhaustedCopies(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.Tuning.CopyBatch, e.Tuning.MaxUnsettled = 2, 2
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 3*maxParked)
	e.exec(e.Pool, `update mesh.topic_event set aggregate_id = seq`)
	e.relay()
	r := e.awaitReport("a stopped subscriber", func(r subscribers.Report) bool { return r.Consumers["c"].Stopped == subscribers.StoppedUnsettled })
	// From now on, each copy is exhausted at once. The sleep lets the time of the next count come before all are made.
	e.exec(e.Pool, `
		create function exhaust() returns trigger language plpgsql as $$
		begin
			new.status = 'failed';
			new.tracked_status = 'failed';
			perform pg_sleep(0.001);
			return new;
		end $$;
		create trigger exhaust before insert on mesh.outbox for each row execute function exhaust()`)
	if err := e.store.RequestCopies(t.Context(), "c", r.Source, map[string]int64{"a": 3 * maxParked}, time.Now()); err != nil {
		t.Fatal(err)
	}
	e.awaitReport("too many exhausted copies", func(r subscribers.Report) bool { return r.Consumers["c"].Stopped == subscribers.StoppedExhausted })
	if copies := scan[int](e, copiesOf, "c"); copies < maxParked || copies == 3*maxParked {
		t.Errorf("%d copies, want the request to end soon after %d", copies, maxParked)
	}
}

func TestFollowersOfARetryingCopyLeaveRoomForOthers(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 5100)
	e.exec(e.Pool, `update mesh.topic_event set aggregate_id = 'other' where seq = 5100`)
	sub := mesh.Handle(mesh.RawRoute("c", "a"), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "other" {
			return nil
		}
		return mesh.RetryAfter(time.Hour, errors.New("not yet"))
	})
	e.Handle(sub)
	e.relay()
	e.AwaitCount(outbox.StatusDispatched, 1)
}

func TestCopiesWaitForASubscriberThatHasOnlyTaps(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.Handle(mesh.Tap("stats", mesh.Handle(mesh.RawRoute("c", "a"), succeed)))
	e.relay()
	written := meshtest.Event("c")
	written.AggregateID = "another"
	e.AwaitStatus(e.Write(written)[0].Row.ID, "dispatched")
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 3)
	e.AwaitCount(outbox.StatusDispatched, 1+3) // the written event, and the tap's copies of the published ones
	if n := e.Count(outbox.StatusPending); n != 3 {
		t.Errorf("%d copies wait for the subscriber, want 3", n)
	}
	e.handle("c", "a").expect(t, span(1, 3))
}

func TestKeysAndIDsOfCopies(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	long := strings.Repeat("k", 128)
	e.publish("a", 1, 8)
	e.exec(e.Pool, `update mesh.topic_event set headers = '{"tenant": "acme"}' where idempotency_key in ('a-2', 'a-7', 'a-8')`)
	e.exec(e.Pool, `update mesh.topic_event set idempotency_key = case idempotency_key when 'a-4' then $1 end where idempotency_key in ('a-4', 'a-5')`, long)
	e.exec(e.Pool, `update mesh.topic_event set content_type = $1, payload = '' where idempotency_key = 'a-6'`, mesh.ErasedContentType)
	same, other := meshtest.Event("c"), meshtest.Event("c")
	same.Type = "a"
	same.IdempotencyKey = "c:a-2"
	other.IdempotencyKey = "c:a-3"
	foreign := same
	foreign.IdempotencyKey = "c:a-7"
	foreign.Headers = map[string]string{"tenant": "bolt"}
	erased := same
	erased.IdempotencyKey = "c:a-8"
	erased.AggregateID = "bolt-8"
	e.Write(same, other, foreign, erased)
	e.exec(e.Pool, `update mesh.outbox set content_type = $1, payload = '' where idempotency_key = 'c:a-8'`, mesh.ErasedContentType)
	e.subscribe("c", oldest, "a")
	e.relay()
	await(e, 8, `select coalesce(max(place), 0) from mesh.topic_subscriber`)
	got := scan[string](e, `select string_agg(convert_from(o.payload, 'UTF8') || '=' || regexp_replace(coalesce(o.idempotency_key, 'none'), '[.]key:\w{32}$', '.digest'), ' ' order by o.seq)
		from mesh.outbox o join mesh.topic_event e on e.id::text = o.headers ->> $1 and o.id = mesh.topic_copy_id(e.id, 'c', 0) and o.occurred_at = e.created_at`, mesh.PublishedIDHeader)
	if want := "1=c:a-1 3=c.digest 4=" + mesh.Keyf("c:%s", long) + " 5=none 7=c.digest 8=c.digest"; got != want {
		t.Errorf("the copies are %s, want %s", got, want)
	}
}

func TestOpenTransactionWithACopysKeyStopsOnlyThatSubscriber(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("blocked", oldest, "a")
	e.subscribe("free", oldest, "a")
	blocked, free := e.handle("blocked", "a"), e.handle("free", "a")
	e.relay()
	e.awaitSynced()
	open := e.begin()
	e.exec(open, `select mesh.write('elsewhere', 'x', 'order', 'O-1', '{}', idempotency_key => 'blocked:a-4')`)
	e.publish("a", 1, 6)
	free.expect(t, span(1, 6))
	e.awaitReport("a failing subscriber", func(r subscribers.Report) bool { return r.Consumers["blocked"].Stopped == subscribers.StoppedFailing })
	blocked.expect(t, span(1, 3))
	e.commit(open)
	blocked.expect(t, span(1, 6))
}

func TestQuietSubscribersCauseNoWrites(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("quiet", oldest, "q")
	e.subscribe("busy", oldest, "a", "q")
	j := e.handle("busy", "a", "q")
	e.relay()
	e.awaitSynced()
	const versions = `select string_agg(xmin::text || ctid::text, ' ' order by consumer) from mesh.topic_subscriber where event_type = 'q'`
	before := scan[string](e, versions)
	e.publish("a", 1, 20)
	j.expect(t, span(1, 20))
	if after := scan[string](e, versions); after != before {
		t.Errorf("the rows of the quiet type are %s, want them unchanged: %s", after, before)
	}
}

func TestScheduledEventsEnterTheLogWhenDue(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.publish("a", 1, 1)
	e.publish("b", 1, 1)
	open := e.begin()
	e.publishIn(open, "a", 9, 9)
	e.exec(e.Pool, `insert into mesh.topic_scheduled (id, not_before, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id)
		select gen_random_uuid(), now() + due::interval, 'a', 'order', 'O-1', key, n::text::bytea, 'application/json', md5('') from (values
			(5, '-5s', 'a-9'), (4, '-1s', null), (2, '-3s', 'free'), (3, '-2s', 'b-1'), (7, '-4s', 'a-1'), (8, '1h', null)) v (n, due, key)`)
	e.subscribe("c", oldest, "a")
	j := e.handle("c", "a")
	e.relay()
	j.expect(t, span(1, 4))
	if err := open.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	j.expect(t, span(1, 5))
	await(e, 1, `select count(*) from mesh.topic_scheduled`)
}
