package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
)

// A lateIndex is built concurrently after the migrations. On a large outbox the build takes minutes, and inside a
// migration it would block writers. [List] works without it until then. Settling a successful event changes none of its
// columns, so that update stays HOT.
type lateIndex struct{ name, columns string }

const (
	indexKind        = "outbox_kind"
	indexCreated     = "outbox_created"
	indexTrackedType = "outbox_tracked_type"
)

var lateIndexes = []lateIndex{
	{indexKind, "(consumer, event_type, aggregate_type, created_at, seq)"},
	{indexCreated, "(created_at, seq)"},
	// A partial index, which events that succeed at once never enter.
	{indexTrackedType, "(tracked_status, event_type, seq) where tracked_status is not null"},
}

func (i lateIndex) create(how string) string {
	return "create index " + how + "if not exists " + i.name + " on {{schema}}.outbox " + i.columns + ";"
}

// MissingIndexes names the indexes that [Migrate] has not built yet, or that an interrupted build left invalid. Without
// them, lists are slow or return short pages; nothing else needs them.
func (s Schema) MissingIndexes(ctx context.Context, db Querier) ([]string, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	return s.missingIndexes(ctx, anydriver.PgxQuerier{DB: db}, lateIndexNames()...)
}

func lateIndexNames() (names []string) {
	for _, i := range lateIndexes {
		names = append(names, i.name)
	}
	return names
}

func (s Schema) missingIndexes(ctx context.Context, db anydriver.Querier, names ...string) ([]string, error) {
	missing := []string{}
	err := db.Query(ctx, `
		select name from json_array_elements_text($2::json) with ordinality t (name, n) where not exists (
			select from pg_class c join pg_index i on i.indexrelid = c.oid join pg_namespace n on n.oid = c.relnamespace
			where n.nspname = $1 and c.relname = name and i.indisvalid)
		order by n`, []any{string(s), jsonText(names)}, func(scan scanner) error {
		missing = append(missing, "")
		return scan(&missing[len(missing)-1])
	})
	if err != nil {
		return nil, fmt.Errorf("outbox: look for indexes: %w", err)
	}
	return missing, nil
}

// buildIndexes builds the missing indexes. An index left by an interrupted build is rebuilt.
//
// The build waits for all older transactions, including those that wait for a lock. So other processes poll for the
// index lock, and the builder does not hold the migration lock, on which older programs block.
func (s Schema) buildIndexes(ctx context.Context, conn anydriver.Conn) (err error) {
	const lock, unlock = `select pg_try_advisory_lock(hashtextextended('jetmesh.index.' || $1, 0))`, `select pg_advisory_unlock(hashtextextended('jetmesh.index.' || $1, 0))`
	for {
		if missing, err := s.missingIndexes(ctx, conn, lateIndexNames()...); err != nil || len(missing) == 0 {
			return err
		}
		var ours bool
		if err := anydriver.QueryRow(ctx, conn, lock, []any{string(s)}, &ours); err != nil {
			return fmt.Errorf("outbox: build indexes: %w", err)
		}
		if ours {
			break
		}
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	defer func() {
		_, unlockErr := conn.Exec(context.WithoutCancel(ctx), unlock, string(s))
		err = errors.Join(err, unlockErr)
	}()
	for _, i := range lateIndexes {
		var broken bool
		err := anydriver.QueryRow(ctx, conn, `select exists (select from pg_index where indexrelid = to_regclass($1) and not indisvalid)`, []any{string(s) + "." + i.name}, &broken)
		if err == nil && broken {
			_, err = conn.Exec(ctx, s.SQL("drop index concurrently if exists {{schema}}."+i.name))
		}
		if err == nil {
			_, err = conn.Exec(ctx, s.SQL(i.create("concurrently ")))
		}
		if err != nil {
			return fmt.Errorf("outbox: build index %s, migrate again to go on: %w", i.name, err)
		}
	}
	return nil
}

// lateIndexSQL returns the late indexes for [Schema.MigrationSQL]. That SQL may run in a transaction, so it cannot
// build concurrently; it skips indexes that were built beforehand.
func lateIndexSQL() string {
	var b strings.Builder
	b.WriteString("\n-- These hold up writers of a large outbox. There, run them first, each for itself, as `create index concurrently`.\n")
	for _, i := range lateIndexes {
		b.WriteString(i.create("") + "\n")
	}
	return b.String()
}
