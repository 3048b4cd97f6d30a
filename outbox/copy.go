package outbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox/internal/store"
)

// ErrCopy is returned by an event relay or a saga relay that starts in a copy of a database.
var ErrCopy = errors.New("outbox: this database is a copy, whose waiting events, commands and sagas belong to its original:\n" +
	"  - if it replaces the original, as after pg_upgrade or a restore, run `jetmesh outbox adopt`;\n" +
	"  - if it is a clone for tests, run `jetmesh outbox detach`, which drops that work;\n" +
	"  - to do that work here as well, start once with `jetmesh serve --adopt-copy`")

// unadoptedReason says why a copy may not decide about an event: both databases share its failure record.
const unadoptedReason = "this database is a copy, and the decision would apply to its original too: " +
	"run `jetmesh outbox adopt` if it replaces the original, or `jetmesh outbox detach` if it is a clone"

// RefuseCopy returns [ErrCopy] for a restored dump, a database created from another one, or a database that went
// through pg_upgrade or logical replication. It cannot recognise a physical copy, and recognises no copy if the user
// may not read table meta. It accepts the copy of a database in which no relay has ever run, such as a template for
// tests.
func (s Schema) RefuseCopy(ctx context.Context, pool *pgxpool.Pool) error {
	if err := s.Check(); err != nil {
		return err
	}
	var moved, hadRelay bool
	db := readcommitted.DB{Pool: pool}
	err := db.QueryRow(ctx, s.SQL(`select home <> {{schema}}.home(), stream_created is not null from {{schema}}.meta`)).Scan(&moved, &hadRelay)
	if moved && !hadRelay {
		err = db.QueryRow(ctx, s.SQL(`select exists (select from {{schema}}.saga_relay where home <> {{schema}}.home())`)).Scan(&hadRelay)
	}
	switch {
	case moved && hadRelay:
		return ErrCopy
	case err == nil, errors.Is(err, pgx.ErrNoRows): // an emptied table meta must not stop compensations
		return nil
	case store.SQLState(err) == "42501", store.SQLState(err) == "42P01":
		// A missing privilege or table must not stop compensations either.
		return nil
	}
	return fmt.Errorf("outbox: check whether the database is a copy: %w", err)
}

// AdoptCopy lets the relays of a copy run beside the original, under a new source id. They then send the waiting
// events and compensate the running sagas that were copied. It reports false and changes nothing if the database is not
// a copy. See also [Operator.Adopt].
func (s Schema) AdoptCopy(ctx context.Context, pool *pgxpool.Pool) (adopted bool, err error) {
	if err := s.RefuseCopy(ctx, pool); !errors.Is(err, ErrCopy) {
		return false, err
	}
	const isCopy = `home <> {{schema}}.home()`
	batch := readcommitted.NewBatch()
	// The trigger that records the original's source id expects that a lease was taken first.
	batch.Queue(s.SQL(`update {{schema}}.meta set lease_epoch = lease_epoch + 1 where stream_created is not null and ` + isCopy))
	batch.Queue(s.SQL(`update {{schema}}.meta set home = {{schema}}.home(), source_id = gen_random_uuid() where ` + isCopy)).
		Exec(func(tag pgconn.CommandTag) error { adopted = tag.RowsAffected() > 0; return nil })
	if err := (readcommitted.DB{Pool: pool}).Send(ctx, batch); err != nil {
		return false, fmt.Errorf("outbox: adopt the copy: %w", err)
	}
	return adopted, nil
}

// Detached counts the work that [Schema.Detach] has dropped.
type Detached struct{ Events, Commands, Sagas int64 }

// ErrRelayWorks is returned by [Schema.Detach] if a relay is active, because the database may then be the original.
var ErrRelayWorks = errors.New("outbox: a relay works in this database, so it may be the original: check the URL; if it is the clone, stop its relay and try again in 5 s")

// Detach makes a clone independent of its original, in one transaction. It also works on a physical clone. It skips
// unsettled events and ends compensation commands. It deletes scheduled and recurring events, the log of published events and its
// subscribers, unfinished sagas, all flows, and the backup of tokens, rules and endpoints. The outbox gets a new
// source id, and unowned events are never handed over to an owner. Never call it on the original.
func (s Schema) Detach(ctx context.Context, pool *pgxpool.Pool) (done Detached, err error) {
	if err := pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return s.ValidateMigrations(ctx, conn.Conn()) }); err != nil {
		return done, err
	}
	err = pgx.BeginTxFunc(ctx, pool, readcommitted.Options, func(tx pgx.Tx) error {
		var works bool
		err := tx.QueryRow(ctx, s.SQL(`select (home = {{schema}}.home() and lease_until > now()) is true from {{schema}}.meta for update`)).Scan(&works)
		if works {
			return ErrRelayWorks
		}
		run := func(statement string) int64 {
			var tag pgconn.CommandTag
			if err == nil {
				tag, err = tx.Exec(ctx, s.SQL(statement))
			}
			return tag.RowsAffected()
		}
		const unfinished = `{{schema}}.saga where outcome in ('running', 'aborting', 'dead')`
		run(`set local statement_timeout = 0`)
		done.Events = run(`update {{schema}}.outbox set ` + setSkipped + ` where ` + whereUnsettled)
		done.Events += run(`delete from {{schema}}.scheduled`)
		done.Events += run(`delete from {{schema}}.topic_scheduled`)
		run(`delete from {{schema}}.recurring`)
		run(`delete from {{schema}}.topic_event`) // a new subscriber must not get the original's events
		run(`delete from {{schema}}.topic_subscriber`)
		run(`update {{schema}}.topic set published = 0, last_position = 0, last_at = null, purged = 0, purged_until = null`)
		// A later owner must not get the original's events.
		run(`update {{schema}}.outbox set unowned = null where unowned`)
		done.Commands = run(`update {{schema}}.outbox set command_ended = true where consumer = '` + store.CommandsConsumer + `' and not command_ended`)
		run(`delete from {{schema}}.saga_step where saga_id in (select id from ` + unfinished + `)`)
		done.Sagas = run(`delete from ` + unfinished)
		run(`delete from {{schema}}.flow where state in ('done', 'undone', 'resolved')`) // their purges were scheduled
		done.Sagas += run(`delete from {{schema}}.flow`)
		run(`delete from {{schema}}.flow_kept`)
		run(`delete from {{schema}}.admin_backup`)
		run(`update {{schema}}.meta set home = {{schema}}.home(), source_id = gen_random_uuid(), lease_epoch = lease_epoch + 1, lease_holder = null, lease_until = null,
			unowned_from = '{}'`)
		run(`update {{schema}}.meta set original_sources = '{}'`) // the previous update made a trigger fill this column
		if err != nil {
			return fmt.Errorf("outbox: detach the clone: %w", err)
		}
		return nil
	})
	return done, err
}
