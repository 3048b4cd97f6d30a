package recurring

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/message/cloudevent"
)

// The headers of a recurring event. Package outbox documents them.
const (
	NameHeader   = "jetmesh-recurring"
	MissedHeader = "jetmesh-missed"
)

// EventID returns the id of an occurrence's event: a version 7 UUID with the occurrence's time.
func EventID(source, name string, at time.Time) string {
	sum := sha256.Sum256(fmt.Append(nil, source, " ", name))
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:], uint64(at.UnixMilli())<<16)
	copy(id[6:], sum[:])
	id[6] = id[6]&0x0f | 0x70
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}

// An Event is a row of occurrences in [InsertEvents], as JSON.
type Event struct {
	Name   string    `json:"name"`
	ID     string    `json:"id"`
	At     time.Time `json:"at"`
	Missed int       `json:"missed"`
	Zone   string    `json:"zone,omitempty"`
}

// Event returns the event of an occurrence of the named schedule.
func (t Times) Event(source, name string, o Occurrence) Event {
	return Event{name, EventID(source, name, o.At), o.At, o.Missed, t.FormerZone(o.At)}
}

const (
	eventColumns = `id, not_before, occurred_at, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id, max_retries`
	eventValues  = `o.id, o.at - r.ahead, o.at, r.event_type, r.aggregate_type, r.aggregate_id, r.payload, r.content_type,
		r.headers || jsonb_strip_nulls(jsonb_build_object('` + NameHeader + `', r.name, '` + MissedHeader + `', nullif(o.missed, 0)::text,
			'` + cloudevent.ZoneHeader + `', o.zone)),
		left(encode(sha256(uuid_send(o.id)), 'hex'), 32), r.max_retries`

	// InsertEvents continues a WITH clause that defines changed, which has rows of table recurring, and occurrences, which
	// has the columns name, id, at, missed and zone. zone is null unless it differs from the schedule's.
	InsertEvents = `
written as (
	insert into {{schema}}.scheduled (consumer, ` + eventColumns + `)
	select r.consumer, ` + eventValues + ` from changed r join occurrences o using (name) where r.consumer <> '' order by o.at on conflict do nothing
),
published as (
	insert into {{schema}}.topic_scheduled (` + eventColumns + `)
	select ` + eventValues + ` from changed r join occurrences o using (name) where r.consumer = '' order by o.at on conflict do nothing
)`
)
