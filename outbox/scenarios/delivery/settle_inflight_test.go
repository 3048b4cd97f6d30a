//go:build full

package delivery

import (
	"slices"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Events in flight have a quicker statement. It must leave every row as the general one does, whatever has happened to the row.
func TestEventsInFlightAreSettledLikeOthers(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	relay := fixture.RelayOn(t, env, env.Pool)
	changes := []string{
		`status = 'pending'`,
		`tracked_status = 'pending'`,
		`status = 'dispatching', stream_seq = 99, published_at = '2020-01-01', tracked_status = 'dispatching'`,
		`status = 'skipped', tracked_status = 'skipped', generation = 1`,
		`tracked_status = 'replay', generation = 2`,
		`status = 'failed', tracked_status = 'failed', attempt = 1, retry_count = 1, error_code = 'handler_error', error_message = 'no'`,
		`status = 'pending'`,
	}
	bystander := env.Write(meshtest.Event("orders"))[0].Row
	settle := func(inFlight bool) (rows []string) {
		written := env.Write(slices.Repeat([]mesh.Event{meshtest.Event("orders")}, len(changes))...)
		for i, change := range changes {
			if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set `+change+` where id = $1`, written[i].Row.ID); err != nil {
				t.Fatal(err)
			}
		}
		var published []outbox.Written
		if inFlight {
			published = slices.Clone(written)
			published[len(published)-1].Row.Seq = bystander.Seq // as after a reset of the sequence
		}
		if err := fixture.Succeed(t.Context(), relay, written, published); err != nil {
			t.Fatal(err)
		}
		for _, w := range written {
			var row string
			err := env.Pool.QueryRow(t.Context(), `
				select row(status, tracked_status, generation, attempt, retry_count, next_retry_at, error_code, error_message, locked_by, duration_ms, stream_seq,
					locked_at = started_at, published_at = started_at, settled_at = updated_at, (select count(*) from mesh.outbox_attempt where event_id = id))::text
				from mesh.outbox where id = $1`, w.Row.ID).Scan(&row)
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, row)
		}
		return rows
	}
	if want, got := settle(false), settle(true); !slices.Equal(got, want) {
		t.Errorf("in flight: %q\nothers:    %q", got, want)
	}
	if stats := relay.Stats(); stats.Settled != 2*5 || stats.Ignored != 2*2 {
		t.Errorf("stats %+v; want 10 settled and 4 ignored", stats)
	}
	if row, _ := env.Row(bystander.ID); row.Status != outbox.StatusPending {
		t.Errorf("another event with the same number is %s", row.Status)
	}
}

func TestEventsInFlightKeepTheProcessThatHandledThem(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	written, processes := env.Write(fixture.Events("orders", 7)...), []string{"a", "b", "c"}
	if err := fixture.Succeed(t.Context(), fixture.RelayOn(t, env, env.Pool), written, written, processes...); err != nil {
		t.Fatal(err)
	}
	for i, w := range written {
		if row, _ := env.Row(w.Row.ID); row.Status != outbox.StatusDispatched || row.LockedBy != processes[i%3] {
			t.Errorf("event %d is %s by %q, want %q", i, row.Status, row.LockedBy, processes[i%3])
		}
	}
}

// By its statistics no row of this table is pending. A plan that believes them compares every pending row with every outcome.
func TestBacklogIsSettledByIndexWhateverTheStatistics(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `alter table mesh.outbox set (autovacuum_enabled = off)`)
	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status)
		select gen_random_uuid(), 'orders', 'order.created', 'order', 'O-1', '1', 'application/json', '', 'dispatched' from generate_series(1, 5000)`)
	exec(t, env, `analyze mesh.outbox`)
	written := env.Write(fixture.Events("orders", 2000)...)
	before := env.TableScans("outbox")
	relay := fixture.RelayOn(t, env, env.Pool)
	if err := fixture.Succeed(t.Context(), relay, written, written); err != nil {
		t.Fatal(err)
	}
	if scans, settled := env.TableScans("outbox")-before, relay.Stats().Settled; scans != 0 || settled != 2000 {
		t.Errorf("%d rows were settled by %d scans of the table", settled, scans)
	}
}
