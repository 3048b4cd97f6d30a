package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/text/quantity"
)

// handledSkipsSQL finds, among the latest 5,000 skipped rows, those whose handler began after the skip and succeeded.
// A handler that was running may finish, and the 2 s allow for its clock. Nothing records that an operator has dealt
// with such an event, so it counts for a day.
//
// Postgres dates the skip, and the handler its start. So their ages are compared, and $1, this machine's time, stands
// for the handler's.
const handledSkipsSQL = `
select consumer, count(*), min(id::text) from (
	select id, consumer, settled_at from {{schema}}.outbox where tracked_status between 'skipped' and 'skipped'
	order by tracked_status desc, seq desc limit 5000
) o
where (select true from {{schema}}.outbox_attempt a where a.event_id = o.id and a.error_code = ''
	and $1::timestamptz - a.started_at < least(now() - o.settled_at - interval '2 s', interval '1 day') limit 1)
group by consumer order by consumer`

// checkSkippedEvents reports skipped events that were handled all the same, because NATS had no record of the skip.
var checkSkippedEvents = check{"outbox.skipped", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	err = e.read(ctx, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, e.Schema.SQL(handledSkipsSQL), time.Now()) // CollectRows returns the error
		findings, err = pgx.CollectRows(rows, scanHandledSkips)
		return err
	})
	return findings, err
}}

func scanHandledSkips(row pgx.CollectableRow) (Finding, error) {
	var consumer, id string
	var events int64
	err := row.Scan(&consumer, &events, &id)
	f := ok("%s handled all the same, such as %s", quantity.Phrase(events, "skipped or replaced event was", "skipped or replaced events were"), id).
		warn(func(flag string) string {
			return fmt.Sprintf("undo their effects in %s: `jetmesh events show %s%s` lists the success. This warning ends a day after it", consumer, id, flag)
		}).
		fact("events", events).fact("eventId", id)
	f.Subject = consumer
	return f.stopsWork(), err
}
