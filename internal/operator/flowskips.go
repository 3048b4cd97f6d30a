package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// reportSkips writes an event flow.skipped for each of the rows $1. A kept event already has the headers that name its
// original.
const reportSkips = `
select count({{schema}}.write(consumer, '` + flowstate.TypeSkipped + `', aggregate_type, aggregate_id, '{}'::jsonb,
	idempotency_key => '` + flowstate.TypeSkipped + `:' || id || ':' || generation, trace_id => trace_id, occurred_at => logged_at,
	headers => jsonb_strip_nulls(jsonb_build_object(
		'` + flowstate.HeaderKeptType + `', coalesce(headers ->> '` + flowstate.HeaderKeptType + `', event_type),
		'` + flowstate.HeaderKeptID + `', coalesce(headers ->> '` + flowstate.HeaderKeptID + `', headers ->> '` + mesh.PublishedIDHeader + `', id::text),
		'` + flowstate.HeaderKeptTime + `', headers ->> '` + flowstate.HeaderKeptTime + `',
		'` + flowstate.HeaderKeptTenant + `', coalesce(headers ->> '` + flowstate.HeaderKeptTenant + `', headers ->> '` + tenant.Header + `'),
		'` + flowstate.HeaderKey + `', headers ->> '` + flowstate.HeaderKey + `',
		'` + flowstate.HeaderRepeat + `', headers ->> '` + flowstate.HeaderRepeat + `'))))
from {{schema}}.outbox where id = any($1::uuid[]) and (event_type <> '` + flowstate.TypeKept + `' or headers ? '` + flowstate.HeaderKeptType + `')`

// tellFlows tells flows of the replies and awaited events that an operator is about to skip or mark as done. The flows
// may be in another database, so it writes events. It runs before the decision, so that no crash can lose the report.
// If the decision then fails, the flow gets the event itself, and forgets the report.
func (o checkedOperator) tellFlows(ctx context.Context, todo []*targetState) error {
	if flowstate.IsClearingAway(ctx) {
		return nil
	}
	var ids []string
	ofFlows := map[string]bool{} // by consumer
	for _, r := range todo {
		switch {
		case r.Before, r.op != OpSkip && r.op != OpDispatch, !strings.HasPrefix(r.row.Consumer, flowstate.Consumer("")):
		case r.row.Type == flowstate.TypeReplied, r.row.Type == flowstate.TypeRefused, r.row.Type == flowstate.TypeKept:
			ids = append(ids, r.ID)
		case r.row.Headers[mesh.PublishedIDHeader] != "":
			if _, known := ofFlows[r.row.Consumer]; !known {
				may, err := o.mayRunFlows(ctx, cmp.Or(r.owner, r.row.Consumer), r.row.Consumer)
				if err != nil {
					return err
				}
				ofFlows[r.row.Consumer] = may
			}
			if ofFlows[r.row.Consumer] {
				ids = append(ids, r.ID)
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	if err := o.db().QueryRow(ctx, o.schema().SQL(reportSkips), ids).Scan(new(int)); err != nil {
		return fmt.Errorf("outbox: tell flows of the events that they will not get: %w", store.Schema(o.schema()).ExplainMissing(err))
	}
	return nil
}

// checkSkipOfReport refuses to take an event flow.skipped from its flow, which would then end without a flag. A report
// that no handler takes, or that is exhausted, may go.
func checkSkipOfReport(ctx context.Context, op string, row store.Row, rec *meshtype.Record) error {
	isReport := row.Type == flowstate.TypeSkipped && strings.HasPrefix(row.Consumer, flowstate.Consumer(""))
	isStuck := row.ErrorCode == mesh.CodeNoHandler || rec != nil && rec.Exhausted
	if op != OpSkip && op != OpDispatch || !isReport || isStuck || flowstate.IsClearingAway(ctx) {
		return nil
	}
	return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: fmt.Sprintf(
		"it tells flow %s that one of its events was skipped, so that the flow is flagged. Let subscriber %s handle it, or give that subscriber up", row.AggregateID, row.Consumer)}
}

// mayRunFlows is false for a consumer that is only named like that of a flow, if its readers show that: a flow reads each
// awaited topic from now. In doubt it is true, because a stray flow.skipped fails visibly, and a missing one does not.
func (o Operator) mayRunFlows(ctx context.Context, subscription, consumer string) (bool, error) {
	data, _, _, err := engine.Of(o.Mesh).Registry.Checkpoints.Bucket.Get(ctx, floors.Readers.Key(subscription))
	if err != nil {
		return false, fmt.Errorf("outbox: look up what subscription %s reads: %w", subscription, err)
	}
	var doc readers.Document
	_ = json.Unmarshal(data, &doc) // a missing document is empty
	ordinary := func(r readers.Reader) bool { return r.Consumer == consumer && r.From != "" && r.From != shape.FromNow }
	return !slices.ContainsFunc(doc.Versions, func(v readers.Version) bool { return slices.ContainsFunc(v.Readers, ordinary) }), nil
}
