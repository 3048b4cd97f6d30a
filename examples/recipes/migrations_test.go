package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-migrate/migrate/v4"
	migratepgx "github.com/golang-migrate/migrate/v4/database/pgx/v5"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/pressly/goose/v3"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/outbox"
)

// A project is a user's database and folder of migrations, with one of the tools.
type project struct {
	*testing.T
	format migrationfile.Format
	schema outbox.Schema
	dir    string
	pool   *pgxpool.Pool
}

func withEachTool(t *testing.T, schema outbox.Schema, test func(p project)) {
	t.Parallel()
	for _, format := range []migrationfile.Format{migrationfile.Goose, migrationfile.GolangMigrate} {
		t.Run(string(format), func(t *testing.T) {
			t.Parallel()
			test(project{t, format, schema, t.TempDir(), pgtest.Pool(t, nil)})
		})
	}
}

// write does what `jetmesh migrate sql --format` does, in a program that knows the versions up to newest, or all for 0.
func (p project) write(above, newest int) {
	p.Helper()
	source, err := p.schema.MigrationSource()
	check(p, err)
	if newest > 0 {
		source.Migrations = source.Migrations[:newest]
		source.Indexes = slices.DeleteFunc(source.Indexes, func(i migrationfile.Index) bool { return i.Since > newest })
	}
	_, err = migrationfile.Write(source, migrationfile.Config{Format: p.format, Dir: p.dir, Above: above})
	check(p, err)
}

func (p project) up() error { return p.migrate(true, 0) }

// downTo reverts the files whose numbers are higher.
func (p project) downTo(number int) error { return p.migrate(false, number) }

func (p project) migrate(up bool, number int) error {
	db, err := sql.Open("pgx", p.pool.Config().ConnString())
	check(p, err)
	defer db.Close()
	if p.format == migrationfile.Goose {
		provider, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS(p.dir))
		check(p, err)
		if up {
			_, err = provider.Up(p.Context())
		} else {
			_, err = provider.DownTo(p.Context(), int64(number))
		}
		return err
	}
	files, err := iofs.New(os.DirFS(p.dir), ".")
	check(p, err)
	driver, err := migratepgx.WithInstance(db, &migratepgx.Config{})
	check(p, err)
	m, err := migrate.NewWithInstance("iofs", files, "pgx5", driver)
	check(p, err)
	defer m.Close()
	before, _, _ := driver.Version()
	switch {
	case up:
		err = m.Up()
	case number == 0:
		err = m.Down()
	default:
		err = m.Migrate(uint(number))
	}
	if err != nil {
		check(p, m.Force(before))                              // golang-migrate marks the database as dirty
		message, _, _ := strings.Cut(err.Error(), " in line ") // the whole file follows
		return errors.New(message)
	}
	return nil
}

func (p project) withConn(do func(context.Context, *pgx.Conn) error) {
	p.Helper()
	check(p, p.pool.AcquireFunc(p.Context(), func(conn *pgxpool.Conn) error { return do(p.Context(), conn.Conn()) }))
}

func (p project) writeEvent() {
	p.Helper()
	exec(p, p.pool, p.schema.SQL(`insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id)
		values (gen_random_uuid(), 'mail', 'order.placed', 'order', '1', '{}', 'application/json', '{}', '')`))
}

const selectObjects = `select coalesce(array_agg(line order by line), '{}') from (
	select concat_ws(' ', table_name, column_name, udt_name, is_nullable, column_default) from information_schema.columns where table_schema = $1
	union all select indexdef from pg_indexes where schemaname = $1
	union all select pg_get_functiondef(oid) from pg_proc where pronamespace = to_regnamespace($1)
	union all select pg_get_triggerdef(t.oid) from pg_trigger t join pg_class c on c.oid = tgrelid where relnamespace = to_regnamespace($1) and not tgisinternal
) objects (line)`

// objects describes the schema's columns, indexes, functions and triggers.
func (p project) objects() []string {
	return scan[[]string](p, p.pool, selectObjects, string(p.schema))
}

func (p project) requireObjects(when string, want []string) {
	p.Helper()
	got := p.objects()
	without := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
	}
	if !slices.Equal(got, want) {
		p.Fatalf("%s: the schema has %.300q, and lacks %.300q", when, without(got, want), without(want, got))
	}
}

// requireNewest checks that the schema is the one that Migrate makes, and that validate and doctor agree.
func (p project) requireNewest() {
	p.Helper()
	reference := p
	reference.pool = pgtest.Pool(p, nil)
	reference.withConn(p.schema.Migrate)
	p.requireObjects("after up", reference.objects())
	p.withConn(p.schema.ValidateMigrations)
	var checked []string
	for _, f := range doctor.Run(p.Context(), doctor.Config{Pool: p.pool.Config(), Schema: p.schema, Timeout: time.Minute}).Findings {
		if strings.HasPrefix(f.Check, "schema") {
			checked = append(checked, f.Check)
			if f.Level != doctor.OK {
				p.Errorf("doctor finds %+v, want no problem", f)
			}
		}
	}
	if len(checked) == 0 {
		p.Error("doctor did not check the schema")
	}
}

func (p project) requireVersion(want int) {
	p.Helper()
	p.withConn(func(ctx context.Context, conn *pgx.Conn) error {
		all, err := p.schema.MigrationStatus(ctx, conn)
		if got := len(slices.DeleteFunc(all, func(m outbox.Migration) bool { return m.AppliedAt.IsZero() })); got != want {
			p.Errorf("the schema is at version %d, want %d", got, want)
		}
		return err
	})
}

func (p project) requireError(err error, want string) {
	p.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		p.Fatalf("got %.300v, want an error with %q", err, want)
	}
}

func TestToolsInstallAndRemoveTheSchema(t *testing.T) {
	withEachTool(t, outbox.DefaultSchema, func(p project) {
		p.write(0, 0)
		check(p, p.up())
		p.requireNewest()

		p.writeEvent()
		p.requireError(p.downTo(0), "holds unsettled events")
		p.withConn(p.schema.ValidateMigrations)
		exec(p, p.pool, `delete from mesh.outbox`)
		check(p, p.downTo(0))
		p.requireVersion(0)
		for _, line := range p.objects() {
			if !strings.Contains(line, "schema_version") && !strings.Contains(line, "schema_addition") {
				p.Errorf("down left %.100s", line)
			}
		}
		check(p, p.up())
		p.withConn(p.schema.ValidateMigrations)
	})
}

// Versions 3 and 13 are those of releases 0.1 and 0.2. An upgrade from 3 builds indexes outside a transaction.
func TestToolsUpgradeAndGoBack(t *testing.T) {
	t.Parallel()
	for _, from := range []int{3, 13} {
		t.Run(fmt.Sprint(from), func(t *testing.T) {
			withEachTool(t, "billing_events", func(p project) {
				p.write(0, from)
				check(p, p.up())
				p.requireVersion(from)
				p.writeEvent()
				before := p.objects()

				p.write(0, 0)
				check(p, p.up())
				p.requireNewest()

				check(p, p.downTo(1))
				p.requireVersion(from)
				p.requireObjects("after down", before)
				if n := scan[int](p, p.pool, `select count(*) from billing_events.outbox`); n != 1 {
					p.Errorf("the outbox has %d events, want 1", n)
				}
			})
		})
	}
}

const waitsForTable = `select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'relation')`

func TestFilesGiveWayToAServicesTransaction(t *testing.T) {
	withEachTool(t, outbox.DefaultSchema, func(p project) {
		p.write(0, 28)
		check(p, p.up())
		p.write(0, 0)
		for _, c := range []struct {
			first, second string
			migrate       func() error
		}{
			{"topic_scheduled", "scheduled", p.up},
			{"scheduled", "topic_scheduled", func() error { return p.downTo(1) }},
			{"scheduled", "topic_scheduled", p.up},
		} {
			done := make(chan error, 1)
			check(p, pgx.BeginFunc(p.Context(), p.pool, func(tx pgx.Tx) error {
				_, err := tx.Exec(p.Context(), `delete from mesh.`+c.first)
				check(p, err)
				go func() { done <- c.migrate() }()
				for len(done) == 0 && !scan[bool](p, p.pool, waitsForTable) {
					time.Sleep(5 * time.Millisecond)
				}
				_, err = tx.Exec(p.Context(), `delete from mesh.`+c.second)
				return err
			}))
			check(p, <-done)
		}
		p.withConn(p.schema.ValidateMigrations)
	})
}

func TestGooseRebuildsAnIndexThatWasInterrupted(t *testing.T) {
	t.Parallel()
	p := project{t, migrationfile.Goose, outbox.DefaultSchema, t.TempDir(), pgtest.Pool(t, nil)}
	p.withConn(p.schema.Migrate)
	exec(t, p.pool, `update pg_index set indisvalid = false where indexrelid = 'mesh.outbox_kind'::regclass`)
	p.write(3, 0)
	check(t, p.up())
	p.requireNewest()
}

func TestToolsShareADatabaseWithMigrate(t *testing.T) {
	withEachTool(t, outbox.DefaultSchema, func(p project) {
		p.write(0, 13)
		p.withConn(p.schema.Migrate)
		check(p, p.up()) // skips what Migrate has applied
		p.requireError(p.downTo(0), "newer than this file: run `jetmesh migrate down --to 13")

		p.withConn(func(ctx context.Context, conn *pgx.Conn) error { return p.schema.MigrateDown(ctx, conn, 15, false) })
		p.write(0, 0)
		check(p, p.up())
		p.withConn(p.schema.ValidateMigrations)
	})
}

func TestFilesRefuseASchemaOfAnotherVersion(t *testing.T) {
	withEachTool(t, outbox.DefaultSchema, func(p project) {
		p.withConn(p.schema.Migrate)
		p.withConn(func(ctx context.Context, conn *pgx.Conn) error { return p.schema.MigrateDown(ctx, conn, 3, false) })
		p.write(13, 0)
		p.requireError(p.up(), "is at version 3, but this file needs 13")
		p.dir = p.TempDir()
		p.write(0, 0)
		p.requireError(p.up(), "is at version 3, but this file creates a new one")
		p.requireVersion(3)
	})
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatalf("%.1000v", err)
	}
}

func exec(tb testing.TB, pool *pgxpool.Pool, statement string) {
	tb.Helper()
	_, err := pool.Exec(tb.Context(), statement)
	check(tb, err)
}

func scan[T any](tb testing.TB, pool *pgxpool.Pool, query string, args ...any) (value T) {
	tb.Helper()
	check(tb, pool.QueryRow(tb.Context(), query, args...).Scan(&value))
	return value
}
