package outbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
)

// MinPostgresVersion is the oldest supported major version of Postgres, the first with gen_random_uuid and
// pg_current_xact_id built in.
const MinPostgresVersion = 13

// Migrate brings the schema to the newest version, see [Schema.Migrate].
func Migrate(ctx context.Context, conn *pgx.Conn) error { return DefaultSchema.Migrate(ctx, conn) }

// Migrate creates the schema and applies every missing migration, each in its own transaction. Many processes may call
// it at once: an advisory lock makes them take turns. It returns an error if the applied migrations differ from this
// program's, and leaves a newer program's migrations alone. If table meta is empty, it restores the table's row, or
// returns [ErrMetaEmpty] if the outbox has events.
//
// It then builds missing indexes without blocking writers. That takes a minute or two per million events, and waits for
// older transactions. After an interruption, the next Migrate continues.
func (s Schema) Migrate(ctx context.Context, conn *pgx.Conn) error {
	return s.migrate(ctx, anydriver.Pgx{DB: conn})
}

// MigrateSQL is [Migrate] for database/sql. It takes one connection of db, and closes that afterwards.
func MigrateSQL(ctx context.Context, db *sql.DB) error { return DefaultSchema.MigrateSQL(ctx, db) }

// MigrateSQL is [MigrateSQL] for this schema.
func (s Schema) MigrateSQL(ctx context.Context, db *sql.DB) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("outbox: connect for migrations: %w", err)
	}
	defer anydriver.Discard(conn) // after an interruption the session may still hold a lock or settings
	return s.migrate(ctx, anydriver.SQL{DB: conn})
}

func (s Schema) migrate(ctx context.Context, conn anydriver.Conn) error {
	err := s.runMigration(ctx, conn, func(all []Migration) error {
		for _, m := range all {
			if !m.AppliedAt.IsZero() {
				continue
			}
			if err := s.applyFile(ctx, conn, m, m.up, m.insertRecordSQL()); err != nil {
				return err
			}
		}
		return s.repairMeta(ctx, conn)
	})
	if err != nil {
		return err
	}
	return withMigrationSettings(ctx, conn, func() error { return s.buildIndexes(ctx, conn) })
}

// MigrateDown reverts the migrations above version, newest first. Version 0 reverts all of them and deletes the events.
// Unless force is set, it refuses to delete unsettled events, or unfinished sagas or flows. It always refuses to revert
// a migration of a newer program. Going back to an older program does not need MigrateDown; see
// [Migration].OldestProgram.
func (s Schema) MigrateDown(ctx context.Context, conn *pgx.Conn, version int, force bool) error {
	session := anydriver.Pgx{DB: conn}
	return s.runMigration(ctx, session, func(all []Migration) error {
		if !force && version < 1 && len(all) > 0 && !all[0].AppliedAt.IsZero() {
			var unsettled bool
			if err := conn.QueryRow(ctx, s.SQL(`select exists (select from {{schema}}.outbox where status in ('pending', 'dispatching', 'failed'))`)).Scan(&unsettled); err != nil {
				return fmt.Errorf("outbox: look for unsettled events: %w", err)
			}
			if unsettled {
				return errors.New("outbox: the outbox holds unsettled events, which migrating down would delete; settle them, or force it")
			}
		}
		for _, t := range sagaTables {
			if force || version >= t.version || len(all) < t.version || all[t.version-1].AppliedAt.IsZero() {
				continue
			}
			var open bool
			if err := conn.QueryRow(ctx, s.SQL(`select exists (select from {{schema}}.`+t.unfinished+`)`)).Scan(&open); err != nil {
				return fmt.Errorf("outbox: look for open %s: %w", t.holds, err)
			}
			if open {
				return fmt.Errorf("outbox: there are unfinished %s, which migrating down would delete; let them finish, or force it", t.holds)
			}
		}
		for _, m := range slices.Backward(all) {
			if m.Version <= version || m.AppliedAt.IsZero() {
				continue
			}
			if m.Newer {
				return &SchemaError{fmt.Sprintf("migration %d (%s) of schema %s is newer than this program: revert it with a program that knows it", m.Version, m.Name, string(s))}
			}
			if err := s.applyFile(ctx, session, m, m.down, m.deleteRecordSQL()); err != nil {
				return err
			}
		}
		return nil
	})
}

// MigrationStatus lists all migrations and when they were applied, including those of a newer program. It writes
// nothing. It returns a [SchemaError] if this program cannot use the schema.
func (s Schema) MigrationStatus(ctx context.Context, conn *pgx.Conn) ([]Migration, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	return s.status(ctx, anydriver.Pgx{DB: conn})
}

// ValidateMigrations returns an error unless this program can use the schema: all its migrations are applied, table
// meta has its row, and no migration requires a newer program.
func (s Schema) ValidateMigrations(ctx context.Context, conn *pgx.Conn) error {
	all, err := s.MigrationStatus(ctx, conn)
	if err != nil {
		return err
	}
	for _, m := range all {
		if m.AppliedAt.IsZero() {
			return &SchemaError{fmt.Sprintf("migration %d (%s) is not applied to schema %s: run %s", m.Version, m.Name, string(s), s.migrateCommand())}
		}
	}
	return s.checkMeta(ctx, conn)
}

// MigrationSQL returns the SQL of all migrations above version, for use with another migration tool. The SQL records
// the migrations as Migrate does.
func (s Schema) MigrationSQL(version int) (string, error) {
	if err := s.Check(); err != nil {
		return "", err
	}
	all, err := migrations()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(s.SQL(createMigrationTables))
	for _, m := range all {
		if m.Version > version {
			fmt.Fprintf(&b, "\n-- %04d %s\n%s\n%s", m.Version, m.Name, s.SQL(m.up), s.SQL(m.insertRecordSQL()))
		}
	}
	b.WriteString(s.SQL(lateIndexSQL()))
	return b.String(), nil
}

// sagaTables lists the tables of both kinds of saga, with the versions that create them.
var sagaTables = []struct {
	version           int
	holds, unfinished string
}{
	{3, "sagas", `saga where outcome in ('running', 'aborting', 'dead')`},
	{24, "flows", `flow where state in ('running', 'undoing', 'dead')`},
}

// runMigration runs do while no other process migrates this schema.
func (s Schema) runMigration(ctx context.Context, conn anydriver.Conn, do func([]Migration) error) error {
	if err := s.Check(); err != nil {
		return err
	}
	var server int
	if err := anydriver.QueryRow(ctx, conn, `select current_setting('server_version_num')::int`, nil, &server); err != nil {
		return fmt.Errorf("outbox: ask for the server's version: %w", err)
	}
	if server/10000 < MinPostgresVersion {
		return fmt.Errorf("outbox: Postgres %d is too old, %d or newer is needed", server/10000, MinPostgresVersion)
	}
	return withMigrationSettings(ctx, conn, func() error { return s.withMigrationLock(ctx, conn, do) })
}

func (s Schema) withMigrationLock(ctx context.Context, conn anydriver.Conn, do func([]Migration) error) (err error) {
	const lock, unlock = `select pg_advisory_lock(hashtextextended('jetmesh.migrate.' || $1, 0))`, `select pg_advisory_unlock(hashtextextended('jetmesh.migrate.' || $1, 0))`
	if _, err := conn.Exec(ctx, lock, string(s)); err != nil {
		return fmt.Errorf("outbox: wait for other migrations: %w", err)
	}
	defer func() {
		_, unlockErr := conn.Exec(context.WithoutCancel(ctx), unlock, string(s))
		err = errors.Join(err, unlockErr)
	}()
	if _, err := conn.Exec(ctx, s.SQL(createMigrationTables)); err != nil {
		return fmt.Errorf("outbox: create schema %s: %w", string(s), err)
	}
	all, err := s.status(ctx, conn)
	if err != nil {
		return err
	}
	return do(all)
}

// applyFile runs one migration file and its bookkeeping in a transaction. It waits at most 10 s for a lock, because all
// writers would queue behind a waiting migration.
func (s Schema) applyFile(ctx context.Context, conn anydriver.Conn, m Migration, file, note string) error {
	var err error
	for _, statement := range []string{`begin`, `set local lock_timeout = '10s'`, s.SQL(file), s.SQL(note), `commit`} {
		if _, err = conn.Exec(ctx, statement); err != nil {
			_, _ = conn.Exec(context.WithoutCancel(ctx), `rollback`) // fails only on a broken connection
			break
		}
	}
	if err != nil {
		return fmt.Errorf("outbox: migration %d (%s): %w", m.Version, m.Name, err)
	}
	return nil
}
