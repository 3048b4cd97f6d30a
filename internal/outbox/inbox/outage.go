package inbox

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	firstReconnectPause = 100 * time.Millisecond
	maxReconnectPause   = 2 * time.Second
	outagePostponement  = time.Second
)

// refusals are the SQLSTATEs with which a database refuses every note: it is read-only or full, a grant is missing, or
// the database, schema, table, column or function does not exist.
var refusals = []string{
	pgerrcode.ReadOnlySQLTransaction, pgerrcode.DiskFull, pgerrcode.InsufficientPrivilege, pgerrcode.InvalidCatalogName, pgerrcode.InvalidSchemaName,
	pgerrcode.UndefinedTable, pgerrcode.UndefinedColumn, pgerrcode.UndefinedFunction, pgerrcode.ObjectNotInPrerequisiteState,
}

// errWithdrawn ends an attempt that has waited for its note, which a hung handler held.
var errWithdrawn = mesh.Postpone(outagePostponement, fmt.Errorf("%w, because an operator has intervened", invoke.ErrNotCalled))

// Outage implements [handlerdb.Database].
func (db *DB[Tx]) Outage() string {
	if text := db.outage.Load(); text != nil {
		return *text
	}
	return ""
}

// A beginError arose while getting a connection or beginning a transaction. No event has a part in that, so its SQLSTATE
// does not matter: proxies refuse logins with all kinds of codes.
type beginError struct{ error }

func (e beginError) Unwrap() error { return e.error }

// begin is Begin with its errors marked.
func (db *DB[Tx]) begin(ctx context.Context) (Transaction[Tx], error) {
	t, err := db.Begin(ctx)
	if err != nil {
		return nil, beginError{err}
	}
	return t, nil
}

// noteOutage reports whether err means that no event can be handled now, and remembers that. A single connection is
// never replaced, so waiting would not bring it back.
func (db *DB[Tx]) noteOutage(ctx context.Context, err error) bool {
	away := !db.Shared() && (errors.As(err, new(beginError)) || anydriver.IsUnreachable(err))
	if ctx.Err() != nil || !away && !slices.Contains(refusals, anydriver.SQLState(err)) {
		return false
	}
	db.outage.Store(new(lasterror.Text(err)))
	log := *logging.Configured(ctx)
	if !pgoutage.Note(log, db.Home, err) && db.mayWarn() {
		log.Warn().Str("error", lasterror.Text(err)).Msg("transactional handlers cannot use their database; their events wait")
	}
	return true
}

// mayWarn is true once a minute.
func (db *DB[Tx]) mayWarn() bool {
	last := db.warnedAt.Load()
	return (last == nil || time.Since(*last) >= time.Minute) && db.warnedAt.CompareAndSwap(last, new(time.Now()))
}

// awaitBegin begins a transaction. While Postgres is out of reach it tries again, until ctx ends.
func (db *DB[Tx]) awaitBegin(ctx context.Context) (Transaction[Tx], error) {
	for try := 1; ; try++ {
		t, err := db.begin(ctx)
		checked := err == nil && db.Outage() != ""
		if checked { // a pooler accepts connections without Postgres, and BEGIN may be unsent
			if _, err = t.AnyDriver().Exec(ctx, `select 1`); err != nil {
				_ = t.Rollback(ctx)
				err = beginError{err}
			}
		}
		if !db.noteOutage(ctx, err) {
			if ctx.Err() == nil && db.outage.Swap(nil) != nil && checked {
				pgoutage.End(*logging.Configured(ctx), db.Home)
			}
			return t, err
		}
		pause := retry.Delay(try, firstReconnectPause, maxReconnectPause)
		if retry.Sleep(ctx, pause/2+rand.N(pause/2)) != nil {
			return nil, err
		}
	}
}

// beforeNote is [DB.beforeHandler] for a transaction that has failed before it had its notes.
func (db *DB[Tx]) beforeNote(ctx context.Context, t Transaction[Tx], err error) error {
	if t.FailedToBegin() {
		err = beginError{err}
	}
	return db.beforeHandler(ctx, err)
}

// beforeHandler returns the result of a run that failed before it called the handler. An outage costs no attempt,
// and neither does a wait for the note, which a frozen process may hold.
func (db *DB[Tx]) beforeHandler(ctx context.Context, err error) error {
	if db.noteOutage(ctx, err) {
		return mesh.Postpone(outagePostponement, fmt.Errorf("%w: %w", invoke.ErrOutage, err))
	}
	if !db.Shared() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return mesh.Postpone(outagePostponement, fmt.Errorf("%w within its timeout: %w", invoke.ErrNotCalled, err))
	}
	return err
}

// Exec implements [handlerdb.Database].
func (db *DB[Tx]) Exec(ctx context.Context, statement string, args ...any) error {
	t, err := db.Begin(ctx)
	if err != nil {
		return err
	}
	return t.Run(ctx, func(Tx) error {
		_, err := t.AnyDriver().Exec(ctx, db.Schema.SQL(statement), args...)
		return err
	})
}

// Check implements [handlerdb.Database].
func (db *DB[Tx]) Check(ctx context.Context) error {
	if err := db.Exec(ctx, `insert into {{schema}}.inbox (digest) select 0 where false`); err != nil {
		return db.Explain(err)
	}
	return nil
}
