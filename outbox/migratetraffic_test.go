//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/internal/pg/tablelock"
	"jetmesh/outbox"
)

// An upgrade is a database whose schema a test moves from version to version.
type upgrade struct {
	*meshtest.Env
	t          *testing.T
	url        string
	migrations []migrationfile.Migration
}

func newUpgrade(t *testing.T, version int) upgrade {
	t.Helper()
	source, err := outbox.DefaultSchema.MigrationSource()
	requireNoError(t, err)
	env := meshtest.WithPool(t, pgtest.Pool(t, nil))
	exec(t, env, source.Setup)
	for _, m := range source.Migrations[:version] {
		exec(t, env, m.Up)
	}
	return upgrade{env, t, env.Pool.Config().ConnString(), source.Migrations}
}

// begin opens a service's transaction with a statement.
func (u upgrade) begin(statement string) pgx.Tx {
	u.t.Helper()
	tx, err := connect(u.t, u.url).Begin(u.t.Context())
	requireNoError(u.t, err)
	_, err = tx.Exec(u.t.Context(), statement)
	requireNoError(u.t, err)
	return tx
}

// start runs a migration until it has ended, or waits for a table or, to build an index, for a transaction.
func (u upgrade) start(ctx context.Context, migrate func(context.Context, string) error) <-chan error {
	u.t.Helper()
	done := make(chan error, 1)
	go func() { done <- migrate(ctx, u.url) }()
	meshtest.Await(u.t, "the migration to wait or end", func() bool {
		return len(done) > 0 || scan[bool](u.t, u.Env, `select exists (select from pg_stat_activity where datname = current_database() and wait_event in ('relation', 'virtualxid'))`)
	})
	return done
}

// blockedTables runs sql in a transaction that it rolls back. It returns, for each table that sql closes to writers, how
// strong its lock is.
func (u upgrade) blockedTables(sql string) map[string]int {
	u.t.Helper()
	ctx := u.t.Context()
	existing := scan[[]uint32](u.t, u.Env, `select array_agg(oid) from pg_class where relnamespace = 'mesh'::regnamespace and relkind = 'r'`)
	tx, err := u.Pool.Begin(ctx)
	requireNoError(u.t, err)
	defer tx.Rollback(ctx)
	_, err = tx.Exec(ctx, sql)
	requireNoError(u.t, err)
	// Another connection still knows the names of dropped tables.
	return scan[map[string]int](u.t, u.Env, `select coalesce(json_object_agg(relation::regclass, strength), '{}') from (
		select relation, max(array_position('{ShareLock,ShareRowExclusiveLock,ExclusiveLock,AccessExclusiveLock}', mode)) as strength
		from pg_locks where pid = $1 and relation = any($2) group by relation) locks where strength is not null`, tx.Conn().PgConn().PID(), existing)
}

// touch takes the lock of an insert, update or delete.
func touch(table string) string { return "lock " + table + " in row exclusive mode" }

// If this fails for a new migration, name its tables plainly, or teach package tablelock its statement.
func TestEveryMigrationTakesItsLocksFirst(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t, 0)
	for _, m := range u.migrations {
		first, needed := u.blockedTables(tablelock.Take(m.Up)), u.blockedTables(m.Up)
		for table, strength := range needed {
			if first[table] < strength {
				t.Errorf("migration %d locks %s only after it has begun", m.Version, table)
			}
		}
		for table := range first {
			if needed[table] == 0 && m.Version != 17 { // which needs its locks only if the tables have statistics
				t.Errorf("migration %d blocks the writers of %s without need", m.Version, table)
			}
		}
		exec(t, u.Env, m.Up)
	}
}

// For each table that a migration locks, a transaction holds that one first, and touches all others once the migration
// waits. That covers every order, because only the first table and the moment of the wait matter. A migration that
// locks no table runs beside a transaction that holds them all.
func TestMigrationsRunBesideTransactionsInAnyOrder(t *testing.T) {
	t.Parallel()
	source, err := outbox.DefaultSchema.MigrationSource()
	requireNoError(t, err)
	for _, m := range source.Migrations[23:] {
		t.Run(fmt.Sprint(m.Version), func(t *testing.T) {
			t.Parallel()
			u := newUpgrade(t, m.Version-1)
			tables := scan[string](t, u.Env, `select string_agg('mesh.' || tablename, ', ') from pg_tables where schemaname = 'mesh'`)
			beside := func(first string, migrate func(context.Context, string) error) {
				t.Helper()
				tx := u.begin(touch(first))
				done := u.start(t.Context(), migrate)
				if _, err := tx.Exec(t.Context(), touch(tables)); err != nil {
					t.Errorf("the transaction that began with %s: %v", first, err)
				}
				requireNoError(t, tx.Rollback(t.Context()))
				if err := <-done; err != nil {
					t.Fatalf("beside a transaction that began with %s: %v", first, err)
				}
			}
			down := func(ctx context.Context, url string) error {
				return outbox.DefaultSchema.MigrateDown(ctx, connect(t, url), m.Version-1, false)
			}
			firsts := slices.Collect(maps.Keys(u.blockedTables(m.Up)))
			if len(firsts) == 0 {
				firsts = []string{tables}
			}
			for _, first := range firsts {
				beside(first, migrators["pgx"])
				requireNoError(t, validate(t, connect(t, u.url)))
				beside(first, down)
			}
		})
	}
}

func TestServiceSchedulesEventsWhileTheSchemaIsMigrated(t *testing.T) {
	t.Parallel()
	for name, migrate := range migrators {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newUpgrade(t, 28)
			tx := u.begin(`select mesh.publish('order.placed', 'order', '1', '{}', not_before => now() + interval '1 day')`)
			done := u.start(t.Context(), migrate)
			_, err := tx.Exec(t.Context(), `select mesh.schedule(now() + interval '1 day', 'mail', 'order.placed', 'order', '1', '{}')`)
			requireNoError(t, errors.Join(err, tx.Commit(t.Context())))
			requireNoError(t, <-done)
			requireText(t, u.Pool, `select concat((select count(*) from mesh.scheduled), ' and ', (select count(*) from mesh.topic_scheduled))`, "1 and 1")
		})
	}
}

func TestWritersPassAMigrationThatWaitsForABackup(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t, 25)
	backup := u.begin(`lock mesh.outbox in access share mode`)
	holder := fmt.Sprint("table mesh.outbox is in use by process ", backup.Conn().PgConn().PID())
	var log logtest.Log
	ctx := zerolog.New(&log).WithContext(t.Context())
	interrupted, interrupt := context.WithCancel(ctx)
	defer interrupt()
	done := u.start(interrupted, migrators["pgx"])
	meshtest.Await(t, "the log to name the backup", func() bool {
		exec(t, u.Env, `select mesh.write('mail', 'order.placed', 'order', '1', '{}')`)
		return len(done) > 0 || log.Has("waits for a table", holder, "pause their program")
	})
	interrupt()
	if err := <-done; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), holder) {
		t.Fatalf("an interrupted migration returned %v, want %q", err, holder)
	}

	done = u.start(ctx, migrators["pgx"])
	exec(t, u.Env, `select mesh.write('mail', 'order.placed', 'order', '1', '{}')`)
	requireNoError(t, backup.Commit(ctx))
	requireNoError(t, <-done)
}

func TestMigrationDoesNotQueueBehindAnOldTransaction(t *testing.T) {
	t.Parallel()
	u, ctx := newUpgrade(t, 25), t.Context()
	migrator := connect(t, u.url)
	_, err := migrator.Exec(ctx, `set deadlock_timeout = '200 ms'`) // a transaction is then old after 2 s
	requireNoError(t, err)
	backup := u.begin(`lock mesh.outbox in access share mode`)
	meshtest.Await(t, "the backup to grow old", func() bool {
		return scan[bool](t, u.Env, `select xact_start < now() - interval '2 s' from pg_stat_activity where pid = $1`, backup.Conn().PgConn().PID())
	})
	for range 5 {
		done := u.start(ctx, func(ctx context.Context, _ string) error {
			_, err := migrator.Exec(ctx, tablelock.Take(u.migrations[25].Up))
			return err
		})
		if scan[bool](t, u.Env, `select exists (select from pg_locks where pid = $1 and not granted and mode = 'AccessExclusiveLock')`, migrator.PgConn().PID()) {
			t.Error("writers queue behind the migration")
		}
		if err := <-done; !tablelock.Busy(err) || !strings.Contains(err.Error(), "table mesh.outbox is in use by process") {
			t.Fatalf("the try returned %v", err)
		}
	}
	_, err = migrator.Exec(ctx, tablelock.Take(`create index on "mesh".outbox (seq)`))
	requireNoError(t, err) // a reader is not in the way of this lock
}

// The first transaction's own wait is old, so its search for a deadlock falls into the migration's short wait.
func TestMigrationSparesATransactionThatAlreadyWaits(t *testing.T) { spareWaiter(t, false) }

func TestMigrationSparesAWaitingTransactionThatHoldsNoTable(t *testing.T) { spareWaiter(t, true) }

// spareWaiter closes a cycle of waits through a migration. If indirect, a third transaction holds the table, and waits
// for the first.
func spareWaiter(t *testing.T, indirect bool) {
	t.Parallel()
	pgtest.NeedVersion(t, 14, "pg_locks.waitstart")
	u, ctx := newUpgrade(t, 28), t.Context()
	for _, tables := range [][]string{{"mesh.scheduled", "mesh.topic_scheduled"}, {"mesh.topic_scheduled", "mesh.scheduled"}} {
		for range 3 { // the migration's order is random
			second, holder := u.begin(`select pg_advisory_xact_lock(1)`), u.begin(touch(tables[0]))
			first := holder
			if indirect {
				first = u.begin(`select pg_advisory_xact_lock(2)`)
			}
			migrator := connect(t, u.url)
			var waiters errgroup.Group
			waitFor := func(tx pgx.Tx, lock int) {
				waiters.Go(func() error {
					_, err := tx.Exec(ctx, `select pg_advisory_xact_lock($1)`, lock)
					return errors.Join(err, tx.Rollback(ctx))
				})
			}
			waitFor(first, 1)
			meshtest.Await(t, "the wait to grow old", func() bool {
				return scan[bool](t, u.Env, `select exists (select from pg_stat_activity
					where pid = $1 and wait_event = 'advisory' and query_start < clock_timestamp() - interval '650 ms')`, first.Conn().PgConn().PID())
			})
			if indirect {
				waitFor(holder, 2)
			}
			done := u.start(ctx, func(ctx context.Context, _ string) error {
				_, err := migrator.Exec(ctx, tablelock.Take(u.migrations[28].Up))
				return err
			})
			_, err := second.Exec(ctx, touch(tables[1]))
			requireNoError(t, errors.Join(err, second.Rollback(ctx), waiters.Wait()))
			if err := <-done; err != nil && !tablelock.Busy(err) {
				t.Fatal(err)
			}
		}
	}
}

// It replaces the package's migrations, so it runs beside no other test.
func TestLockThatAMigrationDoesNotNameIsGivenUpToo(t *testing.T) {
	u := newUpgrade(t, 0)
	fixture.Migrate(t, connect(t, u.url))
	base := fmt.Sprintf("migrations/%04d_hidden", len(u.migrations)+1)
	outbox.AddMigrations(t, map[string]string{base + ".down.sql": "select", base + ".up.sql": `
		alter table {{schema}}.outbox add column later int;
		do $$ begin execute format('alter table %s add column later int', '{{schema}}.inbox'); end $$;`})
	tx := u.begin(touch("mesh.inbox"))
	done := u.start(t.Context(), migrators["pgx"])
	_, err := tx.Exec(t.Context(), touch("mesh.outbox"))
	requireNoError(t, errors.Join(err, tx.Commit(t.Context())))
	requireNoError(t, <-done)
	changed := scan[[]string](t, u.Env, `select array_agg(attrelid::regclass::text order by attrelid::regclass::text) from pg_attribute where attname = 'later'`)
	if !slices.Equal(changed, []string{"mesh.inbox", "mesh.outbox"}) {
		t.Errorf("the migration changed %v", changed)
	}
}
