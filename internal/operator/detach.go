package operator

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// Detached counts the work that [Schema.Detach] has dropped.
type Detached struct{ Events, Commands, Sagas int64 }

// ErrRelayWorks is returned by [Schema.Detach] if a relay is active, because the database may then be the original.
var ErrRelayWorks = errors.New("outbox: a relay works in this database, so it may be the original: check the URL; if it is the clone, stop its relay and try again in 5 s")

// Detach makes a clone independent of its original, in one transaction. It also works on a physical clone. It skips
// unsettled events and ends compensation commands. It deletes scheduled and recurring events, the log of published events and its
// subscribers, the taps, unfinished sagas, all flows, and the backup of tokens, rules and endpoints. The outbox gets a new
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
		run(`delete from {{schema}}.tap`)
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
		run(`delete from {{schema}}.mark`)
		run(`update {{schema}}.binding set id = gen_random_uuid(), document = '{}'`) // without a row, its notes would admit the clone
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
