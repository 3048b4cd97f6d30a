package recovery

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/sharedpayload"
	"jetmesh/internal/tenant"
)

// A successor is a newer event that has a vanished event's key, or that is the same request of a flow.
type successor struct {
	ID         string
	Tenant     string
	TraceState string
	Payload    string // its SHA-256 in hex; "" for a request
}

const successorColumns = `json_build_object('ID', id, 'Tenant', headers ->> '` + tenant.Header + `',
	'TraceState', headers ->> 'tracestate', 'Payload', encode(sha256(payload), 'hex'))`

// selectSuccessors finds each message's successor, or null. A published event counts before the relay has copied it; the
// key of a copy begins with its consumer.
const selectSuccessors = `
select coalesce(json_agg(case when m.flow_key <> '' then (
		select json_build_object('ID', o.id) from (select * from {{schema}}.outbox where aggregate_id = m.aggregate_id offset 0) o
		where o.event_type = m.type and o.headers ->> '` + flowstate.HeaderKey + `' = m.flow_key and o.headers ->> '` + flowstate.HeaderOp + `' = m.flow_op limit 1)
	else coalesce(
		(select ` + successorColumns + ` from (select id, headers, ` + sharedpayload.OfRow + ` as payload from {{schema}}.outbox o where idempotency_key = m.key) o),
		(select ` + successorColumns + ` from {{schema}}.scheduled where idempotency_key = m.key),
		(select ` + successorColumns + ` from {{schema}}.topic_event where idempotency_key = m.published_key and event_type = m.type),
		(select ` + successorColumns + ` from {{schema}}.topic_scheduled where idempotency_key = m.published_key and event_type = m.type)) end
	order by m.n), '[]')
from unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[]) with ordinality m (type, aggregate_id, key, published_key, flow_key, flow_op, n)`

// compareSuccessors sets WrittenAgain or KeyReusedBy in the events that have a successor. That stands for the same action if
// it has the same tenant, and the same cause or payload; see package action.
func compareSuccessors(ctx context.Context, db database, messages streamread.Source, events []VanishedEvent) error {
	successors, err := findSuccessors(ctx, db, events)
	if err != nil {
		return err
	}
	undecided := map[uint64][]int{} // by stream sequence
	for i, s := range successors {
		if s == nil {
			continue
		}
		e := &events[i]
		cause, _ := lineage.Split(s.TraceState)
		e.sameCause = e.event.Cause == cause.Lasting()
		sameTenant := !tenant.Differ(e.Tenant, s.Tenant)
		e.WrittenAgain = s.Payload == "" || e.event.Cause != "" && e.sameCause && sameTenant
		if e.WrittenAgain {
			continue
		}
		e.KeyReusedBy = s.ID
		if sameTenant {
			undecided[e.seq] = append(undecided[e.seq], i)
		}
	}
	if len(undecided) == 0 {
		return nil
	}
	seqs := slices.Sorted(maps.Keys(undecided))
	messages.HeadersOnly = false
	return messages.Between(ctx, seqs[0], seqs[len(seqs)-1]+1, func(msg *streamread.Message) bool {
		if undecided[msg.Seq] == nil {
			return true
		}
		for _, sent := range wire.EventsOf(msg.Header, msg.Data) {
			sum := sha256.Sum256(sent.Payload)
			for _, i := range undecided[msg.Seq] {
				if events[i].event.ID == sent.ID && hex.EncodeToString(sum[:]) == successors[i].Payload {
					events[i].WrittenAgain = true
					events[i].KeyReusedBy = ""
				}
			}
		}
		return true
	})
}

func findSuccessors(ctx context.Context, db database, events []VanishedEvent) (successors []*successor, err error) {
	var types, aggregates, keys, publishedKeys, flowKeys, flowOps []string
	for _, e := range events {
		var publishedKey string
		if e.isPublished() {
			_, publishedKey, _ = strings.Cut(e.Key, ":")
		}
		types = append(types, e.Type)
		aggregates = append(aggregates, e.AggregateID)
		keys = append(keys, e.Key)
		publishedKeys = append(publishedKeys, publishedKey)
		flowKeys = append(flowKeys, e.event.Headers[flowstate.HeaderKey])
		flowOps = append(flowOps, e.event.Headers[flowstate.HeaderOp])
	}
	err = db.QueryRow(ctx, selectSuccessors, []any{types, aggregates, keys, publishedKeys, flowKeys, flowOps}, &successors)
	return successors, err
}
