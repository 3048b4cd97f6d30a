package ops

import (
	"cmp"
	"context"
	"sync"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/redact"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An eventReader selects and describes events for one request, by one snapshot. A request about settled events needs
// none, and so never waits for one.
type eventReader struct {
	*Handlers
	ctx       context.Context
	snap      func() *snapshot.Snapshot
	explainer func() *snapshot.Explainer
}

func (s *Handlers) eventReader(ctx context.Context) eventReader {
	r := eventReader{Handlers: s, ctx: ctx}
	r.snap = sync.OnceValue(func() *snapshot.Snapshot { return new(s.Snapshots.Recent(ctx)) })
	r.explainer = sync.OnceValue(func() *snapshot.Explainer { return r.snap().Explainer(ctx, s.Failures) })
	return r
}

// EventQuery converts the filter of a bulk request. It selects the events that a list with that filter has.
func (s *Handlers) EventQuery(ctx context.Context, f *client.EventFilter) (operator.Query, error) {
	return s.eventReader(ctx).query(f)
}

func (r eventReader) query(f *client.EventFilter) (operator.Query, error) {
	consumers, err := access.Narrow(r.ctx, f.Consumer...)
	if err != nil {
		return operator.Query{}, err
	}
	q := operator.Query{
		Statuses: f.Status, States: f.State, Consumers: consumers, Types: f.EventType, AggregateTypes: f.AggregateType, AggregateID: f.AggregateId,
		IdempotencyKey: f.IdempotencyKey, TraceID: f.TraceId, Tenant: f.Tenant, CreatedFrom: f.CreatedFrom, CreatedTo: f.CreatedTo,
		WrittenFrom: f.WrittenFrom, WrittenTo: f.WrittenTo,
		ErrorCodes: f.ErrorCode, Fingerprints: f.Fingerprint, Exhausted: f.Exhausted, Planned: f.Planned, FailedFrom: f.FailedFrom,
		Variants: f.Variant, ErrorText: f.ErrorText, Unsearched: access.UnsearchableConsumer(r.ctx), Hidden: r.HiddenFromSearch(r.ctx),
	}
	if len(q.States) > 0 {
		q.Running = subview.RunningIDs(r.snap().Runs)
	}
	return q, r.checkTenantFilter(r.ctx, f.Tenant)
}

// checkTenantFilter refuses a filter whose results would reveal a hidden header.
func (s *Handlers) checkTenantFilter(ctx context.Context, tenant string) error {
	if tenant != "" && redact.HidesTenant(s.HiddenFrom(access.ActorOf(ctx))) {
		return &mesh.FieldError{Field: "tenant", Reason: "is a hidden field of this admin server: filter by aggregate instead"}
	}
	return nil
}

// describeAll is describe, and adds the times at which the copies among the rows were published, and the waits that
// the rows have.
func (r eventReader) describeAll(rows ...store.Row) ([]client.Event, error) {
	var copies []string
	for i := range rows {
		if published.IDOf(&rows[i].Event) != "" {
			copies = append(copies, rows[i].ID)
		}
	}
	times, err := published.Log{DB: r.DB, Schema: r.Schema}.TimesOf(r.ctx, copies)
	waits, waitsErr := r.Waits(r.ctx, handler.Unsettled(rows))
	events := make([]client.Event, len(rows))
	for i := range rows {
		events[i] = r.describe(&rows[i], waits[rows[i].Seq])
		events[i].WrittenAt = render.UTC(times[rows[i].ID])
	}
	return events, cmp.Or(err, waitsErr)
}

// describe converts a row, with its present state.
func (r eventReader) describe(row *store.Row, wait eventstate.StoredWait) client.Event {
	e := eventOf(row)
	if row.Status != outbox.StatusScheduled {
		e.MaxRetries = r.Failures.Retries(row.Consumer, row.MaxRetries)
	}
	if access.ActorOf(r.ctx).MissingPermission(access.ViewEvents, row.Consumer) != "" {
		e.Tenant = ""
	}
	e.State, e.Running, e.WaitReason = r.explain(row, wait)
	return e
}

func (r eventReader) explain(row *store.Row, wait eventstate.StoredWait) (client.EventState, client.RunningHandler, client.WaitReason) {
	switch row.Status {
	case outbox.StatusPending, outbox.StatusDispatching, outbox.StatusFailed:
		return r.explainer().Explain(row, wait)
	}
	return stateAtRest(row), client.RunningHandler{}, client.WaitReason{}
}

// CountEvents counts the events that match, by state.
func (s *Handlers) CountEvents(ctx context.Context, in handler.In[client.CountEventsParams, handler.None]) (handler.Out, error) {
	p, r := in.Params, s.eventReader(ctx)
	q, err := r.query(&client.EventFilter{
		Status: stringsOf(p.Status), Consumer: p.Consumer, EventType: p.EventType, AggregateType: p.AggregateType, AggregateId: p.AggregateId,
		IdempotencyKey: p.IdempotencyKey, TraceId: p.TraceId, Tenant: p.Tenant, CreatedFrom: p.CreatedFrom, CreatedTo: p.CreatedTo,
		WrittenFrom: p.WrittenFrom, WrittenTo: p.WrittenTo,
		ErrorCode: p.ErrorCode, Fingerprint: p.Fingerprint, Exhausted: p.Exhausted, Planned: p.Planned, FailedFrom: p.FailedFrom, Variant: p.Variant, ErrorText: p.ErrorText,
	})
	if err != nil {
		return handler.Out{}, err
	}
	q.Running = subview.RunningIDs(r.snap().Runs)
	counts, err := operator.Schema(s.Schema).CountStates(ctx, s.DB, q)
	if err != nil {
		return handler.Out{}, err
	}
	uncopied, err := published.Log{DB: s.DB, Schema: s.Schema}.CountUncopied(ctx, q, r.snap().Subscribers())
	return handler.Out{Body: *r.snap().EventCounts(counts, uncopied)}, err
}
