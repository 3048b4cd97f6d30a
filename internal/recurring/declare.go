package recurring

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"time"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A Schema fills in the name of an outbox's schema.
type Schema interface{ SQL(statement string) string }

var nameSyntax = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$`)

// ValidName reports whether a schedule may have the name.
func ValidName(name string) bool { return nameSyntax.MatchString(name) }

// CheckName returns a [*mesh.FieldError] unless a schedule may have the name.
func CheckName(name string) error {
	if !ValidName(name) {
		return &mesh.FieldError{Field: "name", Reason: "must be 1 to 128 of A-Z a-z 0-9 . _ : -, and begin with a letter or digit"}
	}
	return nil
}

// A Definition is a schedule as Go gives it. The JSON keys are the table's columns.
type Definition struct {
	Name          string          `json:"name"`
	Cron          string          `json:"cron"`
	Zone          string          `json:"zone"`
	Every         string          `json:"every"` // as Postgres reads an interval
	Missed        string          `json:"missed"`
	SkipUnsettled bool            `json:"skip_unsettled"`
	Consumer      string          `json:"consumer"`
	EventType     string          `json:"event_type"`
	AggregateType string          `json:"aggregate_type"`
	AggregateID   string          `json:"aggregate_id"`
	Payload       string          `json:"payload"` // as Postgres reads a bytea
	ContentType   string          `json:"content_type"`
	Headers       json.RawMessage `json:"headers"`
	MaxRetries    *int            `json:"max_retries"`
	Version       string          `json:"version,omitempty"` // Encode sets it
}

// Encode returns the argument of [Declare].
func Encode(definitions []Definition) (string, error) {
	for i, d := range definitions {
		data, err := json.Marshal(d)
		if err != nil {
			return "", err
		}
		definitions[i].Version = fmt.Sprintf("%.8x", sha256.Sum256(data))
	}
	data, err := json.Marshal(definitions)
	return string(data), err
}

// DeclareInterval is how often a process repeats its declaration.
const DeclareInterval = time.Minute

// isDeclared is the SQL condition that a running process declares row r. The SQL function recur has the same.
const isDeclared = `(r.declared_at > now() - interval '3 minutes') is true`

const (
	definitionColumns = `cron, zone, every, missed, skip_unsettled, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, max_retries`
	declared          = `json_populate_recordset(null::{{schema}}.recurring, $1::json)`

	// Declarations take turns, since two of them could lock their rows in opposite order. One whose process
	// freezes must not keep the locks.
	lockDeclarations = `select set_config('idle_in_transaction_session_timeout', '10s', true), pg_advisory_xact_lock('{{schema}}.recurring'::regclass::oid::int, 0)`

	selectFromSQL = `select coalesce(min(name), '') from ` + declared + ` d join {{schema}}.recurring r using (name) where r.version is null`

	// A version that is rolled back does not become a former one, so that its next deploy applies at once.
	takeOver = `
insert into {{schema}}.recurring as r (name, version, declared_at, ` + definitionColumns + `)
select name, version, now(), ` + definitionColumns + ` from ` + declared + ` d
where not exists (select from {{schema}}.recurring r where r.name = d.name
	and (r.version is null or r.version = d.version or ` + isDeclared + ` and (not $2::boolean or d.version = any(r.former))))
on conflict (name) do update set (` + definitionColumns + `) = (select ` + definitionColumns + ` from (select excluded.*) d),
	former = case when excluded.version = any(r.former) then array_remove(r.former, excluded.version) else (array_remove(r.version || r.former, null))[:64] end,
	version = excluded.version, declared_at = now(), changed_at = now()
where r.version is not null`

	// renew writes each row about once a minute, however many processes declare it.
	renew = `
update {{schema}}.recurring r set declared_at = case when r.version = d.version then now() else r.declared_at end,
	contested_at = case when r.version = d.version then r.contested_at else now() end
from ` + declared + ` d
where r.name = d.name and (case when r.version = d.version then r.declared_at else r.contested_at end > now() - interval '45 s') is not true`
)

// Declare stores or renews a process's schedules in a transaction. starting is true until a call has committed.
func Declare(ctx context.Context, tx anydriver.Conn, schema Schema, definitions string, starting bool) error {
	if _, err := tx.Exec(ctx, schema.SQL(lockDeclarations)); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, schema.SQL(takeOver), definitions, starting); err != nil {
		return err
	}
	if starting { // after takeOver, which has waited for any transaction that was setting one of the names
		var name string
		if err := anydriver.QueryRow(ctx, tx, schema.SQL(selectFromSQL), []any{definitions}, &name); err != nil {
			return err
		} else if name != "" {
			return &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("%q belongs to a recurring event from SQL or SetRecurring: choose another, or run `jetmesh recurring rm %[1]s`", name)}
		}
	}
	_, err := tx.Exec(ctx, schema.SQL(renew), definitions)
	return err
}

// FirstLate returns the name of a declared schedule whose next time is a minute overdue, or "".
func FirstLate(ctx context.Context, tx anydriver.Conn, schema Schema, definitions string) (name string, err error) {
	const selectLate = `select coalesce(min(name), '') from ` + declared + ` d join {{schema}}.recurring r using (name) where r.check_at < now() - interval '1 minute'`
	err = anydriver.QueryRow(ctx, tx, schema.SQL(selectLate), []any{definitions}, &name)
	return name, err
}

// FirstReplaced returns the name of a declared schedule that another process declares with another consumer, type or
// aggregate, or "".
func FirstReplaced(ctx context.Context, tx anydriver.Conn, schema Schema, definitions string) (name string, err error) {
	const selectReplaced = `select coalesce(min(name), '') from ` + declared + ` d join {{schema}}.recurring r using (name)
		where (r.consumer, r.event_type, r.aggregate_type, r.aggregate_id) <> (d.consumer, d.event_type, d.aggregate_type, d.aggregate_id)`
	err = anydriver.QueryRow(ctx, tx, schema.SQL(selectReplaced), []any{definitions}, &name)
	return name, err
}
