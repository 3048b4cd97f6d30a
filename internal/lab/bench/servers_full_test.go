//go:build full

package bench

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// onPostgres is a run that has an outbox and nothing else.
func onPostgres(t *testing.T) *bench {
	t.Helper()
	b := newBench(Config{Schema: outbox.DefaultSchema, Prefix: "mesh", Payload: 100, Progress: io.Discard, Logger: meshtest.Logger(t)})
	b.pool = pgtest.Pool(t, meshtest.Migrate)
	b.service.pool = b.pool
	return b
}

func (b *bench) mustExec(t *testing.T, sql string, args ...any) {
	t.Helper()
	if _, err := b.pool.Exec(t.Context(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func TestWritersReadWhatIsForcedAndTheRelayIsBelievedAfterwards(t *testing.T) {
	t.Parallel()
	w := writers{bench: onPostgres(t)}
	said := func(asleep bool) { w.mustExec(t, `update mesh.meta set relay_asleep = $1`, asleep) }
	said(true)
	if err := w.installWakeUpTrigger(t.Context()); err != nil {
		t.Fatal(err)
	}
	check := func(after string, want bool) {
		t.Helper()
		var got bool
		if err := w.pool.QueryRow(t.Context(), `select relay_asleep from mesh.meta`).Scan(&got); err != nil || got != want {
			t.Errorf("%s: writers notify: %t, %v; want %t", after, got, err, want)
		}
	}
	force := func(wake wakeUp, want bool) {
		t.Helper()
		if err := w.force(t.Context(), wake); err != nil {
			t.Fatal(err)
		}
		check("forced to "+string(wake), want)
	}
	check("the relay slept before", true)
	force(wakeNever, false)
	said(true)
	check("never, and the relay sleeps again", false)
	force(wakeMesh, true)
	force(wakeAlways, true)
	said(false)
	check("always, and the relay is awake", true)
	force(wakeMesh, false)
	said(true)
	check("as the relay says", true)
}

func TestRowsAreCountedInThePartInWhichTheyChanged(t *testing.T) {
	t.Parallel()
	b := onPostgres(t)
	s := schedule{rate: 5, batch: 1, warmUp: time.Second, part: time.Second, parts: 2}
	w := newStopwatch(s.total())
	if err := b.writeTogether(t.Context(), w, 0, s.total()); err != nil {
		t.Fatal(err)
	}
	began := time.Now().Truncate(time.Second)
	const settle = `update mesh.outbox set created_at = $2, settled_at = $3 where aggregate_id = 'ORDER-' || $1::int`
	at := func(seconds float64) time.Time { return began.Add(time.Duration(seconds * float64(time.Second))) }
	for i := range s.total() - 1 {
		b.mustExec(t, settle, i, at(float64(i)/5), at(float64(i)/5+0.5))
	}
	if _, _, err := b.countByPart(t.Context(), s, began); err == nil {
		t.Error("a row that is not settled goes unnoticed")
	}
	b.mustExec(t, settle, s.total()-1, at(100), at(101))
	written, settled, err := b.countByPart(t.Context(), s, began)
	if err != nil || !slices.Equal(written, []int{5, 5, 5}) || !slices.Equal(settled, []int{3, 5, 5}) {
		t.Errorf("written %d, settled %d, %v", written, settled, err)
	}
}

func TestScheduleWritesEveryEventOnce(t *testing.T) {
	t.Parallel()
	b := onPostgres(t)
	s := newSchedule(1000, 100*time.Millisecond, 100*time.Millisecond, 2)
	w := newStopwatch(s.total())
	if _, err := b.writeScheduled(t.Context(), w, s, time.Now()); err != nil {
		t.Fatal(err)
	}
	var rows, transactions int
	err := b.pool.QueryRow(t.Context(), `select count(*), count(distinct xmin::text) from mesh.outbox`).Scan(&rows, &transactions)
	if err != nil || rows != 300 || transactions != rows/s.batch {
		t.Errorf("%d rows of %d transactions, %v", rows, transactions, err)
	}
	for i := 1; i < s.total(); i++ {
		if w.committed[i].Load() == 0 {
			t.Errorf("event %d has no time", i)
		}
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := b.writeScheduled(canceled, w, s, time.Now()); err == nil {
		t.Error("a schedule that was canceled ends well")
	}
}

func TestHigherFillfactorStoresEventsInLessSpace(t *testing.T) {
	t.Parallel()
	b := onPostgres(t)
	tableBytes := func(fillfactor int) int64 {
		t.Helper()
		b.Fillfactor = fillfactor
		if err := b.resetOutbox(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.mustExec(t, b.schemaSQL(oldRows), 1, 2000, 2000, consumer, absentConsumers)
		size, err := b.size(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return size.table
	}
	if migrated, dense := tableBytes(0), tableBytes(90); dense > migrated*2/3 {
		t.Errorf("got %d bytes with a fillfactor of 90, want at most two thirds of the default's %d", dense, migrated)
	}
}

func TestStorageIsThatOfTheOutbox(t *testing.T) {
	t.Parallel()
	b := onPostgres(t)
	log, err := b.walPosition(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const n = 500
	if err := b.fill(t.Context(), "storage", n); err != nil {
		t.Fatal(err)
	}
	// The second touches an index. In one transaction, since Postgres's statistics could show one without the other.
	b.mustExec(t, `update mesh.outbox set updated_at = now(); update mesh.outbox set consumer = 'other'`)
	var s Storage
	if err := errors.Join(b.storage(t.Context(), n, &s), b.indexBloat(t.Context(), &s)); err != nil {
		t.Fatal(err)
	}
	if s.Updates != 2 || s.HOTShare <= 0 || s.HOTShare > 0.5 || s.TableBytes < 100 || s.IndexBytes < 100 || s.IndexBloat < 1 {
		t.Errorf("got %+v; want 2 updates, a HOT share in (0, 0.5], table and index bytes >= 100, and bloat >= 1", s)
	}
	if want := s.TableBytes + s.IndexBytes; s.Bytes != want {
		t.Errorf("got %g bytes at rest, want %g", s.Bytes, want)
	}
	if logged, err := b.walBytesSince(t.Context(), log); err != nil || logged < n*100 {
		t.Errorf("%.0f bytes of log, %v", logged, err)
	}
}

func TestOldRowsLeaveTheOutboxItsIndexesAndOptions(t *testing.T) {
	t.Parallel()
	b := onPostgres(t)
	b.Stored = 30
	b.Waiting = 7
	ask := func(query string) (answer string) {
		t.Helper()
		if err := b.pool.QueryRow(t.Context(), query).Scan(&answer); err != nil {
			t.Fatal(err)
		}
		return answer
	}
	const shape = `select string_agg(line, '; ' order by line) from (select indexdef from pg_indexes where tablename = 'outbox'
		union all select unnest(reloptions) from pg_class where relname = 'outbox') x (line) where line <> 'autovacuum_enabled=on'`
	before := ask(shape)
	if err := b.fillOld(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after := ask(shape); after != before {
		t.Errorf("before: %s\nafter: %s", before, after)
	}
	if got := ask(`select count(settled_at) || ' settled, ' || count(tracked_status) || ' waiting' from mesh.outbox`); got != "30 settled, 7 waiting" {
		t.Errorf("got %s, want 30 settled, 7 waiting", got)
	}
}

func TestRawBatchesAreStoredWhole(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	b := newBench(Config{Prefix: "mesh", Payload: 100, Progress: io.Discard})
	var err error
	if b.mesh, err = mesh.New(nc, mesh.Config{Prefix: "mesh"}); err != nil {
		t.Fatal(err)
	}
	b.nc = nc
	b.js = b.mesh.JetStream()
	if err := engine.Of(b.mesh).Topology.ApplyTopology(t.Context(), mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 1 << 20, MaxLedger: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	events, err := b.events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cfg := events.CachedInfo().Config
	cfg.AllowAtomicPublish = false
	if _, err := b.js.UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	// One batch: after its refusal no message is left that the stream could take once it allows batches.
	if rate, err := b.rawBatches(t.Context(), rawBatchSize); err == nil {
		t.Errorf("a stream that takes no batches took %.0f per second", rate)
	}
	if err := b.checkStored(t.Context(), 0); err != nil {
		t.Error(err)
	}
	if err := b.allowBatches(t.Context()); err != nil {
		t.Fatal(err)
	}
	if rate, err := b.rawBatches(t.Context(), 2500); err != nil || rate <= 0 {
		t.Errorf("%.0f per second, %v", rate, err)
	}
	if err := b.checkStored(t.Context(), 2500); err != nil {
		t.Error(err)
	}
}
