//go:build full

package published_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// newLog returns a log of the events 1 to n. Event i has the key k-i, the type t(i % types) and the aggregate A-(i % 4),
// and is from second i after epoch. The last 3 are not numbered.
func newLog(t *testing.T, n, types int) published.Log {
	t.Helper()
	l := published.Log{DB: pgtest.Pool(t, meshtest.Migrate)}
	exec(t, l, `insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id,
			created_at, position, numbered_at)
		select gen_random_uuid(), 't' || i % $2, 'order', 'A-' || i % 4, 'k-' || i, i::text::bytea, 'application/json', 'trace-' || i / 10,
			at, case when i <= $1 - 3 then i end, case when i <= $1 - 3 then at end
		from generate_series(1, $1::int) i, lateral (select $3::timestamptz + i * interval '1 s' as at) a order by i`, n, types, epoch)
	exec(t, l, `insert into mesh.topic (event_type, last_position)
		select event_type, max(position) from mesh.topic_event where position is not null group by 1`)
	return l
}

func exec(t *testing.T, l published.Log, sql string, args ...any) {
	t.Helper()
	if _, err := l.DB.Exec(t.Context(), sql, args...); err != nil {
		t.Fatal(err)
	}
}

func TestFindPagesThroughEveryMatchOnce(t *testing.T) {
	t.Parallel()
	l := newLog(t, 40, 7)
	second := func(i int) time.Time { return epoch.Add(time.Duration(i) * time.Second) }
	for _, c := range []struct {
		query   published.Query
		matches func(i int) bool
	}{
		{published.Query{}, func(int) bool { return true }},
		{published.Query{Type: "t4"}, func(i int) bool { return i%7 == 4 }},
		{published.Query{Type: "none"}, func(int) bool { return false }},
		{published.Query{Type: "\x00"}, func(int) bool { return false }},
		{published.Query{AggregateType: "order", AggregateID: "A-3"}, func(i int) bool { return i%4 == 3 }},
		{published.Query{AggregateID: "A-3", TraceID: "trace-1"}, func(i int) bool { return i%4 == 3 && i/10 == 1 }},
		{published.Query{TraceID: "trace-3"}, func(i int) bool { return i/10 == 3 }},
		{published.Query{IdempotencyKey: "k-9"}, func(i int) bool { return i == 9 }},
		{published.Query{From: second(11), To: second(23)}, func(i int) bool { return i >= 11 && i < 23 }},
		{published.Query{To: second(40)}, func(i int) bool { return i < 40 }},
		{published.Query{Type: "t2", To: second(23)}, func(i int) bool { return i%7 == 2 && i < 23 }},
	} {
		var got, want []string
		for i := 40; i > 0; i-- {
			if c.matches(i) {
				want = append(want, fmt.Sprint("k-", i))
			}
		}
		for cursor, first := "", true; first || cursor != ""; first = false {
			page, err := l.Find(t.Context(), c.query, 2, cursor)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Items {
				got = append(got, e.IdempotencyKey)
			}
			cursor = page.NextCursor
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", c.query, got, want)
		}
	}
	if _, err := l.Find(t.Context(), published.Query{}, 0, "nonsense"); !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("with a wrong cursor: got %v, want a FieldError", err)
	}
}

func TestEachSubscriberHasAStatus(t *testing.T) {
	t.Parallel()
	l := newLog(t, 10, 1)
	key := strings.Repeat("k", 128)
	exec(t, l, `update mesh.topic_event set idempotency_key = $1 where position = 5`, key)
	e, err := l.GetByKey(t.Context(), key)
	if err != nil || len(e.Subscribers) != 0 || string(e.Payload) != "5" {
		t.Fatalf("got %+v, %v; want payload 5 and no subscribers", e, err)
	}
	exec(t, l, `insert into mesh.topic_subscriber (consumer, event_type, start_at, removed, run, place) values
		('copied', 't0', null, false, 0, 7), ('by_hand', 't0', null, false, 0, 7), ('behind', 't0', null, false, 0, 4), ('late', 't0', now(), false, 0, 7),
		('old', 't0', null, false, 0, 5), ('gone', 't0', null, true, 0, 7), ('rebuilt', 't0', null, false, 1, 0), ('other', 't9', null, false, 0, 0)`)
	exec(t, l, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id, status)
		select id, consumer, 't0', 'order', 'A-1', key, '5', 'application/json', 't', status from (values
			(mesh.topic_copy_id($1, 'copied', 0), 'copied', null, 'failed'), (mesh.topic_copy_id($1, 'rebuilt', 0), 'rebuilt', null, 'dispatched'),
			(gen_random_uuid(), 'by_hand', $2, 'dispatched')) v (id, consumer, key, status)`, e.ID, mesh.Keyf("%s:%s", "by_hand", key))
	expect := func(want string) {
		t.Helper()
		e, err := l.Get(t.Context(), e.ID)
		var got []string
		for _, s := range e.Subscribers {
			got = append(got, s.Consumer+" "+string(s.State))
		}
		if got := strings.Join(got, ", "); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
	expect("copied exhausted, behind not copied, rebuilt not copied, by_hand handled, old purged, late before start")
	exec(t, l, `update mesh.topic_event set content_type = $1`, mesh.ErasedContentType)
	expect("copied exhausted, by_hand handled, behind erased, old erased, rebuilt erased, late before start")
	if _, err := l.GetByKey(t.Context(), "unknown"); !errors.Is(err, outbox.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

// The relay copies a subscriber's types in the order of the log, so it may work for long on another type than the gap's.
func TestGapProgressesWhileAnotherTypeIsCopied(t *testing.T) {
	t.Parallel()
	l := newLog(t, 20, 2)
	exec(t, l, `insert into mesh.topic_subscriber (consumer, event_type, place) values ('c', 't0', 0), ('c', 't1', 0), ('other', 't0', 0)`)
	progress := func() int64 {
		t.Helper()
		gaps, err := l.FindGaps(t.Context(), operator.Query{Consumers: []string{"c"}, Types: []string{"t1"}}, nil)
		if err != nil || len(gaps.List) != 1 || gaps.List[0].Last != 17 {
			t.Fatalf("got %+v, %v; want one gap up to position 17", gaps, err)
		}
		return gaps.List[0].Progress
	}
	before := progress()
	exec(t, l, `update mesh.topic_subscriber set place = 6 where consumer = 'other'`)
	if progress() != before {
		t.Error("another subscriber's copies count as progress")
	}
	exec(t, l, `update mesh.topic_subscriber set place = 6 where consumer = 'c' and event_type = 't0'`)
	if progress() <= before {
		t.Error("the copies of another type do not count as progress")
	}
}

func TestManySubscribersShortenAPage(t *testing.T) {
	t.Parallel()
	l := newLog(t, 30, 1)
	exec(t, l, `insert into mesh.topic_subscriber (consumer, event_type) select 'c' || i, 't0' from generate_series(1, 1000) i`)
	page, err := l.Find(t.Context(), published.Query{}, 0, "")
	if err != nil || len(page.Items) != 10 || page.NextCursor == "" {
		t.Fatalf("got %d events, cursor %q, %v; want 10 and a cursor", len(page.Items), page.NextCursor, err)
	}
	if got, want := page.Items[9].Counts(), []published.Count{{State: published.NotCopied, Count: 1000}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
