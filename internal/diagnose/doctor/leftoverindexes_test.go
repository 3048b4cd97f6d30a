//go:build full

package doctor_test

import (
	"context"
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestInterruptedReindexIsNamed(t *testing.T) {
	t.Parallel()
	p, ctx := newPatient(t), t.Context()
	const check = "schema.invalid_indexes"
	p.exec(`create table orders (id int primary key)`)
	p.exec(`update pg_index set indisvalid = false where indrelid = 'orders'::regclass`) // not jetmesh's business
	writer, err := p.Pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Rollback(context.Background())
	if _, err := writer.Exec(ctx, `lock table mesh.outbox in row exclusive mode`); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := p.Pool.Exec(ctx, `reindex table concurrently mesh.outbox`)
		ended <- err
	}()
	invalid := 0
	meshtest.Await(t, "the reindex to wait for the writer", func() bool {
		err := p.Pool.QueryRow(ctx, `select count(*) from pg_index where not indisvalid and indrelid <> 'orders'::regclass`).Scan(&invalid)
		return err == nil && invalid > 0
	})
	if _, by := examine(t, p.cfg); by[check].Check != "" {
		t.Errorf("a running reindex is reported: %+v", by[check])
	}
	p.exec(`select pg_cancel_backend(pid) from pg_stat_progress_create_index where datname = current_database()`)
	if <-ended == nil {
		t.Fatal("the reindex was not interrupted")
	}
	writer.Rollback(ctx)
	p.exec(`update pg_index set indisvalid = false where indexrelid = 'mesh.outbox_kind'::regclass`) // a migration rebuilds this one

	_, by := examine(t, p.cfg)
	f := expect(t, by, check, doctor.Warning, "mesh.outbox_pkey_ccnew")
	names, _ := f.Facts["invalid"].([]any)
	if len(names) != invalid || !strings.Contains(f.Found, "pg_toast.") || !strings.Contains(f.Advice, "drop index concurrently") {
		t.Errorf("got %+v, want %d indexes and the advice to drop them", f, invalid)
	}
	for _, name := range names {
		p.exec(`drop index concurrently ` + name.(string))
	}
	if _, by := examine(t, p.cfg); by[check].Check != "" {
		t.Errorf("the advice did not help: %+v", by[check])
	}
}
