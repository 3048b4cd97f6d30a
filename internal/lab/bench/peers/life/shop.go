package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/bench/peers/orders"
)

// shortRetention is how long a contender keeps a handled event if purging is measured. jetmesh allows no less.
const shortRetention = time.Minute

// steps is the length of a workflow. Each step inserts an invoice, as a subscriber does.
const steps = 3

// A contender is a library that carries an order's event from its transaction to its effect.
type contender struct {
	// commit commits an order with its event.
	commit func(context.Context, order) error
	// run handles and purges events until the context ends.
	run func(context.Context) error
	// oldest is SQL for the time of the oldest row that the library has yet to purge.
	oldest string
	// unsettled is SQL for whether the library has yet to record a success.
	unsettled string
}

type order = orders.Order

// The shop's tables have their own schema, so that all other tables count as the contender's.
const createShop = `
create schema shop;
create table shop.orders (number bigint primary key, placed_at timestamptz not null default now());
create table shop.invoices (id bigint generated always as identity primary key, number bigint not null, subscriber int not null)`

const (
	insertOrderRow = `insert into shop.orders (number) values ($1)`
	insertInvoice  = `insert into shop.invoices (number, subscriber) values ($1, $2)`
)

func insertOrder(ctx context.Context, tx pgx.Tx, o order) error {
	_, err := tx.Exec(ctx, insertOrderRow, o.Number)
	return err
}

// insertInvoices is the effect of events: one row for each, in a subscriber's name.
func insertInvoices(ctx context.Context, tx pgx.Tx, subscriber int, numbers ...int) (err error) {
	if len(numbers) == 1 {
		_, err = tx.Exec(ctx, insertInvoice, numbers[0], subscriber)
	} else {
		_, err = tx.Exec(ctx, `insert into shop.invoices (number, subscriber) select unnest($1::bigint[]), $2::int`, numbers, subscriber)
	}
	reportAtCommit(tx, numbers...)
	return err
}

const countEffects = `
select count(o.number), count(*) filter (where coalesce(i.subscribers, 0) < $1), count(*) filter (where i.n > i.subscribers or o.number is null)
from shop.orders o full join (select number, count(*) as n, count(distinct subscriber) as subscribers from shop.invoices group by number) i using (number)`

// checkEffects fails unless all orders are stored, each with exactly one invoice of each subscriber.
func checkEffects(ctx context.Context, db *pgxpool.Pool, written, subscribers int) error {
	var orders, missing, extra int
	if err := db.QueryRow(ctx, countEffects, subscribers).Scan(&orders, &missing, &extra); err != nil {
		return fmt.Errorf("count the effects: %w", err)
	}
	if orders != written || missing > 0 || extra > 0 {
		return fmt.Errorf("of %d events, %d have a business row, %d lack an effect, and %d have too many", written, orders, missing, extra)
	}
	return nil
}

// uncommitted is the key under which a connection holds the numbers of the invoices in its open transaction.
const uncommitted = "life.uncommitted"

// reportAtCommit tells the load of these orders once tx has committed. tx must be of the handlers' pool.
func reportAtCommit(tx pgx.Tx, numbers ...int) {
	tx.Conn().PgConn().CustomData()[uncommitted] = numbers
}

// commitTracer reports invoices when their commit has returned. A handler of jetmesh returns before its commit, so
// only the connection can time both libraries alike.
type commitTracer struct{ committed func(numbers []int) }

func (t commitTracer) statementEnded(conn *pgx.Conn, tag pgconn.CommandTag) {
	if conn.PgConn().TxStatus() != 'I' && tag.String() != "COMMIT" {
		return
	}
	data := conn.PgConn().CustomData()
	if numbers, ok := data[uncommitted].([]int); ok && tag.String() == "COMMIT" {
		t.committed(numbers)
	}
	delete(data, uncommitted)
}

func (commitTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (t commitTracer) TraceQueryEnd(_ context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
	t.statementEnded(conn, data.CommandTag)
}

func (commitTracer) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (t commitTracer) TraceBatchQuery(_ context.Context, conn *pgx.Conn, data pgx.TraceBatchQueryData) {
	t.statementEnded(conn, data.CommandTag)
}

func (commitTracer) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}
