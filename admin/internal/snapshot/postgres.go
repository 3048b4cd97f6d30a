package snapshot

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/saga"
)

// A sharedTx is the transaction of one refresh. Readers that would begin and end their own run in it instead.
type sharedTx struct{ pgx.Tx }

func (t sharedTx) BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error) { return t, nil }
func (sharedTx) Commit(context.Context) error                             { return nil }
func (sharedTx) Rollback(context.Context) error                           { return nil }

// A reader fills in one part of a snapshot from Postgres.
type reader func(context.Context, sharedTx, *Snapshot) error

// surveySQL takes an empty file as proof of an empty table, because that needs no grant.
const surveySQL = `
select (select coalesce(max(seq), 0) from {{schema}}.outbox),
	(select id from {{schema}}.saga where outcome <> 'committed' and outcome between 'dead' and 'dead' order by outcome, id limit 1) is not null,
	pg_relation_size('{{schema}}.flow') + pg_relation_size('{{schema}}.flow_dropped') > 0`

// readPostgres takes one transaction. Dead sagas and flows take their own, if there are any.
func (c *Cache) readPostgres(ctx context.Context, snap *Snapshot) error {
	var anyDeadSaga, anyFlow bool
	survey := func(ctx context.Context, tx sharedTx, snap *Snapshot) error {
		return tx.QueryRow(ctx, c.deps.Schema.SQL(surveySQL)).Scan(&snap.LastSeq, &anyDeadSaga, &anyFlow)
	}
	err := c.readTogether(ctx, snap,
		c.readRelay, c.readOwnID, c.readWaiting, c.readFailures, c.readHeld, c.readErrors, c.readUsed, c.readSchedules, c.readTopicLog, survey)
	if err != nil {
		return pooler.Explain(err)
	}
	return runQueries(ctx,
		func(ctx context.Context) error {
			if !anyDeadSaga {
				snap.DeadSagas = saga.Page{}
				return nil
			}
			return storeOnSuccess(&snap.DeadSagas)(c.deps.Sagas.List(ctx, saga.Filter{Outcome: saga.OutcomeDead}, 200, ""))
		},
		func(ctx context.Context) error {
			if !anyFlow {
				snap.Flows = flowstore.Summary{}
				return nil
			}
			return storeOnSuccess(&snap.Flows)(c.deps.Flows().Summary(ctx))
		},
	)
}

// readTogether runs readers in one transaction, until one fails. After each it returns to a savepoint. That undoes the
// reader's settings and any error that it tolerated, and frees its locks, which could deadlock with a migration.
func (c *Cache) readTogether(ctx context.Context, snap *Snapshot, readers ...reader) error {
	options := readcommitted.ReadOnly
	options.BeginQuery += "; savepoint reader"
	var tx pgx.Tx
	begin := func(ctx context.Context) (err error) {
		tx, err = c.deps.DB.BeginTx(ctx, options)
		return err
	}
	err := runQueries(ctx, func(ctx context.Context) error { return pooler.WithoutPing(ctx, begin) })
	if err != nil {
		return err
	}
	defer func() { _ = runQueries(ctx, tx.Rollback) }() // a no-op after the commit
	reset := func(ctx context.Context) error {
		_, err := tx.Exec(ctx, "rollback to savepoint reader")
		return err
	}
	var queries []query
	for _, read := range readers {
		queries = append(queries, func(ctx context.Context) error { return read(ctx, sharedTx{tx}, snap) }, reset)
	}
	return runQueries(ctx, append(queries, tx.Commit)...)
}

// readOwnID must run after the relay was read.
func (c *Cache) readOwnID(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	id, err := c.deps.Outbox.ReadFrom(ctx, tx)
	if err == nil {
		snap.OwnID = id
		snap.OwnSources = append([]string{snap.Relay.Source}, id.Former...)
	}
	return err
}

func (c *Cache) readWaiting(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	if _, err := tx.Exec(ctx, readcommitted.InIndexOrder); err != nil {
		return err
	}
	return storeOnSuccess(&snap.WaitingConsumers)(operator.Schema(c.deps.Schema).WaitingConsumers(ctx, tx))
}

func (c *Cache) readErrors(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	return storeOnSuccess(&snap.errorsInTable)(subhealth.ReadErrorsInTable(ctx, tx, c.deps.Schema))
}
