package sim

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// recurrence sets recurring events in SQL, in a writer's transaction and in the handlers' code. Each occurrence becomes an
// event of the oracle, with a mark of its own, so the rules of all events apply to it.
var recurrence = feature{
	name:     "recurrence",
	settings: map[string]string{"timer": "no no 20s 1m"},
	words:    map[string]string{"change": "timer=20s timer=1m", "schedule": "a a b"},
	situations: []situation{
		{name: "recurring", lines: "recur {new} name={schedule} to={recipient} every={15s|15s|1m} missed={|all|all|none} skip={|yes} in={outbox}; linger 20s"},
		{name: "overdue", lines: "recur {new} name={schedule} to=orders every={15s|1m|1m} missed=all; linger 20s; stop relay-alpha1; linger 70s; ...; start relay-alpha1; linger 20s"},
		{name: "unreported", lines: "stop handler1; recur {new} name={schedule} to=orders every=15s skip=yes; linger 20s; stop relay-alpha1; start handler1; ...; linger 20s; start relay-alpha1; linger 20s"},
		{name: "suspended", lines: "schedule-op pause name={schedule}; ...; schedule-op resume name={schedule}"},
		{name: "suspended-timer", lines: "set timer=20s; schedule-op pause name=timer; ...; linger 70s; schedule-op resume name=timer"},
	},
	next: map[string]string{
		"recurring": "schedule-op set-recurring remove-recurring suspended restart-nats", "overdue": "recur set-recurring remove-recurring suspended suspended", "suspended": "linger", "suspended-timer": "erase erase restart retime", "deploying": "linger",
	},
	ops: []op{
		{"recur {new} name={schedule} to={recipient} every={15s|30s|1m} missed={|all|none} skip={||yes} agg={|2} in={outbox} script={script}", 2, recur},
		{"set-recurring {new} name={schedule} to={recipient} every={15s|30s|1m} missed={|all|none} skip={||yes} agg={|2} in={outbox} script={script} " + scheduleTxArguments, 3, setRecurring},
		{"remove-recurring {a|a|b|b|timer} in={outbox} " + scheduleTxArguments, 2, removeRecurring},
		{"retime timer={20s|1m}", 1, func(w *world, l line) bool { return w.deploy("timer", l.arg("timer")) }},
		{"schedule-op {pause|resume|resume|run|remove} name={a|b|timer} at={outbox}", 3, changeRecurring},
		{"linger {20s|70s}", 2, func(_ *world, l line) bool { time.Sleep(duration(l.target())); return false }},
	},
	start: func(w *world) {
		stateOf[recurrenceState](w).occurrences = map[*database][]occurrence{}
		for _, db := range w.databases {
			must(db.pool.Exec(call(), watchOccurrences))
		}
	},
	subscriptions: func(w *world, i *instance) []mesh.Subscription {
		if i.settings["timer"] == "no" {
			return nil
		}
		e := event{payload: newPayload("t"+i.settings["timer"], "3", ""), consumer: "orders", kind: eventTypes[0]}
		r := outbox.Recurring{Name: "timer", Every: i.settings.duration("timer"), Event: e.message()}
		r.Event.TraceID = ""
		if r.Every == time.Minute {
			r.Every = 0
			r.Cron = "* * * * *"
			r.Zone = "UTC"
		}
		return []mesh.Subscription{outbox.New(i.pools[w.databases[0]]).Recur(r)}
	},
	afterLine: func(w *world, l line) {
		quiet := []string{"wait", "until", "idle", "linger", "write", "publish", "debounce", "await", "recur", "set-recurring", "remove-recurring", "schedule-op", "retime",
			"backup", "restore", "recover", "bring-back"}
		w.adoptOccurrences(!featureOf(l).fault && !slices.Contains(quiet, l.verb()))
	},
	heal:   endRecurrence,
	safety: checkOccurrences,
}

// watchOccurrences logs each event that a schedule makes, and gives it a mark. The first has the mark of its schedule.
// After a rollback, two versions may both make one time. They share its id and its mark, so it must be handled once.
const watchOccurrences = `
create table occurrence (n serial, name text, template text, id uuid, consumer text, payload jsonb, at timestamptz, made timestamptz,
	missed int, behind_unsettled bool, by_removal bool);
create function watch() returns trigger language plpgsql as $$
declare
	data jsonb := convert_from(new.payload, 'UTF8');
	template_mark text := data ->> 'mark';
	schedule text := new.headers ->> 'jetmesh-recurring';
	earlier int := (select count(*) from occurrence where template = template_mark);
	previous uuid := (select id from occurrence where name = schedule order by n desc limit 1);
	by_removal bool := (current_setting('sim.removes', true) = 'on') is true;
	twin jsonb := (select payload from occurrence where id = new.id and template <> template_mark limit 1);
begin
	if twin is not null then
		new.trace_id := twin ->> 'mark';
		new.payload := convert_to(twin::text, 'UTF8');
		return new;
	end if;
	new.trace_id := template_mark || case when earlier > 0 then 'x' || earlier else '' end;
	data := data || jsonb_build_object('mark', new.trace_id);
	new.payload := convert_to(data::text, 'UTF8');
	insert into occurrence values (default, schedule, template_mark, new.id, coalesce(to_jsonb(new) ->> 'consumer', ''), data, new.occurred_at,
		case when by_removal then clock_timestamp() else now() end, coalesce(new.headers ->> 'jetmesh-missed', '0')::int,
		exists (select from mesh.outbox where id = previous and status not in ('dispatched', 'skipped')), by_removal);
	return new;
end $$;
create trigger watch before insert on mesh.scheduled for each row when (new.headers ? 'jetmesh-recurring') execute function watch();
create trigger watch before insert on mesh.topic_scheduled for each row when (new.headers ? 'jetmesh-recurring') execute function watch()`

// An occurrence is a row of the table above.
type occurrence struct {
	N                            int
	Name, Template, ID, Consumer string
	Payload                      payload
	At, Made                     time.Time // by the database's clock
	Missed                       int
	BehindUnsettled, ByRemoval   bool
}

type recurrenceState struct {
	occurrences map[*database][]occurrence
	declared    map[string]line // by mark
	changes     []scheduleChange
	holds       []scheduleChange // while a writer's transaction had a schedule's row
}

// A scheduleChange is a declaration or an operator's action. Its times are by the database's clock.
type scheduleChange struct {
	db         *database
	name, what string
	from, to   time.Time
	certain    bool
	madeID     string
	declared   line // of a declaration
}

func (w *world) databaseTime() time.Time { return time.Now().Add(w.settings.duration("skew")) }

// declare notes a line whose schedule may make events.
func (s *recurrenceState) declare(l line) {
	if s.declared == nil {
		s.declared = map[string]line{}
	}
	s.declared[l.target()] = l
}

func recurringPayload(l line) payload {
	p := newPayload(l.target(), l.arg("agg"), l.arg("script"))
	if p.Script == "write" {
		p.Script = ""
	}
	return p
}

func recur(w *world, l line) bool {
	state, db, p := stateOf[recurrenceState](w), w.database(l.arg("in")), recurringPayload(l)
	state.declare(l)
	every, cron, began := new(duration(l.arg("every"))), (*string)(nil), w.databaseTime()
	if *every == time.Minute {
		every = nil
		cron = new("* * * * *")
	}
	_, err := db.pool.Exec(within(3*time.Second), `select mesh.recur($1, $2, $3, 'order', $4, $5::text, cron => $6, every => $7, missed => $8, skip_unsettled => $9)`,
		l.arg("name"), recipient(l), eventTypes[0], p.Aggregate, string(must(json.Marshal(p))), cron, every, cmp.Or(l.arg("missed"), "one"), l.arg("skip") != "")
	state.changes = append(state.changes, scheduleChange{db, l.arg("name"), "declare", began, w.databaseTime(), err == nil, "", l})
	return false
}

func changeRecurring(w *world, l line) bool {
	state, api, name, began := stateOf[recurrenceState](w), w.adminAt(l), l.arg("name"), w.databaseTime()
	var shown client.RecurringEvent
	var err error
	switch l.target() {
	case "pause":
		shown, err = api.PauseRecurringEvent(call(), name, client.Action{})
	case "resume":
		shown, err = api.ResumeRecurringEvent(call(), name, client.Action{})
	case "run":
		shown, err = api.RunRecurringEvent(call(), name, client.Action{})
	default:
		shown, err = api.RemoveRecurringEvent(call(), name, client.Action{})
	}
	if refused(err) {
		return false
	}
	state.changes = append(state.changes, scheduleChange{w.database(l.arg("at")), name, l.target(), began, w.databaseTime(), err == nil, shown.LastEventId, nil})
	return err == nil
}

// adoptOccurrences makes the new occurrences events. If an operator was at work meanwhile, the oracle cannot know what
// that has done to them.
func (w *world) adoptOccurrences(amidOperator bool) {
	state, skew := stateOf[recurrenceState](w), w.settings.duration("skew")
	if state.occurrences == nil { // the history has no schedules
		return
	}
	for _, db := range w.databases {
		rows, _ := db.pool.Query(call(), `select * from occurrence order by n offset $1`, len(state.occurrences[db]))
		for _, o := range must(pgx.CollectRows(rows, pgx.RowToStructByPos[occurrence])) {
			state.occurrences[db] = append(state.occurrences[db], o)
			committed := o.Made.Add(-skew)
			if o.ByRemoval { // its line has just ended with the commit
				committed = time.Now()
			}
			w.events = append(w.events, &event{payload: o.Payload, outbox: db, consumer: o.Consumer, kind: eventTypes[0], id: o.ID,
				written: o.Made.Add(-skew), committed: committed, notBefore: o.At, early: max(skew, 0)})
			w.acted("recurrence")
			for _, r := range w.readers {
				if amidOperator {
					r.excused[o.Payload.Mark] = "it was made during an operator's command"
					r.repeats[o.Payload.Mark] = 2
				}
			}
		}
	}
}

// endRecurrence checks that no schedule is stuck once the faults have ended. It then pauses all, so that the mesh can
// come to rest.
func endRecurrence(w *world) {
	w.adoptOccurrences(true)
	for _, db := range w.databases {
		var late string
		for deadline := time.Now().Add(restWithin); !w.lacksRelay(db); time.Sleep(5 * time.Second) {
			const selectLate = `select coalesce(min(name), '') from mesh.recurring where not paused and (next_at > now() - interval '2 s') is not true`
			check(db.pool.QueryRow(call(), selectLate).Scan(&late))
			w.checks("occurrence", false, "schedules of", db.name)
			if late == "" {
				break
			}
			if time.Now().After(deadline) {
				w.fail("occurrence", "recurring", "schedule %s of %s does not go on", late, db.name)
				break
			}
		}
		must(db.pool.Exec(call(), pauseSchedules))
	}
	w.adoptOccurrences(false)
}

// pauseSchedules also pauses those that a process declares later. It locks the table before any row, since the other order
// deadlocks with a process that is changing a schedule.
const pauseSchedules = `
alter table mesh.recurring alter column paused set default true, alter column check_at set default null;
update mesh.recurring set paused = true, check_at = null`

// checkOccurrences: each time of a schedule makes one event, unless an outage, its rules or an operator explain a gap.
func checkOccurrences(w *world, f *facts) {
	state := stateOf[recurrenceState](w)
	w.checkRemovals(state)
	for db, all := range state.occurrences {
		last := map[string]occurrence{}
		for _, o := range all {
			if o.Name != "timer" && state.declared[o.Template] == nil {
				w.fail("occurrence", o.Name, "%s was made, although the transaction that set its schedule did not commit", o.Payload.Mark)
			}
			changes := filter(state.changes, func(c scheduleChange) bool { return c.db == db && c.name == o.Name })
			if slices.ContainsFunc(changes, func(c scheduleChange) bool {
				return c.what == "run" && (c.certain && c.madeID == o.ID || !c.certain && !o.At.Before(c.from) && o.At.Equal(o.Made))
			}) {
				continue
			}
			before, repeated := last[o.Name]
			last[o.Name] = o
			if repeated && !o.At.After(before.At) || o.Made.Before(o.At) {
				w.fail("occurrence", o.Name, "%s stands for %s and was made at %s, after one for %s", o.Payload.Mark, w.clock(o.At), w.clock(o.Made), w.clock(before.At))
			}
			w.checks("occurrence", false, o.ID)
			w.checkNotPaused(o, changes)
			w.checkTiming(o, changes)
			changed := slices.ContainsFunc(changes, func(c scheduleChange) bool {
				return c.what != "run" && (!c.certain || !c.to.Before(before.At)) && !c.from.After(o.Made)
			})
			switch {
			case !repeated:
			case o.Name == "timer" && w.erasedBetween(o.Payload.Aggregate, before.At, o.Made): // it is gone until its next declaration
			case changed:
				w.checkGapAtPause(before, o, changes, state.declared[o.Template])
			case o.Name == "timer" && (w.history.has("retime") || w.history.has("canary+timer")):
				w.checkDeployGap(before, o)
			case before.Template == o.Template:
				w.checkGap(before, o, state.declared[o.Template], f)
			}
		}
	}
}

func (w *world) checkNotPaused(o occurrence, changes []scheduleChange) {
	stopped := ""
	for _, c := range changes {
		switch {
		case c.from.After(o.Made) || c.what == "run":
		case o.ByRemoval && c.what == "remove" && o.Made.Sub(c.to) < time.Millisecond: // this removal has made it
		case c.certain && c.to.Before(o.Made) && (c.what == "pause" || c.what == "remove" && o.Name != "timer"):
			stopped = c.what
		case c.what != "declare" || stopped == "remove" || w.history.has("erase") || w.history.has("schedule-op+remove"):
			stopped = ""
		}
	}
	if stopped != "" && !slices.ContainsFunc(changes, func(c scheduleChange) bool { return !c.certain }) {
		w.fail("occurrence", o.Name, "%s was made at %s, after the schedule's %s", o.Payload.Mark, w.clock(o.Made), stopped)
	}
}

// checkGap checks two occurrences that follow each other. declaration is nil for the schedule from code.
func (w *world) checkGap(a, b occurrence, declaration line, f *facts) {
	if declaration == nil {
		declaration = line{"recur", "every=" + w.settings["timer"]}
	}
	every, missed, skips := duration(declaration.arg("every")), declaration.arg("missed"), declaration.arg("skip") != ""
	gap := int(b.At.Sub(a.At)/every) - 1
	outage := b.Made.Sub(a.At.Add(every)) > time.Minute && (!w.onlyTroubled("NATS") || w.wasHeld(b))
	if !skips {
		w.checkPunctual(b)
	} else if gap > 0 && b.Missed == 0 && missed != "none" {
		w.checkSkip(a, a.At.Add(every), f)
	}
	switch {
	case b.At.UnixMilli()%every.Milliseconds() != 0:
		w.fail("occurrence", b.Name, "%s stands for %s, which is none of its times", b.Payload.Mark, w.clock(b.At))
	case skips && b.BehindUnsettled && w.timesMarked(a.Payload.Mark) == 0:
		w.fail("occurrence", b.Name, "%s was made while %s was unsettled", b.Payload.Mark, a.Payload.Mark)
	case skips, gap == 0 && b.Missed == 0, outage && missed == "none", outage && missed == "" && b.Missed == gap:
	default:
		w.fail("occurrence", b.Name, "%d times lie between %s and %s, which says that it stands for %d more", gap, a.Payload.Mark, b.Payload.Mark, b.Missed)
	}
}
