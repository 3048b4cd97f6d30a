package recurring

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/identity"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// fromCode is the SQL condition that schedule $1 is from code. Whether a process runs does not matter: it would refuse
// to start beside a schedule that has taken its name.
const fromCode = `exists (select from {{schema}}.recurring where name = $1::text and version is not null)`

func refuseFromCode(name string) error {
	return &mesh.FieldError{Field: "name", Reason: fmt.Sprintf(
		"%q belongs to a schedule that Recur declares: choose another, or take it out of the code and run `jetmesh recurring rm %[1]s`", name)}
}

func refuseOtherTenant(name string) error {
	return &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("%q belongs to a schedule of another tenant: give the call that tenant, or put the tenant into the name", name)}
}

// upsert stores the row that the SQL function recur would. It does not call that function, which takes a subtransaction,
// and refuses by aborting the caller's transaction. The first condition avoids locking a row from code.
var upsert = `
insert into {{schema}}.recurring as r (name, ` + definitionColumns + `)
select name, ` + definitionColumns + ` from json_populate_record(null::{{schema}}.recurring, $2::json) where not ` + fromCode + `
on conflict (name) do update set (` + definitionColumns + `) = (select ` + definitionColumns + ` from (select excluded.*) d), changed_at = now()
where r.version is null and ` + tenant.AdmitsSQL(tenant.OfSQL("r.headers"), tenant.OfSQL("excluded.headers"))

// Set creates or changes a schedule that no process declares.
func Set(ctx context.Context, tx anydriver.Conn, schema Schema, d Definition) error {
	data, err := json.Marshal(d)
	if err != nil {
		return err
	}
	stored, err := tx.Exec(ctx, schema.SQL(upsert), d.Name, string(data))
	if err != nil || stored > 0 {
		return err
	}
	var declared bool
	if err := anydriver.QueryRow(ctx, tx, schema.SQL(`select `+fromCode), []any{d.Name}, &declared); err != nil {
		return err
	}
	if declared {
		return refuseFromCode(d.Name)
	}
	return action.Taken(refuseOtherTenant(d.Name))
}

// ofOtherTenant is the SQL condition that a schedule is of another tenant than $2.
var ofOtherTenant = tenant.DifferSQL(tenant.OfSQL("headers"), `$2::text`)

// deleteSchedule returns the row as JSON, which all drivers read alike, if it may have times that are due.
var deleteSchedule = `
with removed as (delete from {{schema}}.recurring where name = $1::text and version is null and not ` + ofOtherTenant + ` returning *)
select ` + fromCode + `, exists (select from {{schema}}.recurring where name = $1::text and ` + ofOtherTenant + `),
	exists (select from removed), coalesce((
	select (to_jsonb(r) || jsonb_build_object('every_ms', (extract(epoch from every) * 1000)::bigint, 'now', clock_timestamp() + ahead, 'in_test', ahead > '0'))::text
	from removed r where check_at is not null and (next_at > clock_timestamp() + ahead) is not true), '')`

// A removedRow is the last column of deleteSchedule.
type removedRow struct {
	Name          string     `json:"name"`
	Cron          string     `json:"cron"`
	Zone          string     `json:"zone"`
	EveryMillis   int64      `json:"every_ms"`
	Missed        string     `json:"missed"`
	SkipUnsettled bool       `json:"skip_unsettled"`
	Former        []Former   `json:"former_timings"`
	Since         time.Time  `json:"since"`
	Next          *time.Time `json:"next_at"`
	Now           time.Time  `json:"now"`
	InTest        bool       `json:"in_test"`
}

// Unset removes a schedule that no process declares. It makes the events that are due, so that they do not depend on
// whether a relay was quicker. callerTenant may be empty.
func Unset(ctx context.Context, tx anydriver.Conn, schema Schema, name, callerTenant string) (removed bool, err error) {
	var declared, foreign bool
	var row string
	if err := anydriver.QueryRow(ctx, tx, schema.SQL(deleteSchedule), []any{name, callerTenant}, &declared, &foreign, &removed, &row); err != nil {
		return false, err
	}
	if declared {
		return false, refuseFromCode(name)
	}
	if foreign {
		return false, refuseOtherTenant(name)
	}
	if row != "" {
		err = makeLastEvents(ctx, tx, schema, row)
	}
	return removed && err == nil, err
}

const (
	removedSchedule = `json_populate_record(null::{{schema}}.recurring, $1::json)`
	selectUnsettled = `select ` + lastIsUnsettled + `
	or exists (select from {{schema}}.scheduled where id = r.last_event_id)
	or exists (select from {{schema}}.topic_scheduled where id = r.last_event_id) from ` + removedSchedule + ` r`
	insertLastEvents = `
with changed as (select * from ` + removedSchedule + `),
occurrences as (select * from json_to_recordset($2::json) o (name text, id uuid, at timestamptz, missed bigint, zone text)), ` + InsertEvents + `
select 1`
)

func makeLastEvents(ctx context.Context, tx anydriver.Conn, schema Schema, row string) error {
	var r removedRow
	if err := json.Unmarshal([]byte(row), &r); err != nil {
		return err
	}
	times, due := r.due()
	if len(due) == 0 {
		return nil
	}
	if r.SkipUnsettled {
		var unsettled bool
		err := anydriver.QueryRow(ctx, tx, schema.SQL(selectUnsettled), []any{row}, &unsettled)
		if err != nil || unsettled {
			return err
		}
		due = due[:1]
	}
	var source string
	if err := anydriver.QueryRow(ctx, tx, schema.SQL(identity.SelectSource), nil, &source); err != nil {
		return err
	}
	events := make([]Event, len(due))
	for i, o := range due {
		events[i] = times.Event(source, r.Name, o)
	}
	data, err := json.Marshal(events)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, schema.SQL(insertLastEvents), row, string(data))
	return err
}

// due returns the occurrences that a relay would make now.
func (r removedRow) due() (_ Times, due []Occurrence) {
	times, err := Timing{r.Cron, r.Zone, time.Duration(r.EveryMillis) * time.Millisecond}.Parse()
	if err != nil { // SQL has stored a wrong expression
		return times, nil
	}
	if r.InTest { // a test has advanced the clock, which is no outage
		r.Missed = MissedAll
	}
	times, next := times.Continue(r.Former, r.Since, r.Next)
	for !next.IsZero() && !next.After(r.Now) {
		var more []Occurrence
		more, _, next = times.Plan(next, r.Now, r.Missed)
		due = append(due, more...)
	}
	return times, due
}
