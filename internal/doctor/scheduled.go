package doctor

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// checkScheduled reads one index entry, and reports only an overdue event. A relay of the first release ignores scheduled events
// without a log line.
var checkScheduled = check{"outbox.scheduled", func(ctx context.Context, e *examination) ([]Finding, error) {
	var overdue float64
	err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, e.Schema.SQL(`select coalesce(extract(epoch from now() - min(not_before)), 0)::float8 from {{schema}}.scheduled`)).Scan(&overdue)
	})
	late := time.Duration(overdue * float64(time.Second))
	if err != nil || late < time.Minute {
		return nil, err
	}
	return []Finding{ok("a scheduled event has been due for %s", age(late)).fact("overdueSeconds", seconds(late)).
		level(Warning, "run a relay of this release, and see its log: its database user needs insert on table outbox")}, nil
}}
