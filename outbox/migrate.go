package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// MinPostgresVersion is the oldest major version of Postgres that an outbox works on: gen_random_uuid and pg_current_xact_id
// are built in since then.
const MinPostgresVersion = 13

// Migrate brings the schema to the newest version, see [Schema.Migrate].
func Migrate(ctx context.Context, conn *pgx.Conn) error { return DefaultSchema.Migrate(ctx, conn) }

// Migrate creates the schema and applies every migration it lacks, each in a transaction of
// its own. It is safe in many processes at once: an advisory lock lets one work while the
// others wait. It refuses a schema whose applied migrations differ from this program's; those
// of a newer program it leaves as they are. It restores an emptied table meta if the outbox has no events, else returns [ErrMetaEmpty].
//
// Then it builds the indexes that are missing, while others write. That takes a minute or two for each million events, and
// waits for transactions that began earlier; where it is interrupted, the next Migrate goes on.
func (s Schema) Migrate(ctx context.Context, conn *pgx.Conn) error {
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

// MigrateDown takes back the migrations above version, newest first; 0 takes back all,
// and the events with them. It refuses while the outbox holds unsettled events, or there are sagas that are not done, unless
// force is set; and always when a newer program applied one of them. Going back to an older program needs none of this: see
// [Migration].OldestProgram.
func (s Schema) MigrateDown(ctx context.Context, conn *pgx.Conn, version int, force bool) error {
	return s.runMigration(ctx, conn, func(all []Migration) error {
		if !force && version < 1 && len(all) > 0 && !all[0].AppliedAt.IsZero() {
			var unsettled bool
			if err := conn.QueryRow(ctx, s.SQL(`select exists (select from {{schema}}.outbox where status in ('pending', 'dispatching', 'failed'))`)).Scan(&unsettled); err != nil {
				return fmt.Errorf("outbox: look for unsettled events: %w", err)
			}
			if unsettled {
				return errors.New("outbox: the outbox holds unsettled events, which migrating down would delete; settle them, or force it")
			}
		}
		if !force && version < sagaMigration && len(all) >= sagaMigration && !all[sagaMigration-1].AppliedAt.IsZero() {
			var open bool
			if err := conn.QueryRow(ctx, s.SQL(`select exists (select from {{schema}}.saga where outcome in ('running', 'aborting', 'dead'))`)).Scan(&open); err != nil {
				return fmt.Errorf("outbox: look for open sagas: %w", err)
			}
			if open {
				return errors.New("outbox: there are unfinished sagas, which migrating down would delete; let them finish, or force it")
			}
		}
		for _, m := range slices.Backward(all) {
			if m.Version <= version || m.AppliedAt.IsZero() {
				continue
			}
			if m.Newer {
				return &SchemaError{fmt.Sprintf("migration %d (%s) of schema %s is newer than this program: revert it with a program that knows it", m.Version, m.Name, string(s))}
			}
			if err := s.applyFile(ctx, conn, m, m.down, m.deleteRecordSQL()); err != nil {
				return err
			}
		}
		return nil
	})
}

// MigrationStatus lists all migrations, those that a newer program has applied among them, and when they were applied. It
// writes nothing. It returns a [SchemaError] when this program cannot use the schema.
func (s Schema) MigrationStatus(ctx context.Context, conn *pgx.Conn) ([]Migration, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	return s.status(ctx, conn)
}

// ValidateMigrations returns an error unless this program can use the schema: all its migrations are applied, table meta has its row, and the oldest
// program that the schema asks for is not newer than this one.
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

// MigrationSQL is the SQL of all migrations above version, for those who run it with a
// tool of their own. It records itself like Migrate does.
func (s Schema) MigrationSQL(version int) (string, error) {
	if err := s.Check(); err != nil {
		return "", err
	}
	all, err := migrations()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(s.SQL(createRecords))
	for _, m := range all {
		if m.Version > version {
			fmt.Fprintf(&b, "\n-- %04d %s\n%s\n%s", m.Version, m.Name, s.SQL(m.up), s.SQL(m.insertRecordSQL()))
		}
	}
	b.WriteString(s.SQL(lateIndexSQL()))
	return b.String(), nil
}

// sagaMigration is the version that makes the tables of sagas.
const sagaMigration = 3

// runMigration runs do while no other process migrates this schema.
func (s Schema) runMigration(ctx context.Context, conn *pgx.Conn, do func([]Migration) error) error {
	if err := s.Check(); err != nil {
		return err
	}
	var server int
	if err := conn.QueryRow(ctx, `select current_setting('server_version_num')::int`).Scan(&server); err != nil {
		return fmt.Errorf("outbox: ask for the server's version: %w", err)
	}
	if server/10000 < MinPostgresVersion {
		return fmt.Errorf("outbox: Postgres %d is too old, %d or newer is needed", server/10000, MinPostgresVersion)
	}
	return withMigrationSettings(ctx, conn, func() error { return s.withMigrationLock(ctx, conn, do) })
}

func (s Schema) withMigrationLock(ctx context.Context, conn *pgx.Conn, do func([]Migration) error) (err error) {
	const lock, unlock = `select pg_advisory_lock(hashtextextended('jetmesh.migrate.' || $1, 0))`, `select pg_advisory_unlock(hashtextextended('jetmesh.migrate.' || $1, 0))`
	if _, err := conn.Exec(ctx, lock, string(s)); err != nil {
		return fmt.Errorf("outbox: wait for other migrations: %w", err)
	}
	defer func() {
		_, unlockErr := conn.Exec(context.WithoutCancel(ctx), unlock, string(s))
		err = errors.Join(err, unlockErr)
	}()
	if _, err := conn.Exec(ctx, s.SQL(createRecords)); err != nil {
		return fmt.Errorf("outbox: create schema %s: %w", string(s), err)
	}
	all, err := s.status(ctx, conn)
	if err != nil {
		return err
	}
	return do(all)
}

// applyFile runs one file and its bookkeeping in a transaction. It gives up rather than queue
// behind a long transaction, which would block every writer behind it.
func (s Schema) applyFile(ctx context.Context, conn *pgx.Conn, m Migration, file, note string) error {
	err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `set local lock_timeout = '10s'`); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, s.SQL(file)); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, s.SQL(note))
		return err
	})
	if err != nil {
		return fmt.Errorf("outbox: migration %d (%s): %w", m.Version, m.Name, err)
	}
	return nil
}
