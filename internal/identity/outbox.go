package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
)

// SelectSource selects the stored source id, which in a copy is still its original's.
const SelectSource = `select source_id::text from {{schema}}.meta`

// hadRelay does not look at the lease: a template's copy has one before it gets its own source id.
const hadRelay = `stream_created is not null`

// UnadoptedSQL is [Outbox.Unadopted] as a condition on table meta.
const UnadoptedSQL = `(` + hadRelay + ` and ` + MovedSQL + `)`

// An Outbox is the identities that table meta stores.
type Outbox struct {
	Source           string
	Former, Original []string
	Home             string // of the database that the source ids belong to
	Moved            bool   // that database is another one
	hadRelay         bool
}

// Read reads table meta. If the table is empty, the error is [pgx.ErrNoRows].
func Read(ctx context.Context, db Querier, s Schema) (o Outbox, err error) {
	const query = `select source_id::text, former_sources::text[], original_sources::text[], home, ` + MovedSQL + `, ` + hadRelay + ` from {{schema}}.meta`
	if err := queryRow(ctx, db, s.SQL(query), &o.Source, &o.Former, &o.Original, &o.Home, &o.Moved, &o.hadRelay); err != nil {
		return Outbox{}, fmt.Errorf("outbox: read table meta: %w", err)
	}
	return o, nil
}

// Unreadable reports whether [Read] failed for lack of a grant, schema, table, column or row.
func Unreadable(err error) bool {
	switch anydriver.SQLState(err) {
	case pgerrcode.InsufficientPrivilege, pgerrcode.InvalidSchemaName, pgerrcode.UndefinedTable, pgerrcode.UndefinedColumn:
		return true
	}
	return errors.Is(err, pgx.ErrNoRows)
}

// Sources is outbox.Sources, which documents the fields.
type Sources struct {
	Source           string
	Former, Original []string
}

// Sources returns the source ids from this database's point of view. A copy owns none of the stored ones.
func (o Outbox) Sources() Sources {
	switch {
	case !o.Moved:
		return Sources{Source: o.Source, Former: o.Former, Original: o.Original}
	case o.hadRelay:
		return Sources{Original: o.used()}
	default:
		return Sources{}
	}
}

// used returns the ids under which the stored events may have been sent, the latest last.
func (o Outbox) used() []string { return append(slices.Clone(o.Former), o.Source) }

// Unadopted reports whether the outbox is a copy whose events a relay of the original may have sent.
func (o Outbox) Unadopted() bool { return o.Moved && o.hadRelay }

// IsCopy is like [Outbox.Unadopted], but a saga relay of the original counts too. It reports false if a grant, a table
// or the row of meta is missing, because that must not stop compensations.
func IsCopy(ctx context.Context, db readcommitted.DB, s Schema) (bool, error) {
	var o Outbox
	err := db.QueryRow(ctx, s.SQL(`select `+MovedSQL+`, `+hadRelay+` from {{schema}}.meta`)).Scan(&o.Moved, &o.hadRelay)
	if o.Moved && !o.hadRelay {
		err = db.QueryRow(ctx, s.SQL(`select exists (select from {{schema}}.saga_relay where `+MovedSQL+`)`)).Scan(&o.hadRelay)
	}
	switch state := anydriver.SQLState(err); {
	case o.Unadopted():
		return true, nil
	case err == nil, errors.Is(err, pgx.ErrNoRows), state == pgerrcode.InsufficientPrivilege, state == pgerrcode.UndefinedTable:
		return false, nil
	}
	return false, fmt.Errorf("outbox: check whether the database is a copy: %w", err)
}

// TakeNewSource gives a copy a source id of its own. It reports false if the database is no copy.
func TakeNewSource(ctx context.Context, db readcommitted.DB, s Schema) (taken bool, err error) {
	batch := readcommitted.NewBatch()
	// The trigger that records the original's source id expects that a lease was taken first.
	batch.Queue(s.SQL(`update {{schema}}.meta set lease_epoch = lease_epoch + 1 where ` + UnadoptedSQL))
	batch.Queue(s.SQL(`update {{schema}}.meta set home = {{schema}}.home(), source_id = gen_random_uuid() where ` + MovedSQL)).
		Exec(func(tag pgconn.CommandTag) error {
			taken = tag.RowsAffected() > 0
			return nil
		})
	if err := db.Send(ctx, batch); err != nil {
		return false, fmt.Errorf("outbox: adopt the copy: %w", err)
	}
	return taken, nil
}

// Raising the epoch ends the active relay's session. No relay can take the lease until it expires.
const adopt = `
update {{schema}}.meta set home = {{schema}}.home(), former_sources = $1::uuid[], original_sources = '{}', lease_epoch = lease_epoch + 1
where source_id = $2 and home = $3 and former_sources = $4::uuid[] and original_sources = $5::uuid[] returning home`

// Adopt makes the stored source id and the given former ones this database's own, and returns its home. If table meta
// has changed since [Read], the error is [pgx.ErrNoRows].
func (o Outbox) Adopt(ctx context.Context, tx pgx.Tx, s Schema, former []string) (home string, err error) {
	err = tx.QueryRow(ctx, s.SQL(adopt), former, o.Source, o.Home, o.Former, o.Original).Scan(&home)
	return home, err
}
