package migration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/internal/pg/tablelock"
)

// A Migrator migrates one schema. Package outbox sets all fields.
type Migrator struct {
	Schema             store.Schema
	Files              fs.FS                 // has the folder migrations
	Indexes            []migrationfile.Index // built after the migrations
	MinPostgresVersion int
	Command            string // the command that migrates this schema, for error messages

	// SchemaError returns an outbox.SchemaError.
	SchemaError func(reason string) error
	// IsMetaEmpty reports whether table meta has lost its row.
	IsMetaEmpty func(context.Context, anydriver.Querier) (bool, error)
	// RepairMeta restores that row if it is missing. It runs after the last migration, under the migration lock.
	RepairMeta func(context.Context, anydriver.Conn) error
}

// Up applies the missing migrations, and then builds the missing indexes.
func (mg Migrator) Up(ctx context.Context, conn *pgx.Conn) error {
	return mg.migrate(ctx, pgxConnection(conn))
}

// UpSQL is Up for database/sql. It takes one connection of db, and closes it afterwards.
func (mg Migrator) UpSQL(ctx context.Context, db *sql.DB) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("outbox: connect for migrations: %w", err)
	}
	defer anydriver.Discard(conn) // after an interruption the session may still hold a lock or settings
	isPgx := false
	err = conn.Raw(func(driverConn any) error {
		var wrapper interface{ Conn() *pgx.Conn }
		wrapper, isPgx = driverConn.(interface{ Conn() *pgx.Conn })
		if !isPgx {
			return nil
		}
		return mg.Up(ctx, wrapper.Conn())
	})
	if isPgx || err != nil {
		return err
	}
	return mg.migrate(ctx, sqlConnection(db, conn))
}

func (mg Migrator) migrate(ctx context.Context, conn connection) error {
	if err := mg.checkServer(ctx, conn); err != nil {
		return err
	}
	// Take no lock if the schema is current, as it is at most starts of a program.
	current := false
	err := conn.inTransaction(ctx, func() error {
		all, err := mg.status(ctx, conn)
		if err != nil || slices.ContainsFunc(all, Migration.pending) {
			return err
		}
		empty, err := mg.IsMetaEmpty(ctx, conn)
		current = !empty
		return err
	})
	if err == nil && !current {
		err = outlastLease(ctx, func() error { return mg.applyPending(ctx, conn) })
	}
	if err != nil {
		return err
	}
	return mg.buildIndexes(ctx, conn)
}

func (mg Migrator) applyPending(ctx context.Context, conn connection) error {
	reached := 0
	return mg.inSteps(ctx, conn, func(all []Migration) (done bool, err error) {
		i := slices.IndexFunc(all, Migration.pending)
		if i < 0 {
			return true, mg.RepairMeta(ctx, conn)
		}
		m := all[i]
		if m.Version <= reached {
			return false, fmt.Errorf("outbox: another process has just reverted migration %d (%s): let it finish, then migrate again", m.Version, m.Name)
		}
		if i == 0 {
			if recorded, err := mg.recordEmptySchema(ctx, conn, all); recorded || err != nil {
				return false, err
			}
		}
		if err := mg.applyFile(ctx, conn, m, m.up, m.insertRecordSQL()); err != nil {
			return false, err
		}
		reached = m.Version
		return false, nil
	})
}

// Down reverts the migrations above version, newest first. Unless force is set, it refuses to delete unfinished work.
func (mg Migrator) Down(ctx context.Context, conn *pgx.Conn, version int, force bool) error {
	session := pgxConnection(conn)
	if err := mg.checkServer(ctx, session); err != nil {
		return err
	}
	checked := force
	reached := math.MaxInt
	return mg.inSteps(ctx, session, func(all []Migration) (done bool, err error) {
		if !checked {
			err := mg.refuseUnfinished(ctx, session, all, version)
			checked = err == nil
			return false, err
		}
		for _, m := range slices.Backward(all) {
			switch {
			case m.Version <= version || m.pending():
				continue
			case m.Newer:
				return false, mg.SchemaError(fmt.Sprintf("migration %d (%s) of schema %s is newer than this program: revert it with a program that knows it", m.Version, m.Name, string(mg.Schema)))
			case m.Version >= reached:
				return false, fmt.Errorf("outbox: another process has just applied migration %d (%s): stop it, then migrate down again", m.Version, m.Name)
			}
			if err := mg.applyFile(ctx, session, m, m.down, m.deleteRecordSQL()); err != nil {
				return false, err
			}
			reached = m.Version
			return false, nil
		}
		return true, nil
	})
}

// refuseUnfinished returns an error if migrating down to version would delete unfinished work.
func (mg Migrator) refuseUnfinished(ctx context.Context, conn anydriver.Conn, all []Migration, version int) error {
	if version < 1 && len(all) > 0 && !all[0].pending() {
		var unsettled bool
		if err := anydriver.QueryRow(ctx, conn, mg.Schema.SQL(`select exists (select from {{schema}}.outbox where status in ('pending', 'dispatching', 'failed'))`), nil, &unsettled); err != nil {
			return fmt.Errorf("outbox: look for unsettled events: %w", err)
		}
		if unsettled {
			return errors.New("outbox: the outbox holds unsettled events, which migrating down would delete; settle them, or force it")
		}
	}
	for _, t := range sagaTables {
		if version >= t.version || len(all) < t.version || all[t.version-1].pending() {
			continue
		}
		var open bool
		if err := anydriver.QueryRow(ctx, conn, mg.Schema.SQL(`select exists (select from {{schema}}.`+t.unfinished+`)`), nil, &open); err != nil {
			return fmt.Errorf("outbox: look for open %s: %w", t.noun, err)
		}
		if open {
			return fmt.Errorf("outbox: there are unfinished %s, which migrating down would delete; let them finish, or force it", t.noun)
		}
	}
	return nil
}

// Status lists the migrations of this program, and those that a newer program has applied.
func (mg Migrator) Status(ctx context.Context, conn *pgx.Conn) ([]Migration, error) {
	if err := mg.Schema.Check(); err != nil {
		return nil, err
	}
	return mg.status(ctx, Unprepared(conn))
}

// Script returns the migrations above version, and the indexes, as SQL for another migration tool.
func (mg Migrator) Script(version int) (string, error) {
	if err := mg.Schema.Check(); err != nil {
		return "", err
	}
	all, err := mg.readFiles()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(mg.Schema.SQL(createMigrationTables))
	for _, m := range all {
		if m.Version > version {
			sql := mg.Schema.SQL(m.up + "\n" + m.insertRecordSQL())
			if m.OldestProgram > baseVersion { // one statement, because psql goes on after an error, also after the guard's
				sql = "do $jetmesh$ begin execute $migration$\n" + sql + "$migration$; end $jetmesh$;\n"
			}
			fmt.Fprintf(&b, "\n-- %04d %s\n%s", m.Version, m.Name, sql)
		}
	}
	b.WriteString(mg.indexScript())
	return b.String(), nil
}

// sagaTables lists the tables of both kinds of saga, with the versions that create them.
var sagaTables = []struct {
	version    int
	noun       string // for error messages
	unfinished string // the table, and the condition for its unfinished rows
}{
	{3, "sagas", `saga where outcome in ('running', 'aborting', 'dead')`},
	{24, "flows", `flow where state in ('running', 'undoing', 'dead')`},
}

// checkServer checks the schema's name and the version of Postgres.
func (mg Migrator) checkServer(ctx context.Context, conn anydriver.Conn) error {
	if err := mg.Schema.Check(); err != nil {
		return err
	}
	var server int
	if err := anydriver.QueryRow(ctx, conn, `select current_setting('server_version_num')::int`, nil, &server); err != nil {
		return fmt.Errorf("outbox: ask for the server's version: %w", err)
	}
	if server/10000 < mg.MinPostgresVersion {
		return fmt.Errorf("outbox: Postgres %d is too old, %d or newer is needed", server/10000, mg.MinPostgresVersion)
	}
	return nil
}

// inSteps calls step until it is done, each time in a new transaction that holds the migration lock. Another process
// may migrate between two steps, so each step gets the migrations' current status. A step that finds a table
// in use is repeated.
func (mg Migrator) inSteps(ctx context.Context, conn connection, step func([]Migration) (done bool, err error)) error {
	locked := func(do func() error) error {
		return conn.untilTablesAreFree(ctx, func() error {
			if err := migrationLock(string(mg.Schema)).take(ctx, conn); err != nil {
				return err
			}
			return do()
		})
	}
	err := locked(func() error {
		if _, err := conn.Exec(ctx, mg.Schema.SQL(createMigrationTables)); err != nil {
			return fmt.Errorf("outbox: create schema %s: %w", string(mg.Schema), err)
		}
		return nil
	})
	for done := false; err == nil && !done; {
		err = locked(func() error {
			all, err := mg.status(ctx, conn)
			if err == nil {
				done, err = step(all)
			}
			return err
		})
	}
	return err
}

// applyFile runs one migration file and its bookkeeping in the open transaction.
func (mg Migrator) applyFile(ctx context.Context, conn anydriver.Conn, m Migration, file, bookkeeping string) error {
	for _, statement := range []string{tablelock.Take(mg.Schema.SQL(file)), mg.Schema.SQL(file), mg.Schema.SQL(bookkeeping)} {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("outbox: migration %d (%s): %w", m.Version, m.Name, err)
		}
	}
	return nil
}
