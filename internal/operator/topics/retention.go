package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/text/input"
	"jetmesh/outbox"
)

// A Retention is how long an outbox keeps the published events of a type: a duration of at least a minute, [Forever]
// or [DefaultRetention]. As text it is "90d", "36h", "forever" or "default".
type Retention time.Duration

const (
	DefaultRetention Retention = 0 // the relay's setting, outbox.RelayConfig.TopicRetention
	Forever          Retention = -1
)

// ParseRetention reads the text form of a [Retention].
func ParseRetention(text string) (Retention, error) {
	switch text {
	case "default":
		return DefaultRetention, nil
	case "forever":
		return Forever, nil
	}
	d, err := input.Duration(text)
	if err != nil || d < time.Minute {
		return 0, retentionError(text)
	}
	return Retention(d), nil
}

func retentionError(text string) error {
	return check.Errorf("retention", "must be forever, default, or a duration of at least 1m such as 90d, or 365d for a year, not %.60q", text)
}

func (r Retention) String() string {
	const day = 24 * time.Hour
	switch d := time.Duration(r); {
	case r == DefaultRetention:
		return "default"
	case r == Forever:
		return "forever"
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d%time.Hour == 0:
		return strings.TrimSuffix(d.String(), "0m0s")
	case d%time.Minute == 0:
		return strings.TrimSuffix(d.String(), "0s")
	default:
		return d.String()
	}
}

// MarshalText returns the text form.
func (r Retention) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText reads the text form. It accepts durations under a minute, which a relay's setting may have.
func (r *Retention) UnmarshalText(text []byte) (err error) {
	if d, err := input.Duration(string(text)); err == nil && d > 0 {
		*r = Retention(d)
		return nil
	}
	*r, err = ParseRetention(string(text))
	return err
}

const setRetention = `
insert into {{schema}}.topic (event_type, retention, keep_forever, declared_since) values ($1, nullif($2::float8, 0) * interval '1 s', $3, (
	select jsonb_object_agg(consumer, marks #> array['keep', event_type, 'at'])
		|| coalesce(jsonb_object_agg(consumer || ' removed', changed_at) filter (where removed), '{}')
	from {{schema}}.topic_subscriber where event_type = $1))
on conflict (event_type) do update set retention = excluded.retention, keep_forever = excluded.keep_forever, declared_since = excluded.declared_since`

// SetRetention sets how long the outbox in o.DB keeps the events of a type, which need not have been published yet.
// Its relay purges older events within minutes, except those that a subscriber still needs or declares a longer
// retention for. A retention that the code no longer declares, or that an unsubscribed consumer declared, ends with
// this call. Other outboxes that publish the type keep their own setting.
func (o Operator) SetRetention(ctx context.Context, eventType string, r Retention) error {
	schema := cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := errors.Join(schema.Check(), check.Type("eventType", eventType)); err != nil {
		return err
	}
	if r != DefaultRetention && r != Forever && time.Duration(r) < time.Minute {
		return retentionError(r.String())
	}
	if err := o.refuseReplaced(ctx); err != nil {
		return err
	}
	_, err := readcommitted.DB{Pool: o.DB}.Exec(ctx, schema.SQL(setRetention), eventType, max(time.Duration(r), 0).Seconds(), r == Forever)
	switch {
	case store.SQLState(err) == pgerrcode.UndefinedTable, store.SQLState(err) == pgerrcode.UndefinedColumn, store.SQLState(err) == pgerrcode.InvalidSchemaName:
		return errUnmigrated(schema)
	case err != nil:
		return fmt.Errorf("topics: set the retention of %s: %w", eventType, err)
	}
	return nil
}

func errUnmigrated(schema outbox.Schema) error {
	return &store.SchemaError{Reason: fmt.Sprintf("schema %s lacks migrations: run `jetmesh migrate up`", schema)}
}
