package main

import (
	"context"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5"
)

const selectStatements = `
select format('%6s %6s %7s %7s  %s', round(calls / $1::numeric, 3), round(plans / $1::numeric, 3),
	round(total_exec_time::numeric * 1000 / $1), round(total_plan_time::numeric * 1000 / $1), left(btrim(regexp_replace(query, '\s+', ' ', 'g')), 68))
from shop.pg_stat_statements where calls > $1 / 500 or total_exec_time > $1 / 500 order by total_exec_time + total_plan_time desc`

// countStatements starts counting. The returned function prints what each statement has cost one event.
func (on *servers) countStatements(ctx context.Context) (report func(events int64) error, err error) {
	_, err = on.library.Exec(ctx, `create extension if not exists pg_stat_statements schema shop; select shop.pg_stat_statements_reset()`)
	return func(events int64) error {
		rows, _ := on.library.Query(ctx, selectStatements, events) // ForEachRow returns the error
		fmt.Fprintln(os.Stderr, " calls  plans run, µs plan, µs")
		var line string
		_, err := pgx.ForEachRow(rows, []any{&line}, func() error {
			_, err := fmt.Fprintln(os.Stderr, line)
			return err
		})
		return err
	}, err
}
