//go:build full

package relay

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A planNode is a node of auto_explain's output. Its counts are averages per loop.
type planNode struct {
	Rows     float64    `json:"Actual Rows"`
	Loops    float64    `json:"Actual Loops"`
	Filtered float64    `json:"Rows Removed by Filter"`
	Unjoined float64    `json:"Rows Removed by Join Filter"`
	Plans    []planNode `json:"Plans"`
}

// mostRows returns the most rows that one node has looked at.
func (n planNode) mostRows() float64 {
	most := (n.Rows + n.Filtered + n.Unjoined) * n.Loops
	for _, child := range n.Plans {
		most = max(most, child.mostRows())
	}
	return most
}

// countRows returns a pool that adds up the rows that its statements look at.
func countRows(t *testing.T, pool *pgxpool.Pool) (*pgxpool.Pool, *atomic.Int64) {
	var rows atomic.Int64
	return pgtest.Explaining(t, pool, func(text []byte) {
		var explained struct{ Plan planNode }
		if json.Unmarshal(text, &explained) == nil {
			rows.Add(int64(explained.Plan.mostRows()))
		}
	}), &rows
}

// A repair follows an outage, so the table's statistics usually date from a time without unsettled rows.
func TestRepairsReadFewRowsWhateverTheStatistics(t *testing.T) {
	t.Parallel()
	const lost = 2000
	_, nc := natstest.Start(t)
	m, err := mesh.New(nc, mesh.Config{Logger: zerolog.Nop()})
	if err == nil {
		err = engine.Of(m).Topology.ApplyTopology(t.Context(), mesh.Topology{MaxBytes: 16 << 20, MaxDeadBytes: 16 << 20, MaxLedger: 16 << 20})
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, handled := range map[string]int{"small": 1000, "larger": 10_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, plain := t.Context(), pgtest.Pool(t, MigratedTemplate)
			check := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			const insert = `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, stream_seq)
				select gen_random_uuid(), 'orders', 'order.created', 'order', i::text, '', 'text/plain', 't', $1, i from generate_series(1, $2::int) i`
			check(plain.Exec(ctx, `alter table mesh.outbox set (autovacuum_enabled = off)`))
			check(plain.Exec(ctx, insert, "dispatched", handled))
			check(plain.Exec(ctx, `analyze mesh.outbox`))
			check(plain.Exec(ctx, insert, "dispatching", lost))

			pool, read := countRows(t, plain)
			s := &session{Relay: New(pool, m, func(*pgxpool.Pool) Host { return nil }, Config{Schema: "mesh", Logger: zerolog.Nop()}), wake: &waker{}}
			var err error
			s.lease, err = s.takeLease(ctx)
			check(nil, err)
			routes := &routes{owners: map[string]*owner{"orders": {durable: meshtype.Durable{Subscription: "orders"}}}}
			progress := new(readProgress)
			progress.low.Store(int64(handled) + 1)
			recovery := &recovery{session: s, readProgress: progress, routes: routes, checkpoint: dbCheckpoint{Unsure: map[string]uint64{"orders": lost}}}

			rows, err := store.QueryAll(ctx, plain, func(row pgx.CollectableRow) (u unsettledRow, err error) {
				u.tracked = store.TrackRepublish
				return u, row.Scan(&u.seq, &u.id, &u.streamSeq)
			}, `select seq, id::text, stream_seq from mesh.outbox where status = 'dispatching'`)
			check(nil, err)
			var ids []string
			var seqs, streamSeqs []int64
			var outcomes []*wire.Outcome
			for _, u := range rows {
				seqs = append(seqs, u.seq)
				streamSeqs = append(streamSeqs, u.streamSeq)
				ids = append(ids, u.id)
				outcomes = append(outcomes, &wire.Outcome{EventID: u.id, Generation: 2})
			}
			repair := func(name, repaired string, do func() error) {
				read.Store(0)
				check(nil, do())
				var n int
				check(nil, plain.QueryRow(ctx, `select count(*) from mesh.outbox where `+repaired).Scan(&n))
				t.Logf("%s: %d rows read", name, read.Load())
				if got := read.Load(); n != lost || got < lost || got > int64(6*lost+handled) {
					t.Errorf("%s read %d rows and repaired %d, want %d repaired and at most six read for each, and one pass over the others", name, got, n, lost)
				}
			}
			repair("flagLost", `tracked_status = 'republish'`, func() error { return (&reclaimer{session: s, routes: routes}).flagLost(ctx, rows) })
			check(plain.Exec(ctx, `update mesh.outbox set tracked_status = 'dispatching' where status = 'dispatching'`))
			repair("recheckRows", `generation = 1`, func() error { _, err := recovery.recheckRows(ctx); return err })
			repair("recheckOutcomes", `generation = 2`, func() error { return recovery.recheckOutcomes(ctx, ids, slices.Repeat([]int{1}, lost), streamSeqs) })
			repair("missingNotes", `generation = 2`, func() error { _, err := recovery.missingNotes(ctx, "mesh@", outcomes); return err })
			repair("marking beside locked rows", `tracked_status = 'dispatching'`, func() error {
				batch := s.lease.fenced(time.Second)
				batch.Queue(s.cfg.Schema.SQL(markPublishedRows+skipLockedMarks), seqs, streamSeqs, make([]float64, lost), slices.Repeat([]int{2}, lost), store.UUIDs(ids), make([]int, lost), streamSeqs)
				return s.lease.commit(ctx, batch)
			})
			repair("recordRunning", `locked_by = 'p'`, func() error {
				var running runningColumns
				for _, id := range ids {
					running.add(&wire.Outcome{EventID: id, Working: &wire.WorkingOn{Generation: 2, Attempt: 1}}, "p")
				}
				_, err := pool.Exec(ctx, s.cfg.Schema.SQL(recordRunning), running.args()...)
				return err
			})
			commit := func(queue func(*pgx.Batch)) error {
				batch := s.lease.fenced(time.Second)
				batch.Queue(forceGenericPlan)
				queue(batch)
				return s.lease.commit(ctx, batch)
			}
			repair("returning", `tracked_status = 'redeliver'`, func() error {
				for i, o := range outcomes {
					o.Attempt = 1
					o.StreamSeq = uint64(streamSeqs[i])
				}
				return commit(func(batch *pgx.Batch) { line.QueueReturned(batch, s.cfg.Schema, outcomes, "") })
			})
			repair("holding", `tracked_status = 'held'`, func() error {
				return commit(func(batch *pgx.Batch) { batch.Queue(s.cfg.Schema.SQL(line.Hold), seqs) })
			})
			probes := make([]*line.Probe, lost)
			for i := range probes {
				probes[i] = &line.Probe{Key: line.Key{Consumer: "orders", AggregateType: "order", AggregateID: fmt.Sprint(i + 1)}, Limit: 9}
			}
			repair("probing", `tracked_status = 'held'`, func() error {
				return commit(func(batch *pgx.Batch) { line.QueueProbes(batch, s.cfg.Schema, probes, progress.low.Load()) })
			})
			repair("checking", `tracked_status = 'held'`, func() error {
				return commit(func(batch *pgx.Batch) {
					batch.Queue(s.cfg.Schema.SQL(line.SelectHeldLines), "", int64(math.MinInt64), lost)
				})
			})
		})
	}
}
