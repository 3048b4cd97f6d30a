//go:build full

package doctor_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// What a coordinator or a standby has forgotten is named, with what it holds back.
func TestForgottenTransactionsAndSlots(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	server := pgtest.Server(t, false)
	exec := func(statements ...string) {
		t.Helper()
		conn, err := pgx.Connect(ctx, server.URL("postgres"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(context.Background())
		for _, sql := range statements {
			if _, err := conn.Exec(ctx, sql); err != nil {
				t.Fatalf("%s: %v", sql, err)
			}
		}
	}
	exec(`alter system set max_prepared_transactions = 4`, `alter system set wal_level = logical`, `alter system set max_replication_slots = 4`,
		`alter system set max_wal_senders = 4`)
	if err := server.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	if err := meshtest.Migrate(ctx, server.URL("postgres")); err != nil {
		t.Fatal(err)
	}
	nats, _ := natstest.Start(t)
	cfg := doctor.Config{DatabaseURL: server.URL("postgres"), ConnectNATS: connect(nats.URL()), Timeout: 20 * time.Second}
	_, by := examine(t, cfg)
	expect(t, by, "postgres.prepared_transactions", doctor.OK, "none")
	expect(t, by, "postgres.replication_slots", doctor.OK, "none")

	// A logical slot is made when the transactions of its beginning have ended: before the one that never does.
	exec(`select pg_create_logical_replication_slot('warehouse', 'pgoutput')`, `select pg_create_physical_replication_slot('standby_1', true)`,
		`begin`, `select pg_current_xact_id()`, `prepare transaction 'order-17'`)
	cfg.Transaction = time.Nanosecond
	_, by = examine(t, cfg)
	if f := expect(t, by, "postgres.prepared_transactions", doctor.Warning, `one of them "order-17"`); f.Facts["count"] != 1.0 || !strings.Contains(f.Advice, "rollback prepared") {
		t.Errorf("got %+v, want count = 1 and the advice rollback prepared", f)
	}
	for _, slot := range []string{"standby_1", "warehouse"} {
		f := expect(t, by, "postgres.replication_slots "+slot, doctor.Warning, "inactive")
		if f.Facts["active"] != false || !strings.Contains(f.Advice, "pg_drop_replication_slot('"+slot+"')") {
			t.Errorf("got %+v, want active = false and the advice to drop slot %s", f, slot)
		}
	}
	cfg.Transaction = time.Hour
	_, by = examine(t, cfg)
	expect(t, by, "postgres.prepared_transactions", doctor.OK, "order-17")
	exec(`rollback prepared 'order-17'`)
}

func TestStreamsThatFillUp(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	js, err := jetstream.New(p.NC)
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.Stream(t.Context(), "MESH_OUTCOMES")
	if err != nil {
		t.Fatal(err)
	}
	publish := func(n int) {
		t.Helper()
		for range n {
			if _, err := js.Publish(t.Context(), "mesh.outcomes.nobody", make([]byte, 10_000)); err != nil {
				t.Fatal(err)
			}
		}
	}
	publish(10)
	info, err := s.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	sized := info.Config
	sized.MaxBytes = 2 * int64(info.State.Bytes)
	if _, err := js.UpdateStream(t.Context(), sized); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		more  int
		level string
		found string
	}{{0, doctor.OK, "(50 %)"}, {7, doctor.Warning, "(85 %)"}, {3, doctor.Error, "(100 %)"}} {
		publish(step.more)
		_, by := examine(t, p.cfg)
		if f := expect(t, by, "streams.state MESH_OUTCOMES", step.level, step.found); f.Facts["maxBytes"] != float64(sized.MaxBytes) || (f.Level != doctor.OK) != strings.Contains(f.Advice, "relays that read it") {
			t.Errorf("got %+v, want maxBytes = %d, and advice about relays unless the level is ok", f, sized.MaxBytes)
		}
	}
}
