package saga

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

const (
	purgeInterval  = 10 * time.Minute
	purgeBatchSize = 1000
)

// purgeLoop periodically deletes old sagas.
func (r *Relay) purgeLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if err := r.Purge(ctx); err != nil && ctx.Err() == nil {
			pgoutage.Retry(r.cfg.Logger, r.cfg.Pool, err).Msg("old sagas could not be purged")
		}
		retry.Sleep(ctx, purgeInterval)
	}
}

// Saga ids are UUIDv7 and begin with the time of the saga or of its event, so the primary key finds the old sagas.
// Deleting a saga frees its Work.ID, so the IDs of services other than $3 stay. See [Executor.scopesOf] for the slash.
//
// While a handler may derive a saga's id again, an emptied header stays, so that a replay of its event gets new keys.
const purgeSagas = `
with old as (
	select id, derivable from {{schema}}.saga h, lateral (select ` + lastingid.DerivableSQL + ` as derivable) d
	where id < (lpad(to_hex((extract(epoch from now() - $1::interval) * 1000)::bigint), 12, '0') || repeat('0', 20))::uuid
		and outcome in ('committed', 'compensated') and settled_at < now() - $1::interval
		and ($3::text is null or request_id is null or split_part(service, '/', 1) = $3)
		and (not derivable or (select true from {{schema}}.saga_step s where s.saga_id = h.id limit 1))
	order by id limit $2 for update of h skip locked
), steps as (
	delete from {{schema}}.saga_step s using old where s.saga_id = old.id
), emptied as (
	update {{schema}}.saga h set request_id = null, request_digest = null, result = null, cause = null from old where h.id = old.id and derivable
), deleted as (
	delete from {{schema}}.saga h using old where h.id = old.id and not derivable
)
select from old`

// purgeBarrier returns the statement that deletes old barrier keys. It deletes both rows of a key together, because
// with only one row left the barrier would misjudge a late call or compensation. If hasSagas is set, it keeps the keys
// of unfinished sagas.
func purgeBarrier(hasSagas bool) string {
	finished := ""
	if hasSagas {
		finished = `and not exists (select from {{schema}}.saga h where h.id = split_part(o.key, '/', 1)::uuid and h.outcome in ('running', 'aborting', 'dead'))`
	}
	return `
		delete from {{schema}}.barrier b using (
			select key from {{schema}}.barrier o where created_at < now() - $1::interval
				and not exists (select from {{schema}}.barrier n where n.key = o.key and n.created_at >= now() - $1::interval)
				` + finished + `
			limit $2
		) old where b.key = old.key`
}

// Purge deletes sagas and barrier rows that are older than their retention; [Relay.Run] calls it every 10 min.
func (r *Relay) Purge(ctx context.Context) error {
	_, err := purge(ctx, r.log.db, r.cfg.Schema.SQL(purgeSagas), r.cfg.Retention, r.purgedService)
	if err == nil {
		_, err = purge(ctx, r.log.db, r.cfg.Schema.SQL(purgeBarrier(true)), r.cfg.BarrierRetention)
	}
	return err
}

// purge runs a delete statement in batches until no old rows are left. A negative retention keeps everything.
func purge(ctx context.Context, db readcommitted.DB, sql string, retention time.Duration, more ...any) (deleted int64, _ error) {
	args := append([]any{retention, purgeBatchSize}, more...)
	for retention >= 0 {
		tag, err := db.Exec(ctx, sql, args...)
		if err != nil {
			return deleted, fmt.Errorf("saga: purge: %w", err)
		}
		deleted += tag.RowsAffected()
		if tag.RowsAffected() < purgeBatchSize {
			break
		}
	}
	return deleted, nil
}
