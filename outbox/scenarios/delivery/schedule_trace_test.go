//go:build full

package delivery

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

//test:slow
func TestScheduledEventsAreFoundByTraceWithoutAScan(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	conn := connect(t, env.Pool.Config().ConnString())
	if err := outbox.DefaultSchema.MigrateDown(ctx, conn, 13, true); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), now() + i * interval '1h', 'mail', 'remind', 'cart', i, '{}', 'application/json', 'trace-' || i from generate_series(1, 5000) i`)
	fixture.Migrate(t, conn)
	exec(t, env, `analyze mesh.scheduled`)

	tx, err := conn.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	rowsRead := func() (n int) {
		if err := tx.QueryRow(ctx, `select seq_tup_read + idx_tup_fetch from pg_stat_xact_user_tables where relid = 'mesh.scheduled'::regclass`).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := rowsRead()
	page, err := operator.DefaultSchema.ListScheduled(ctx, tx, operator.ScheduledFilter{TraceID: "trace-4000"}, 50, "")
	if read := rowsRead() - before; err != nil || len(page.Items) != 1 || read > 10 {
		t.Errorf("%d events found, %d rows read: %v", len(page.Items), read, err)
	}
}
