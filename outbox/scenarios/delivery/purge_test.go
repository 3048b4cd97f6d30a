//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/relay"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// agedRows commits rows of a status, written and settled so long ago, each with a failed attempt.
const agedRows = `
with made as (
	insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id, status, tracked_status, created_at, settled_at)
	select gen_random_uuid(), $1, 'order.created', 'order', 'O-1', $1 || ':' || i, '{}', 'application/json', 'trace', $2, nullif($2, 'dispatched'),
		now() - $3::float8 * interval '1 s', case when $4::float8 >= 0 then now() - $4::float8 * interval '1 s' end
	from generate_series(1, $5::int) i returning id
)
insert into mesh.outbox_attempt select id, 0, 1, 'here', now(), 1, 'handler_error', 'no' from made`

func aged(t *testing.T, env *meshtest.Env, name, status string, written, settled time.Duration, n int) {
	t.Helper()
	exec(t, env, agedRows, name, status, written.Seconds(), settled.Seconds(), n)
}

// left counts rows by consumer.
func left(t *testing.T, env *meshtest.Env) map[string]int {
	t.Helper()
	got := map[string]int{}
	rows, err := env.Pool.Query(t.Context(), `select consumer, count(*) from mesh.outbox group by 1`)
	if err != nil {
		t.Fatal(err)
	}
	var name string
	var n int
	if _, err := pgx.ForEachRow(rows, []any{&name, &n}, func() error { got[name] = n; return nil }); err != nil {
		t.Fatal(err)
	}
	return got
}

func rows(t *testing.T, p *relay.Purger) (gone, looked int64) {
	t.Helper()
	gone, looked, err := p.Rows(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return gone, looked
}

func TestPurgeTakesOnlyWhatHasLongBeenSettled(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	want := map[string]int{}
	for _, c := range []struct {
		name, status     string
		written, settled time.Duration
		purged           bool
	}{
		{"pending", outbox.StatusPending, 100 * fixture.Week, -1, false},
		{"old-dispatched", outbox.StatusDispatched, 2 * fixture.Week, 2 * fixture.Week, true},
		{"dispatching", outbox.StatusDispatching, 100 * fixture.Week, -1, false},
		{"failed", outbox.StatusFailed, 100 * fixture.Week, -1, false},
		{"old-skipped", outbox.StatusSkipped, 2 * fixture.Week, fixture.Week + time.Minute, true},
		{"settled-late", outbox.StatusDispatched, 100 * fixture.Week, fixture.Week - time.Minute, false},
		{"skipped-late", outbox.StatusSkipped, 100 * fixture.Week, time.Hour, false},
		{"written-tomorrow", outbox.StatusDispatched, -24 * time.Hour, fixture.Week + time.Hour, true},
		{"just-old", outbox.StatusDispatched, fixture.Week + 2*time.Minute, fixture.Week + time.Minute, true},
		{"young", outbox.StatusDispatched, fixture.Week - time.Minute, fixture.Week - 2*time.Minute, false},
		{"new", outbox.StatusPending, 0, -1, false},
	} {
		aged(t, env, c.name, c.status, c.written, c.settled, 3)
		if !c.purged {
			want[c.name] = 3
		}
	}
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	if gone, _ := rows(t, p); gone != 12 {
		t.Errorf("%d rows purged, want 12", gone)
	}
	if diff := cmp.Diff(want, left(t, env)); diff != "" {
		t.Errorf("(-want +left)\n%s", diff)
	}
	if n := scan[int](t, env, `select count(*) from mesh.outbox_attempt where event_id not in (select id from mesh.outbox)`); n != 0 {
		t.Errorf("%d attempts of purged rows", n)
	}
	if n := scan[int](t, env, `select count(*) from mesh.outbox_attempt`); n != 3*len(want) {
		t.Errorf("%d attempts, want those of %d rows", n, 3*len(want))
	}
	// What is settled later is found by a later walk, from the bottom.
	exec(t, env, `update mesh.outbox set status = 'dispatched', tracked_status = null, settled_at = now() - interval '8 days' where consumer = 'failed'`)
	p.Walk()
	if gone, _ := rows(t, p); gone != 3 || left(t, env)["failed"] != 0 {
		t.Errorf("%d rows purged, left %v", gone, left(t, env))
	}
}

// The cost of a pass depends on what has become old since the last one, not on what lies there.
func TestPurgePassesByOldFailedRowsOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	aged(t, env, "failed", outbox.StatusFailed, 100*fixture.Week, -1, 5000)
	aged(t, env, "a", outbox.StatusDispatched, 2*fixture.Week, 2*fixture.Week, 100)
	aged(t, env, "young", outbox.StatusDispatched, time.Hour, time.Hour, 3000)
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	if gone, looked := rows(t, p); gone != 100 || looked < 5100 || looked > 6100 {
		t.Errorf("first pass: %d of %d rows", gone, looked)
	}
	if gone, looked := rows(t, p); gone != 0 || looked > 1000 {
		t.Errorf("second pass: %d of %d rows", gone, looked)
	}
	exec(t, env, `update mesh.outbox set created_at = created_at - interval '8 days', settled_at = settled_at - interval '8 days' where consumer = 'young'`)
	if gone, looked := rows(t, p); gone != 3000 || looked > 3000 {
		t.Errorf("third pass: %d of %d rows", gone, looked)
	}
	if diff := cmp.Diff(map[string]int{"failed": 5000}, left(t, env)); diff != "" {
		t.Errorf("(-want +left)\n%s", diff)
	}
}

// With a short retention, a row that was not due when a pass went by must not stay until the next day.
func TestPurgeReturnsToARowThatWasSettledLate(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	aged(t, env, "late", outbox.StatusDispatching, time.Hour, -1, 1)
	aged(t, env, "prompt", outbox.StatusDispatched, time.Hour, time.Hour, 1)
	p := fixture.Purger(t, env, time.Second, fixture.Week)
	if gone, _ := rows(t, p); gone != 1 {
		t.Fatalf("%d rows purged, want 1", gone)
	}
	exec(t, env, `update mesh.outbox set status = 'dispatched', tracked_status = null, settled_at = now() - interval '1 minute'`)
	meshtest.Await(t, "the late row to be purged", func() bool {
		gone, _ := rows(t, p)
		return gone == 1
	})
}

// beforeDeletingNotes does something after the purger has chosen notes, and before it deletes them.
type beforeDeletingNotes struct{ between }

func (b beforeDeletingNotes) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	for _, q := range data.Batch.QueuedQueries {
		if strings.Contains(q.SQL, `delete from "mesh".inbox`) {
			b.do()
		}
	}
	return ctx
}
func (beforeDeletingNotes) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (beforeDeletingNotes) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

func TestPurgeSparesNotesThatTookThePlaceOfOldOnes(t *testing.T) {
	t.Parallel()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeSimpleProtocol} {
		env := meshtest.New(t)
		const insert = `insert into mesh.inbox select s, 'orders', 'order.created', k, e, now() - days * interval '1 day' from (values %s) v (s, k, e, days)`
		exec(t, env, fmt.Sprintf(insert, `('s', 'a', 'e', 40), ('s', 'b', 'e', 40), ('s', 'c', 'e', 40), ('s', 'd', 'e', 40)`))
		replace := sync.OnceFunc(func() {
			exec(t, env, `truncate mesh.inbox`)
			exec(t, env, fmt.Sprintf(insert, `('s', 'young', 'e', 0), ('s', 'event', 'other', 40), ('other', 'subscription', 'e', 40), ('s', 'd', 'e', 40)`))
		})
		env.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
			c.Tracer = beforeDeletingNotes{between{replace}}
			c.DefaultQueryExecMode = mode
		})
		if err := fixture.Purger(t, env, fixture.Week, 4*fixture.Week).Ledger(t.Context()); err != nil {
			t.Fatal(err)
		}
		const want = "event subscription young"
		if got := scan[string](t, env, `select coalesce(string_agg(key, ' ' order by key), '') from mesh.inbox`); got != want {
			t.Errorf("%v: notes %q are left, want %q", mode, got, want)
		}
	}
}

func TestPurgeLeavesOutWhatSomebodyHolds(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	aged(t, env, "old", outbox.StatusDispatched, 2*fixture.Week, 2*fixture.Week, 10)
	tx := fixture.LockRow(t, env, scan[string](t, env, `select id::text from mesh.outbox order by seq offset 4 limit 1`))
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	if gone, _ := rows(t, p); gone != 9 {
		t.Errorf("%d rows purged, want 9", gone)
	}
	fixture.Rollback(t, tx)
	p.Walk()
	if gone, _ := rows(t, p); gone != 1 {
		t.Errorf("%d rows purged, want 1", gone)
	}
}

//test:slow
func TestPurgeWhileWritersWrite(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	aged(t, env, "failed", outbox.StatusFailed, 3*fixture.Week, -1, 500)
	aged(t, env, "old", outbox.StatusDispatched, 2*fixture.Week, 2*fixture.Week, 25_000)
	aged(t, env, "skipped", outbox.StatusSkipped, 2*fixture.Week, 2*fixture.Week, 5_000)
	aged(t, env, "pending", outbox.StatusPending, 2*fixture.Week, -1, 500)
	aged(t, env, "old2", outbox.StatusDispatched, 2*fixture.Week, 2*fixture.Week, 20_000)
	aged(t, env, "young", outbox.StatusDispatched, time.Hour, time.Hour, 500)
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	var wg sync.WaitGroup
	var written atomic.Int64
	done := make(chan struct{})
	for writer := range 4 {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				default:
				}
				// Keys that are being purged are among those written.
				known, fresh := meshtest.Event("writers"), meshtest.Event("writers")
				known.IdempotencyKey = fmt.Sprintf("old2:%d", 1+(writer*5000+i*7)%20_000)
				fresh.IdempotencyKey = fmt.Sprintf("w:%d:%d", writer, i)
				for _, e := range []mesh.Event{known, fresh} {
					err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
						w, err := outbox.New(nil).Write(t.Context(), tx, e)
						if taken := (*outbox.TakenError)(nil); errors.As(err, &taken) {
							return nil // its row is there still
						}
						if err == nil && !w[0].Existed {
							written.Add(1)
						}
						return err
					})
					if err != nil && !strings.Contains(err.Error(), "purged meanwhile") {
						t.Errorf("writer: %v", err)
						return
					}
				}
			}
		})
	}
	meshtest.Await(t, "writers to be at work", func() bool { return written.Load() > 20 })
	gone, _ := rows(t, p)
	close(done)
	wg.Wait()
	if gone != 50_000 {
		t.Errorf("%d rows purged, want 50,000", gone)
	}
	if diff := cmp.Diff(map[string]int{"failed": 500, "pending": 500, "young": 500, "writers": int(written.Load())}, left(t, env)); diff != "" {
		t.Errorf("(-want +left)\n%s", diff)
	}
	if n := scan[int](t, env, `select count(*) from mesh.outbox_attempt`); n != 1500 {
		t.Errorf("%d attempts, want those of what was left", n)
	}
}

// between does something before a writer looks for the event that its insert found to exist.
type between struct{ do func() }

func (b between) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if strings.Contains(q.SQL, "json_array_elements_text") {
		b.do()
	}
	return ctx
}
func (between) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestDuplicateOfARowThatIsPurgedMeanwhileIsAnError(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	aged(t, env, "old", outbox.StatusDispatched, 2*fixture.Week, 2*fixture.Week, 1)
	cfg := env.Pool.Config()
	cfg.ConnConfig.Tracer = between{func() { exec(t, env, `delete from mesh.outbox where consumer = 'old'`) }}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	e := fixture.Keyed("old:1")
	if err := fixture.Write(t.Context(), pool, e); err == nil || !strings.Contains(err.Error(), `"old:1" existed and was purged meanwhile: roll back, and write it again`) {
		t.Errorf("error %v", err)
	}
	if w := env.Write(e)[0]; w.Existed {
		t.Errorf("written again: %+v; want a new event", w)
	}
}

func TestOutcomeOfAPurgedRowIsIgnored(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	fixture.Settle(t, env, "other", wire.Outcome{EventID: uuid.NewString(), Attempt: 1, Code: mesh.CodeError, Message: "no"}, wire.Outcome{EventID: uuid.NewString(), Attempt: 1})
	js := fixture.RelayJetStream(t, env.NC)
	meshtest.Await(t, "the outcomes to be acked", func() bool {
		info, err := js.StreamInfo("MESH_OUTCOMES")
		return err == nil && info.State.LastSeq == 1 && info.State.Msgs == 0
	})
	if s := relay.Stats(); s.Ignored != 2 || s.Settled != 0 {
		t.Errorf("stats %+v; want 2 ignored and none settled", s)
	}
	if n := scan[int](t, env, `select count(*) from mesh.outbox_attempt`); n != 0 {
		t.Errorf("%d attempts of no row", n)
	}
}

func TestWorkingRelayPurges(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	aged(t, env, "old", outbox.StatusDispatched, 8*24*time.Hour, 8*24*time.Hour, 5)
	aged(t, env, "young", outbox.StatusDispatched, 6*24*time.Hour, 6*24*time.Hour, 5)
	exec(t, env, `insert into mesh.inbox select 'orders', 'orders', 'order.created', 'old', gen_random_uuid(), now() - interval '31 days'
		union all select 'orders', 'orders', 'order.created', 'young', gen_random_uuid(), now() - interval '29 days'`)
	id := scan[string](t, env, `select id::text from mesh.outbox where consumer = 'old' limit 1`)
	one, _ := env.Relay(outbox.RelayConfig{})
	two, _ := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "rows and notes to be purged", func() bool {
		return left(t, env)["old"] == 0 && fixture.InboxNotes(t, env) == 1
	})
	if left(t, env)["young"] != 5 || scan[string](t, env, `select key from mesh.inbox`) != "young" {
		t.Errorf("left %v", left(t, env))
	}
	var a, b outbox.RelayStats
	meshtest.Await(t, "what was purged to be counted", func() bool {
		a = one.Stats()
		b = two.Stats()
		return a.Purged+b.Purged == 5
	})
	if a.Active && b.Purged != 0 || b.Active && a.Purged != 0 {
		t.Errorf("stats %+v and %+v; want no purge by the standby", a, b)
	}
	if _, _, err := operator.DefaultSchema.Get(t.Context(), env.Pool, id); !errors.Is(err, outbox.ErrNotFound) {
		t.Errorf("Get of a purged event: %v", err)
	}
	young := fixture.Keyed("young:1")
	young.Consumer = "young"
	if w := env.Write(fixture.Keyed("old:1"), young); w[0].Existed || !w[1].Existed {
		t.Errorf("keys are known as long as rows are: %+v", w)
	}
}

func TestWrongRetentionsAreNamed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		retention, inbox time.Duration
		want             []string
	}{
		{time.Second, 0, []string{"relay.retention"}},
		{-time.Hour, -time.Hour, []string{"relay.retention", "relay.inboxRetention"}},
		{40 * 24 * time.Hour, 0, []string{"relay.inboxRetention must be longer than relay.retention (960h0m0s)"}},
		{fixture.Week, fixture.Week, []string{"relay.inboxRetention"}},
		{0, fixture.Week, []string{"relay.inboxRetention"}},
		{11 * 365 * 24 * time.Hour, 12 * 365 * 24 * time.Hour, []string{"relay.retention"}},
		{time.Minute, 2 * time.Minute, nil},
	} {
		_, err := outbox.NewRelay(env.Pool, m, outbox.RelayConfig{Retention: c.retention, InboxRetention: c.inbox})
		if (err != nil) != (c.want != nil) {
			t.Errorf("retention and inbox retention %s, %s: %v; want an error only for an invalid pair", c.retention, c.inbox, err)
		}
		for _, want := range c.want {
			if err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s, %s: error %v lacks %q", c.retention, c.inbox, err, want)
			}
		}
	}
}
