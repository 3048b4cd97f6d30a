package sim

import (
	"context"
	"time"
)

// refusals makes the handlers' database refuse inbox notes for a while: it is read-only, or lacks a grant or a table.
// That excuses only the delay, so the rule on attempts sees that it costs none.
var refusals = feature{
	name: "refusals", fault: true,
	booted: func(w *world) {
		must(w.database(w.settings["home"]).pool.Exec(context.Background(), `
			create table refusal (code text not null, until timestamptz not null);
			create function refuse() returns trigger language plpgsql as $$
			declare state text := (select code from refusal where until > clock_timestamp() limit 1);
			begin
				if state is not null then raise exception 'the note is refused' using errcode = state; end if;
				return new;
			end $$;
			create trigger refuse before insert on mesh.inbox for each row execute function refuse()`))
	},
	ops: []op{{"refuse-notes {25006|42501|42P01} for={3s|12s|30s}", 3, func(w *world, l line) bool {
		const insert = `insert into refusal values ($1, clock_timestamp() + $2::interval)`
		must(w.database(w.settings["home"]).pool.Exec(within(time.Minute), insert, l.target(), duration(l.arg("for"))))
		for _, r := range filter(w.readers, func(r *reader) bool { return r.once }) {
			r.holdUp().endIn(duration(l.arg("for")))
		}
		return true
	}}},
	next: map[string]string{"handled": "refuse-notes", "retrying": "refuse-notes", "refuse-notes": "burst"},
}
