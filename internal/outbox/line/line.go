package line

import (
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A Key names a line.
type Key struct{ Consumer, AggregateType, AggregateID string }

// KeyOf returns the line of an event, if it joins one.
func KeyOf(e *mesh.Event) Key { return Key{e.Consumer, e.AggregateType, e.AggregateID} }

// Joins reports whether an ordered subscriber's event joins its aggregate's line. A flow's own messages and compensation
// commands do not, because an undo must pass its failed request. Nor do recurring events: Monday's failed report must not
// stop Tuesday's.
func Joins(e *mesh.Event) bool {
	_, ofFlow := e.Headers[wire.FlowKeyHeader]
	_, recurs := e.Headers[recurringHeader]
	return !ofFlow && !recurs && e.Type != wire.FlowTimerType && e.Consumer != store.CommandsConsumer
}

const recurringHeader = "jetmesh-recurring"

// To read a consumer's tracked rows in the order of their index, a statement says "consumer between c and c". An equality
// would let the planner choose another index, and a second array would only be a filter.

const (
	// hashOfP is the expression of the indexes outbox_line and outbox_held, for row p. No other index can serve it, whatever
	// the planner believes about a queue's table.
	hashOfP = `hashtextextended(p.aggregate_id, hashtextextended(p.aggregate_type, hashtextextended(p.consumer, 0)))`
	hashOfR = `hashtextextended(r.aggregate_id, hashtextextended(r.aggregate_type, hashtextextended(r.consumer, 0)))`

	placeOfP = `coalesce(p.place, p.seq)`

	// joinsOfP is [Joins] for row p, and joinsLineOfR says that it joins the line of r.
	joinsLineOfR = `(p.consumer, p.aggregate_type, p.aggregate_id) is not distinct from (r.consumer, r.aggregate_type, r.aggregate_id) and ` + joinsOfP
	joinsOfP     = `not p.headers ?| array['` + wire.FlowKeyHeader + `', '` + recurringHeader + `']
		and p.event_type <> '` + wire.FlowTimerType + `' and p.consumer <> '` + store.CommandsConsumer + `'`

	// trackedInLineOfR selects the tracked rows p of the line of r, and inPlaceOrder sorts them. An equality in place of the
	// array would let the planner drop the hash from the order.
	trackedInLineOfR = `from {{schema}}.outbox p where ` + hashOfP + ` = any(array[` + hashOfR + `]) and p.tracked_status <> 'skipped'
		and p.passed_in is distinct from p.generation and ` + joinsLineOfR
	inPlaceOrder = ` order by ` + hashOfP + `, ` + placeOfP
)
