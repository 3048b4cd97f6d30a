//go:build full

package outbox_test

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

//test:slow
func TestMigrationDropsSamplesOfContent(t *testing.T) {
	t.Parallel()
	conn, ctx := connect(t, pgtest.URL(t, nil)), t.Context()
	exec := func(sql string) {
		t.Helper()
		if _, err := conn.Exec(ctx, sql); err != nil {
			t.Fatal(err)
		}
	}
	sampled := func() (columns string) {
		t.Helper()
		err := conn.QueryRow(ctx, `select coalesce(string_agg(tablename || '.' || attname, ' ' order by tablename, attname), '') from pg_stats s
			where schemaname = 'mesh' and (s::text like '%private%' or s::text like '%70726976617465%')`).Scan(&columns)
		if err != nil {
			t.Fatal(err)
		}
		return columns
	}
	fixture.Migrate(t, conn)
	if err := outbox.DefaultSchema.MigrateDown(ctx, conn, 13, false); err != nil {
		t.Fatal(err)
	}
	exec(`select mesh.write('mail', 't', 'customer', '42', '"private"', headers => '{"to":"private"}'),
			mesh.schedule(now() + interval '1 day', 'mail', 't', 'customer', '42', '"private"', headers => '{"to":"private"}') from generate_series(1, 3);
		update mesh.outbox set error_message = 'private';
		insert into mesh.outbox_attempt (event_id, generation, attempt, instance, started_at, duration_ms, error_code, error_message)
			select id, 0, 1, 'i', now(), 1, 'error', 'private' from mesh.outbox;
		create view errors as select error_message from mesh.outbox_attempt;
		analyze`)
	if got := sampled(); got != "outbox.error_message outbox.headers outbox.payload outbox_attempt.error_message scheduled.headers scheduled.payload" {
		t.Fatalf("before the migration: %s", got)
	}
	files := `select string_agg(pg_relation_filenode(oid)::text, ' ' order by oid) from pg_class where relnamespace = 'mesh'::regnamespace and relname in ('outbox', 'outbox_pkey', 'scheduled')`
	var before, after string
	if err := conn.QueryRow(ctx, files).Scan(&before); err != nil {
		t.Fatal(err)
	}
	fixture.Migrate(t, conn)
	if err := conn.QueryRow(ctx, files).Scan(&after); err != nil || after != before {
		t.Errorf("a table was rewritten: %s, then %s, %v", before, after, err)
	}
	for range 2 {
		if got := sampled(); got != "outbox_attempt.error_message" { // which the view depends on
			t.Errorf("after the migration: %s", got)
		}
		exec(`analyze`)
	}
	if _, err := conn.Exec(ctx, `update mesh.outbox set headers = '[]'`); err == nil {
		t.Error("the check of the headers is lost")
	}
}
