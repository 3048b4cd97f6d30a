//go:build full

package admin_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestPublishedEventIsShownWithItsSubscribers(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	runStatements(t, env, logOneEvent, copyForLoyalty, `insert into mesh.topic_subscriber (consumer, event_type) values ('search', 'order.placed')`,
		`update mesh.outbox set status = 'failed', error_code = 'bad', error_message = 'card: 4111'`)

	r := s.ask("GET", base+"/published-events/"+publishedID, "")
	e := answer[client.PublishedEvent](t, r)
	want := []client.StateCount{{State: "exhausted", Count: 1}, {State: "not copied", Count: 1}}
	if !slices.Equal(e.States, want) || string(e.Payload) != `{"card":"…"}` || e.Subscribers[0].ErrorMessage != "card:…" {
		t.Fatalf("got %s; want %v, and the card hidden in the payload and the error", r, want)
	}
	copyID := e.Subscribers[0].CopyId
	if got := answer[client.EventDetail](t, s.ask("GET", base+"/events/"+copyID, "")).PublishedId; got != publishedID {
		t.Errorf("the copy links to %q, want %s", got, publishedID)
	}
	r = s.ask("GET", base+"/published-events?eventType=order.placed&from=2020-01-01T00:00:00Z", "")
	if page := answer[client.PublishedEventPage](t, r); len(page.Items) != 1 || page.Items[0].Payload != nil || page.Items[0].SubscriberCount != 2 {
		t.Errorf("got %s; want the event with 2 subscribers and no payload", r)
	}
	for _, id := range []string{publishedID, "placed-1", "O-1", "trace-1"} {
		var got []string
		for _, item := range answer[client.Trace](t, s.ask("GET", base+"/trace/"+id, "")).Items {
			got = append(got, item.Summary)
		}
		want := []string{"published: order.placed of order O-1; 1 exhausted, 1 not copied", "subscriber loyalty: exhausted", "subscriber search: not copied", "copied to loyalty"}
		if !slices.Equal(got, want) {
			t.Errorf("trace %s: got %q, want %q", id, got, want)
		}
	}
	if r := s.ask("GET", base+"/trace/"+copyID, ""); !strings.Contains(string(r.body), "from published event "+publishedID) {
		t.Errorf("trace of the copy: got %s, want the published event's id", r)
	}
}

func newEraser(t *testing.T, env *meshtest.Env) admin.Eraser {
	t.Helper()
	m, err := mesh.New(env.NC, env.Mesh)
	if err != nil {
		t.Fatal(err)
	}
	serve(t, env) // creates the streams
	return admin.Eraser{DB: env.Pool, Mesh: m, By: "test"}
}

func expectNoContent(t *testing.T, env *meshtest.Env) {
	t.Helper()
	rows, _ := env.Pool.Query(t.Context(), `select 'log' from mesh.topic_event where payload <> '' or headers <> '{}' or content_type <> $1
		union all select 'outbox' from mesh.outbox where payload <> '' union all select 'scheduled' from mesh.topic_scheduled
		union all select 'pg_stats' from pg_stats s where tablename like 'topic%' and attname = 'payload' and s::text like '%34313131%'`, mesh.ErasedContentType)
	if left, err := pgx.CollectRows(rows, pgx.RowTo[string]); err != nil || len(left) > 0 {
		t.Errorf("content is left in %v (%v), want none", left, err)
	}
}

func TestEraseReachesPublishedEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	eraser := newEraser(t, env)
	runStatements(t, env, logOneEvent, `
		insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, position, numbered_at)
		select gen_random_uuid(), 'unheard', aggregate_type, aggregate_id, payload, content_type, trace_id, 2, now() from mesh.topic_event;
		insert into mesh.topic_scheduled (id, not_before, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		values (gen_random_uuid(), '2199-01-01', 'order.late', 'order', 'O-1', '1', 'application/json', 't');
		analyze mesh.topic_event`)
	report, err := eraser.Erase(t.Context(), "order", "O-1")
	if !errors.Is(err, admin.ErrUnfinished) || len(report.Unfinished) != 2 || !slices.Contains(report.Unfinished, publishedID) {
		t.Fatalf("got %v, unfinished %v; want ErrUnfinished for the uncopied and the scheduled event", err, report.Unfinished)
	}
	eraser.SkipUnfinished = true
	if _, err := eraser.Erase(t.Context(), "order", "O-1"); err != nil {
		t.Fatal(err)
	}
	expectNoContent(t, env)
}

func TestEraseReachesACopyThatCommitsMeanwhile(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	eraser := newEraser(t, env)
	eraser.SkipUnfinished = true
	runStatements(t, env, logOneEvent)
	relay, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Rollback(t.Context())
	if _, err := relay.Exec(t.Context(), copyForLoyalty); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := eraser.Erase(t.Context(), "order", "O-1")
		done <- err
	}()
	meshtest.Await(t, "the erasure to wait or end", func() (waits bool) {
		err := env.Pool.QueryRow(t.Context(), `select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'relation')`).Scan(&waits)
		return err == nil && waits || len(done) > 0
	})
	if err := errors.Join(relay.Commit(t.Context()), <-done); err != nil {
		t.Fatal(err)
	}
	expectNoContent(t, env)
}

func TestEraseDoesNotWaitForEverForALockOnTheSubscribers(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	eraser := newEraser(t, env)
	eraser.SkipUnfinished = true
	runStatements(t, env, logOneEvent)
	open, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer open.Rollback(t.Context())
	if _, err := open.Exec(t.Context(), copyForLoyalty); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := eraser.Erase(ctx, "order", "O-1"); err == nil || !strings.Contains(err.Error(), "end it, and erase again") {
		t.Fatalf("got error %v, want one that names the open transaction", err)
	}
	if err := open.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := eraser.Erase(t.Context(), "order", "O-1"); err != nil {
		t.Fatal(err)
	}
	expectNoContent(t, env)
}

func TestEraseOfAHeldAggregateReleasesNoneOfItsEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	eraser := newEraser(t, env)
	var last, overtook atomic.Int64
	sub := mesh.Handle(mesh.Topic[int64]{Type: "order.placed", AggregateType: "order"}.Subscriber("loyalty", mesh.FromOldest),
		func(_ context.Context, d mesh.Delivery[int64]) error {
			if d.Data == 1 {
				return mesh.Permanent(errors.New("broken"))
			}
			last.Store(d.Data)
			if d.Data <= 20 {
				overtook.Add(1)
			}
			return nil
		})
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	runStatements(t, env, `select mesh.publish('order.placed', 'order', 'O-1', n::text::jsonb) from generate_series(1, 20) n`)
	meshtest.Await(t, "19 held copies", func() bool {
		held, err := operator.DefaultSchema.HeldAggregates(t.Context(), env.Pool, 1)
		return err == nil && len(held) == 1 && held[0].Events == 19
	})
	if report, err := eraser.Erase(t.Context(), "order", "O-1"); !errors.Is(err, admin.ErrUnfinished) || len(report.Unfinished) != 20 {
		t.Fatalf("got %v and %d unfinished events, want ErrUnfinished and 20", err, len(report.Unfinished))
	}
	eraser.SkipUnfinished = true
	if _, err := eraser.Erase(t.Context(), "order", "O-1"); err != nil {
		t.Fatal(err)
	}
	expectNoContent(t, env)
	runStatements(t, env, `select mesh.publish('order.placed', 'order', 'O-1', '21')`)
	meshtest.Await(t, "the aggregate's next event", func() bool { return last.Load() == 21 })
	if n := overtook.Load(); n > 0 {
		t.Errorf("the handler got %d erased events, want none", n)
	}
}
