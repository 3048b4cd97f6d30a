//go:build soak

package delivery

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestSoakRelayReadsNoneOfAMillionScheduledEvents(t *testing.T) {
	e := meshtest.New(t)
	number := func(statement string) (n float64) {
		t.Helper()
		if err := e.Pool.QueryRow(t.Context(), statement).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	number(`with filled as (insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select lpad(to_hex(i), 32, '0')::uuid, now() + (i > 5000)::int * interval '1 day', 'c', 't', 'a', i, '1', 'application/json', 't'
		from generate_series(1, 1005000) i) select 0`)
	_, stop := e.Relay(outbox.RelayConfig{})
	e.AwaitCount(outbox.StatusPending, 5000)
	t.Logf("5,000 due events moved in %.2f s", number(`select extract(epoch from max(created_at) - min(created_at)) from mesh.outbox`))
	for i := range 20 {
		event := eventAt("", time.Now().Add(time.Duration(i)*130*time.Millisecond))
		event.Time = event.NotBefore
		e.Write(event)
	}
	e.AwaitCount(outbox.StatusPending, 5020)
	t.Logf("at most %.2f s late", number(`select extract(epoch from max(created_at - occurred_at)) from mesh.outbox`))
	stop()
	e.Pool.Reset() // sessions report their statistics when they end
	const stats = ` from pg_stat_user_tables where relname = 'scheduled'`
	meshtest.Await(t, "the statistics", func() bool { return number(`select n_tup_del`+stats) == 5020 })
	if read := number(`select seq_tup_read + idx_tup_fetch` + stats); read > 50_000 {
		t.Errorf("%.0f rows were read to move 5,020", read)
	}
	if read := number(`select idx_tup_read from pg_stat_user_indexes where indexrelname = 'outbox_kind'`); read > 50_000 {
		t.Errorf("%.0f events of the same type were read to move 5,020", read)
	}
}
