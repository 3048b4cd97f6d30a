package recurring

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/obs/advice"
)

// A Group is the schedules that have the same trouble. Schedule is the first by name.
type Group struct {
	Schedule
	Count int
}

// Troubles returns a group for each trouble that a schedule has. It returns none if the user may not read the tables.
func Troubles(ctx context.Context, tx pgx.Tx, schema Schema) ([]Group, error) {
	var readable bool
	err := tx.QueryRow(ctx, schema.SQL(`select bool_and(has_table_privilege(to_regclass('{{schema}}.' || name), 'select') is true)
		from unnest(array['recurring', 'topic_event', 'topic_subscriber']) name`)).Scan(&readable)
	if err != nil || !readable {
		return nil, err
	}
	rows, _ := tx.Query(ctx, schema.SQL(`select `+scheduleColumns+`, t.n from (
		select min(name) as name, count(*) as n from (select name, `+troubleSQL+` as trouble from {{schema}}.recurring r) r where trouble <> '' group by trouble
	) t join {{schema}}.recurring r using (name) order by name`)) // CollectRows returns the error
	groups, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (g Group, err error) {
		g.Schedule, err = scanSchedule(row, &g.Count)
		return g, err
	})
	return slices.DeleteFunc(groups, func(g Group) bool { return g.Trouble == Contested && advice.ReplacedSchedule.Ignored() }), err
}

// Explain says what is wrong with a schedule, as the rest of a sentence about it, and what to do.
func (s Schedule) Explain() (what, remedy string) { return s.explain("") }

// Remedy is that of Explain, with a flag that selects the outbox of its trace.
func (s Schedule) Remedy(outboxFlag string) string {
	_, remedy := s.explain(outboxFlag)
	return remedy
}

func (s Schedule) explain(outboxFlag string) (what, remedy string) {
	switch s.Trouble {
	case Wrong:
		return "makes no events: " + s.Problem, "declare it again with the correct times"
	case Late:
		return "is late: no relay has made its event", "see that a relay is active and reaches NATS, and that no transaction has locked the table recurring"
	case Ahead:
		return "waits for too long, because Postgres's clock was ahead or has been set back",
			"correct the clock, then run `jetmesh recurring pause " + s.Name + outboxFlag + "` and `jetmesh recurring resume " + s.Name + outboxFlag + "`"
	case Skipping:
		return fmt.Sprintf("has skipped %d of its times, because event %s is unsettled", s.Skipped, s.LastEventID),
			"see `jetmesh trace " + s.LastEventID + outboxFlag + "`, and replay or skip the unsettled events that it lists"
	case Undeclared:
		return "still makes events, but no process declares it", "start its service, or run `jetmesh recurring rm " + s.Name + "`"
	case Contested:
		return "is declared in two ways by running processes", "finish the deploy, give each schedule a name of its own, or keep its payload the same at each start"
	}
	return "", ""
}

// Text describes the group in a sentence without its full stop.
func (g Group) Text() string {
	what, _ := g.Explain()
	text := "recurring event " + g.Name + " " + what
	if g.Count > 1 {
		text += fmt.Sprintf("; %d more are like it", g.Count-1)
	}
	return text
}
