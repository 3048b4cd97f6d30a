//go:build full

package charts

import (
	"os"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

func newStore(t *testing.T) Store {
	return Store{DB: readcommitted.DB{Pool: pgtest.Pool(t, meshtest.Migrate)}, Schema: outbox.DefaultSchema}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func exec(t *testing.T, s Store, statement string) int64 {
	t.Helper()
	tag, err := s.DB.Exec(t.Context(), statement)
	must(t, err)
	return tag.RowsAffected()
}

func near(got, want time.Duration) bool { return got > want*9/10 && got < want*11/10 }

func TestServersMergeTheirSamplesAndSlowEventsCount(t *testing.T) {
	t.Parallel()
	s, ctx := newStore(t), t.Context()
	start := time.Now().Truncate(time.Hour)
	one, other := &Recorder{Store: s}, &Recorder{Store: s}
	record := func(minute int, a, b *Failures) {
		at := start.Add(time.Duration(minute) * time.Minute)
		var lastSeq int64
		must(t, s.DB.QueryRow(ctx, `select coalesce(max(seq), 0) from mesh.outbox`).Scan(&lastSeq))
		must(t, one.Record(ctx, at, lastSeq, a))
		must(t, other.Record(ctx, at, lastSeq, b))
	}
	record(0, &Failures{Retrying: 5}, &Failures{Retrying: 2, Exhausted: 1})
	exec(t, s, `
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), 'mail', 't', 'a', n, '', 'application/json', '' from generate_series(1, 3000) n`)
	exec(t, s, `update mesh.outbox set status = 'dispatched', settled_at = created_at + '40 ms' where seq <= 2400`)
	record(0, nil, &Failures{})
	exec(t, s, `update mesh.outbox set status = 'dispatched', settled_at = created_at + '3 min' where seq > 2400`)
	record(3, nil, nil)

	minutes, err := s.Points(ctx, start, time.Minute)
	must(t, err)
	if len(minutes) != 2 || *minutes[0].Failures != (Failures{Retrying: 5, Exhausted: 1}) || minutes[1].Failures != nil {
		t.Fatalf("the minutes are %+v; want two, the first with 5 retrying and 1 exhausted, the second without failures", minutes)
	}
	if fast, slow := minutes[0].Latency, minutes[1].Latency; fast.Count() != 2400 || slow.Count() != 600 || !near(slow.Percentile(0.5), 3*time.Minute) {
		t.Errorf("handled %d, then %d with a median of %s", fast.Count(), slow.Count(), slow.Percentile(0.5))
	}
	hours, err := s.Points(ctx, start, time.Hour)
	must(t, err)
	if h := hours[0].Latency; len(hours) != 1 || !near(h.Percentile(0.5), 40*time.Millisecond) || !near(h.Percentile(0.95), 3*time.Minute) {
		t.Errorf("the hour has a median of %s and a p95 of %s", h.Percentile(0.5), h.Percentile(0.95))
	}
}

func TestStorageIsBounded(t *testing.T) {
	t.Parallel()
	s, ctx, now := newStore(t), t.Context(), time.Now().Truncate(time.Minute)
	old := now.Add(-Retention - time.Hour)
	must(t, (&Recorder{Store: s}).Record(ctx, old, 0, &Failures{}))
	for range 2 {
		must(t, s.AddMarks(ctx, []Mark{{At: old, Kind: "replay"}, {At: now, Kind: "replay"}, {At: now.Add(time.Second), Kind: "replay"}}))
	}
	must(t, (&Recorder{Store: s}).Record(ctx, now, 0, &Failures{}))
	if minutes, marks := exec(t, s, `select from mesh.chart_minute`), exec(t, s, `select from mesh.chart_mark`); minutes != 1 || marks != 1 {
		t.Errorf("%d minutes and %d marks are left", minutes, marks)
	}
}

func TestMigrationLetsExistingAdminRolesRecord(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	migration, err := os.ReadFile("../../../internal/outbox/schema/migrations/0018_charts.up.sql")
	must(t, err)
	_, err = s.DB.Pool.Exec(t.Context(), `grant select, update on mesh.outbox to public; `+s.Schema.SQL(string(migration)))
	must(t, err)
	lacking := exec(t, s, `
		select from unnest('{chart_minute,chart_mark}'::text[]) name, unnest('{select,insert,update,delete}'::text[]) privilege
		where not has_table_privilege('public', 'mesh.' || name, privilege)`)
	if lacking != 0 {
		t.Errorf("%d grants are missing; want none", lacking)
	}
}
