package taps

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

const infix = "-on-"

// Consumer returns the consumer through which a tap gets a source's events. Rows store it.
func Consumer(tap, source string) string {
	name := tap + infix + source
	if len(name) > bounds.MaxConsumer {
		sum := sha256.Sum256([]byte(tap + " " + source))
		name = fmt.Sprintf("%.21s%s%.22s-%x", tap, infix, source, sum[:8])
	}
	return name
}

// RouterConsumer returns the consumer that the router of a source's webhooks owns. The copies of published events are
// made for endpoints alone, so their router needs no further ones.
func RouterConsumer(source string) string {
	if source == subscribers.WebhookConsumer {
		return source
	}
	return Consumer(hookstream.RouterTap, source)
}

// IsConsumerOf reports whether a name has the form of a tap's consumer.
func IsConsumerOf(name, tap string) bool {
	return strings.HasPrefix(name, tap+infix) || len(name) > bounds.MaxConsumer/2 && strings.HasPrefix(name, fmt.Sprintf("%.21s%s", tap, infix))
}

// IsConsumerOn reports whether a name has the form of the consumer of any tap on a source.
func IsConsumerOn(name, source string) bool {
	return strings.HasSuffix(name, infix+source) || len(name) > bounds.MaxConsumer/2 && strings.Contains(name, fmt.Sprintf("%s%.22s-", infix, source))
}

// IsSourceOrOn reports whether a name is a source's own, or has the form of the consumer of a tap on it.
func IsSourceOrOn(name, source string) bool { return name == source || IsConsumerOn(name, source) }

// NotSourceOrOn is the opposite in SQL, for a column and a placeholder. The source must have at most 22 bytes.
func NotSourceOrOn(name, source string) string {
	return name + ` !~ ('^' || ` + source + ` || '$|` + infix + `' || ` + source + ` || '(-[0-9a-f]{16})?$')`
}

// Header has the consumer, id and sequence of a copy's original, and then its key, if any. Spaces separate them. It is stored.
const Header = "jetmesh-tapped"

// HeaderRecorded marks a copy that has a failure record before its first delivery. It comes from a converted tap.
const HeaderRecorded = "jetmesh-recorded"

// Original returns the event that a copy stands for. It keeps the copy's attempts and generation. Any other event is
// returned as it is. The caller must modify neither.
func Original(e *mesh.Event) *mesh.Event {
	value, isCopy := e.Headers[Header]
	if !isCopy {
		return e
	}
	fields := strings.SplitN(value, " ", 4)
	if len(fields) < 3 || !strings.Contains(e.Consumer, infix) { // a writer has passed the header on
		return e
	}
	original := *e
	original.Consumer = fields[0]
	original.ID = fields[1]
	original.Sequence, _ = strconv.ParseInt(fields[2], 10, 64) // 0 means unknown
	original.IdempotencyKey = strings.Join(fields[3:], "")
	original.Headers = nil
	if len(e.Headers) > 1 {
		original.Headers = maps.Clone(e.Headers)
		delete(original.Headers, Header)
		delete(original.Headers, HeaderRecorded)
	}
	return &original
}

// CopyID returns the id of an event's copy for a consumer. It equals the SQL function topic_copy_id in run 0.
func CopyID(event uuid.UUID, consumer string) uuid.UUID {
	sum := sha256.Sum256(slices.Concat(event[:], make([]byte, 4), []byte(consumer)))
	copy(event[9:], sum[:7])
	return event
}

const headerSQL = `(case when o.consumer like '%` + infix + `%' then o.headers ->> '` + Header + `' end)`

// These SQL expressions are [Original] for outbox row o.
const (
	OriginalConsumer = `coalesce(split_part(` + headerSQL + `, ' ', 1), o.consumer)`
	OriginalID       = `coalesce(split_part(` + headerSQL + `, ' ', 2), o.id::text)`
	OriginalKey      = `nullif(coalesce(split_part(` + headerSQL + `, ' ', 4), o.idempotency_key), '')`
)

// Copyable is the SQL condition that a tap may get outbox row o. It may not if the event is erased, or if an operator
// has settled it before it was sent.
const Copyable = `(o.content_type <> '` + mesh.ErasedContentType + `' and (o.published_at is not null or o.status in ('pending', 'dispatching', 'failed')))`

// Takes is the SQL condition that row t of table tap has yet to look at outbox row o.
const Takes = `(t.source = o.consumer and t.event_type in (o.event_type, '` + mesh.AnyType + `') and o.seq > t.place)`

// InInheritedPeriod is the SQL condition that outbox row o was sent in a [Period] of row t of table tap. The margin is
// clockskew.Servers.
const InInheritedPeriod = `exists (select from jsonb_to_recordset(t.inherited) p (since timestamptz, until timestamptz, first bigint, last bigint)
	where o.published_at between p.since - interval '2 s' and p.until + interval '2 s'
		and (o.published_at between p.since + interval '2 s' and p.until - interval '2 s' or coalesce(o.stream_seq between p.first and p.last, true)))`

// Uncopied is the SQL condition that a tap still waits for its copy of outbox row o.
const Uncopied = `(` + Copyable + ` and exists (select from {{schema}}.tap t where ` + Takes + `
	and (coalesce(o.published_at, 'infinity') >= t.start_at or ` + InInheritedPeriod + `)
	and (select true from {{schema}}.outbox c where c.id = {{schema}}.topic_copy_id(o.id, t.consumer, 0)) is null))`
