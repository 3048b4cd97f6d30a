package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/tablelock"
)

// createIndexSQL returns the statement that builds an index. how is "concurrently " or "".
func createIndexSQL(i migrationfile.Index, how string) string {
	return "create index " + how + "if not exists " + i.Name + " on " + i.On + ";"
}

// MissingIndexes returns those of the named indexes that are missing or invalid. Without names, it checks all Indexes.
func (mg Migrator) MissingIndexes(ctx context.Context, db anydriver.Querier, names ...string) ([]string, error) {
	if len(names) == 0 {
		for _, i := range mg.Indexes {
			names = append(names, i.Name)
		}
	}
	list, _ := json.Marshal(names) // strings always encode
	missing := []string{}
	err := db.Query(ctx, `
		select name from json_array_elements_text($2::json) with ordinality t (name, n) where not exists (
			select from pg_class c join pg_index i on i.indexrelid = c.oid join pg_namespace n on n.oid = c.relnamespace
			where n.nspname = $1 and c.relname = name and i.indisvalid)
		order by n`, []any{string(mg.Schema), string(list)}, func(scan anydriver.Scanner) error {
		missing = append(missing, "")
		return scan(&missing[len(missing)-1])
	})
	if err != nil {
		return nil, fmt.Errorf("outbox: look for indexes: %w", err)
	}
	return missing, nil
}

// buildIndexes builds the missing indexes.
//
// A concurrent build waits for all older transactions, including those that wait for a lock. So other processes poll for
// the index lock. They wait for the migration lock inside a transaction, so the builder must not hold that lock.
func (mg Migrator) buildIndexes(ctx context.Context, conn connection) error {
	var missing []string
	look := func() (err error) {
		missing, err = mg.MissingIndexes(ctx, conn)
		return err
	}
	if err := conn.inTransaction(ctx, look); err != nil || len(missing) == 0 {
		return err
	}
	session, err := conn.keepsSession(ctx)
	if err != nil {
		return fmt.Errorf("outbox: build indexes: %w", err)
	}
	if session {
		return conn.inSession(ctx, func() error {
			return indexLock(string(mg.Schema)).poll(ctx, conn, func() (done bool, err error) {
				if err := look(); err != nil || len(missing) == 0 {
					return err == nil, err
				}
				return mg.buildConcurrently(ctx, conn)
			})
		})
	}
	return indexLock(string(mg.Schema)).poll(ctx, conn, func() (done bool, err error) {
		err = conn.untilTablesAreFree(ctx, func() (err error) {
			if err = look(); err == nil {
				done = len(missing) == 0
				if !done {
					done, err = mg.buildInTransaction(ctx, conn, missing)
				}
			}
			return err
		})
		return done, err
	})
}

// buildConcurrently builds the indexes without blocking writers, unless another process has the index lock.
func (mg Migrator) buildConcurrently(ctx context.Context, conn anydriver.Conn) (tried bool, err error) {
	if ours, err := indexLock(string(mg.Schema)).try(ctx, conn, "pg_try_advisory_lock"); !ours {
		return false, err
	}
	defer func() {
		_, unlockErr := conn.Exec(context.WithoutCancel(ctx), `select pg_advisory_unlock(`+string(indexLock(string(mg.Schema)))+`)`)
		err = errors.Join(err, unlockErr)
	}()
	return true, mg.createIndexes(ctx, conn, "concurrently ")
}

// maxBlockingBuild is the size in bytes of the largest outbox whose writers may wait for a build.
const maxBlockingBuild = 8 << 20

// buildInTransaction builds the indexes of a small outbox, unless another process has the index lock. A concurrent
// build cannot run in a transaction, so its lock and its settings need a session.
func (mg Migrator) buildInTransaction(ctx context.Context, conn anydriver.Conn, missing []string) (tried bool, err error) {
	var size int64
	if err := anydriver.QueryRow(ctx, conn, mg.Schema.SQL(`select pg_relation_size('{{schema}}.outbox')`), nil, &size); err != nil {
		return false, fmt.Errorf("outbox: measure the outbox: %w", err)
	}
	if size > maxBlockingBuild {
		return false, fmt.Errorf("outbox: all migrations are applied, but building %s without blocking writers needs a session, and %w: run %s with a direct URL to Postgres",
			strings.Join(missing, ", "), pooler.ErrNeedsSession, mg.Command)
	}
	if ours, err := indexLock(string(mg.Schema)).try(ctx, conn, "pg_try_advisory_xact_lock"); !ours {
		return false, err
	}
	if _, err := conn.Exec(ctx, tablelock.Take(mg.indexScript())); err != nil {
		return true, fmt.Errorf("outbox: build indexes: %w", err)
	}
	return true, mg.createIndexes(ctx, conn, "")
}

// createIndexes creates the missing indexes. An index left by an interrupted build is rebuilt.
func (mg Migrator) createIndexes(ctx context.Context, conn anydriver.Conn, how string) error {
	for _, i := range mg.Indexes {
		var broken bool
		err := anydriver.QueryRow(ctx, conn, `select exists (select from pg_index where indexrelid = to_regclass($1) and not indisvalid)`, []any{string(mg.Schema) + "." + i.Name}, &broken)
		if err == nil && broken {
			_, err = conn.Exec(ctx, mg.Schema.SQL("drop index "+how+"if exists {{schema}}."+i.Name))
		}
		if err == nil {
			_, err = conn.Exec(ctx, createIndexSQL(i, how))
		}
		if err != nil {
			return fmt.Errorf("outbox: build index %s, migrate again to go on: %w", i.Name, err)
		}
	}
	return nil
}

// indexScript returns the indexes for [Migrator.Script]. That SQL may run in a transaction, so it cannot
// build concurrently; it skips indexes that were built beforehand.
func (mg Migrator) indexScript() string {
	var b strings.Builder
	b.WriteString("\n-- These hold up writers of a large outbox. There, run them first, each for itself, as `create index concurrently`.\n")
	for _, i := range mg.Indexes {
		b.WriteString(createIndexSQL(i, "") + "\n")
	}
	return b.String()
}
