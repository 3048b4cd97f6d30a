package sim

import (
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
)

// A trigger sees every committed update. Polling would take two quick changes for one.
const createTransitionLog = `
create table transition (n serial, mark text, consumer text, before jsonb, after jsonb);
create function judged_columns(o mesh.outbox) returns jsonb language sql as $$
	select jsonb_build_object('Status', o.status, 'Tracked', o.tracked_status, 'RetryPlanned', o.next_retry_at is not null,
		'Unowned', o.unowned, 'Generation', o.generation)
$$;
create function log_transition() returns trigger language plpgsql security definer as $$
begin
	insert into transition (mark, consumer, before, after) values (new.trace_id, new.consumer, judged_columns(old), judged_columns(new));
	return null;
end $$;
create trigger log_transition after update on mesh.outbox for each row execute function log_transition()`

func logTransitions(w *world) {
	for _, db := range w.databases {
		must(db.pool.Exec(call(), createTransitionLog))
	}
}

type transition struct {
	N              int
	Mark, Consumer string
	Before, After  eventstate.Row
}

// checkTransitions: each update of an outbox row is in the table of allowed changes. The product does not use that table.
func checkTransitions(w *world) {
	for _, db := range w.databases {
		rows, _ := db.pool.Query(call(), `select n, mark, consumer, before, after from transition where before <> after order by n`)
		for _, t := range must(pgx.CollectRows(rows, pgx.RowToStructByPos[transition])) {
			w.checks("transition", false, db.name, t.N)
			if !eventstate.Allowed(t.Before, t.After) {
				w.fail("transition", t.Consumer, "the row of %s went from %q %+v to %q %+v", t.Mark, t.Before.Stage(), t.Before, t.After.Stage(), t.After)
			}
		}
	}
}
