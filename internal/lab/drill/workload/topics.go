package workload

import (
	"fmt"
	"strings"

	"jetmesh/mesh"
)

// A Posting is the payload of the drill's published events.
type Posting struct {
	N int `json:"n"` // rises within the aggregate, across both types
}

// The drill's topics. The events of an aggregate have both types.
var (
	Credited = mesh.Topic[Posting]{Type: "drill.account.credited", AggregateType: "drill-account"}
	Debited  = mesh.Topic[Posting]{Type: "drill.account.debited", AggregateType: "drill-account"}
)

// Accounts stands in place of a consumer in a writer's actions that publish.
const Accounts = "drill-accounts"

// SubscriberPrefix starts the name of every [Subscriber].
const SubscriberPrefix = "topic-"

// A Subscriber is the name of a consumer that subscribes with an ordered transactional handler. The name says how it subscribes.
type Subscriber string

// The ways to subscribe.
const (
	Oldest  = "oldest"  // both topics, from the oldest event
	Now     = "now"     // both topics, from now
	Credits = "credits" // only Credited, from the oldest event
	Holding = "holding" // as Oldest, but some events are exhausted, and hold their aggregates until a replay
)

// NewSubscriber returns the drill's nth subscriber.
func NewSubscriber(way string, n int) Subscriber {
	return Subscriber(fmt.Sprintf("%s%s-%d", SubscriberPrefix, way, n))
}

// Is reports whether s subscribes in the given way.
func (s Subscriber) Is(way string) bool { return strings.HasPrefix(string(s), SubscriberPrefix+way) }

// Takes reports whether s subscribes to an event type.
func (s Subscriber) Takes(eventType string) bool { return !s.Is(Credits) || eventType == Credited.Type }

// NeedsReplay reports whether s fails an event until it is replayed. An aggregate has at most one such event, so that
// one bulk replay releases the whole aggregate.
func (s Subscriber) NeedsReplay(p Posting) bool { return s.Is(Holding) && p.N == 3 }

// EntryID identifies the effect of a published event at s, in a journal.
func (s Subscriber) EntryID(eventID string) string { return string(s) + "/" + eventID }

// HoldingSubscriber is the only subscriber whose events are exhausted.
const HoldingSubscriber = SubscriberPrefix + Holding + "-1"

// topicTables creates the business's tables about published events.
//
// drill_publication has a row for every published event, written in the event's transaction.
//
// drill_ledger has a row for every effect of a subscriber, written in the handler's transaction. Its seq shows the
// order of the effects. It has no other unique constraint, so that a duplicate effect is visible.
const topicTables = `
create table drill_publication (
	event_id   uuid primary key,
	event_type text not null,
	aggregate  text not null,
	n          bigint not null
);
create table drill_ledger (
	seq        bigint generated always as identity,
	subscriber text not null,
	event_id   uuid not null,
	generation int not null,
	process    text not null,
	written_at timestamptz not null default clock_timestamp()
);`

// InsertPublication is the business's part of a transaction that publishes an event.
const InsertPublication = `
insert into drill_publication (event_id, event_type, aggregate, n) values ($1, $2, $3, $4)`

// InsertLedgerEntry is the effect of a subscriber's handler.
const InsertLedgerEntry = `
insert into drill_ledger (subscriber, event_id, generation, process) values ($1, $2, $3, $4)`
