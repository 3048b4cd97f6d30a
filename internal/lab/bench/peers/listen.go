package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// listenPeer is a plain queue table with LISTEN/NOTIFY. As the Postgres manual advises, the notification only wakes the
// reader, and the reader listens before it first reads the table.
type listenPeer struct {
	server  *pgx.ConnConfig
	payload []byte
}

func (r *run) listen(ctx context.Context, all *result) (err error) {
	if _, err := r.pool.Exec(ctx, `create table queue (number int primary key, payload bytea not null)`); err != nil {
		return fmt.Errorf("make the table: %w", err)
	}
	all.Listen, err = r.measure(ctx, listenPeer{r.pool.Config().ConnConfig, r.payload})
	return err
}

func (p listenPeer) write(ctx context.Context, tx pgx.Tx, from, to int) error {
	const insert = `with written as (insert into queue select generate_series($1::int, $2::int), $3) select pg_notify('queue', '')`
	_, err := tx.Exec(ctx, insert, from, to-1, p.payload)
	return err
}

func (p listenPeer) run(ctx context.Context, w *stopwatch) error {
	conn, err := pgx.ConnectConfig(ctx, p.server)
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	_, err = conn.Exec(ctx, "listen queue")
	for err == nil {
		var more bool
		if more, err = take(ctx, conn, w); err == nil && !more {
			_, err = conn.WaitForNotification(ctx)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("read the queue: %w", err)
}

// take handles the oldest rows, then commits their deletion.
func take(ctx context.Context, conn *pgx.Conn, w *stopwatch) (more bool, err error) {
	const maxRows = 1000
	const claim = `delete from queue where number = any(array(select number from queue order by number limit $1 for update skip locked))
		returning number, payload`
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, claim, maxRows)
		if err != nil {
			return err
		}
		var number int
		var data []byte
		tag, err := pgx.ForEachRow(rows, []any{&number, &data}, func() error {
			w.arrive(number)
			return nil
		})
		more = tag.RowsAffected() == maxRows
		return err
	})
	return more, err
}
