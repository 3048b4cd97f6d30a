package ops

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// ListEvents returns a page of events, newest first, without payloads.
func (s *Handlers) ListEvents(ctx context.Context, r handler.In[client.ListEventsParams, handler.None]) (handler.Out, error) {
	p, reader := r.Params, s.eventReader(ctx)
	q, err := reader.query(&client.EventFilter{
		Status: stringsOf(p.Status), State: stringsOf(p.State), Consumer: p.Consumer, EventType: p.EventType, AggregateType: p.AggregateType, AggregateId: p.AggregateId,
		IdempotencyKey: p.IdempotencyKey, TraceId: p.TraceId, Tenant: p.Tenant, CreatedFrom: p.CreatedFrom, CreatedTo: p.CreatedTo,
		WrittenFrom: p.WrittenFrom, WrittenTo: p.WrittenTo,
		ErrorCode: p.ErrorCode, Fingerprint: p.Fingerprint, Exhausted: p.Exhausted, Planned: p.Planned, FailedFrom: p.FailedFrom, Variant: p.Variant, ErrorText: p.ErrorText,
	})
	if err != nil {
		return handler.Out{}, err
	}
	q.LatestFailed = p.Sort == "failed"
	page, err := s.findEvents(ctx, q, s.payloadMatcher(ctx, p.PayloadText), cmp.Or(p.Limit, operator.DefaultLimit), p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	items, err := reader.describeAll(page.Items...)
	return handler.Out{Body: client.EventPage{Items: items, NextCursor: page.NextCursor, SearchedTo: render.UTC(page.SearchedTo)}}, err
}

// maxPageReads bounds the queries that fill one page. Routers have about half of the rows at most.
const maxPageReads = 16

// findEvents returns a page without the routers' handled copies, unless the query names consumers or a key. match may be nil.
func (s *Handlers) findEvents(ctx context.Context, q operator.Query, match func(*mesh.Event) bool, limit int, cursor string) (page operator.Page, err error) {
	var rows []store.Row
	for range maxPageReads {
		if match != nil {
			page, err = operator.Schema(s.Schema).FindByPayload(ctx, s.DB, q, match, limit, cursor)
		} else {
			page, err = operator.Schema(s.Schema).Find(ctx, s.DB, q, limit-len(rows), cursor)
		}
		read := len(page.Items)
		if len(q.Consumers) == 0 && q.IdempotencyKey == "" {
			page.Items = slices.DeleteFunc(page.Items, func(r store.Row) bool { return handler.IsRouted(&r) })
		}
		rows = append(rows, page.Items...)
		cursor = page.NextCursor
		if err != nil || cursor == "" || len(page.Items) == read || match != nil { // a search of payloads has spent its time
			break
		}
	}
	page.Items = rows
	return page, err
}

func stringsOf[S ~string](list []S) (texts []string) {
	for _, s := range list {
		texts = append(texts, string(s))
	}
	return texts
}

// EnqueueEvent writes an event to the outbox. For a repeat, it returns the existing event.
func (s *Handlers) EnqueueEvent(ctx context.Context, r handler.In[client.EnqueueEventParams, client.EventNew]) (handler.Out, error) {
	b := r.Body
	if err := access.CheckConsumer(ctx, b.Consumer); err != nil {
		return handler.Out{}, err
	}
	payload, err := render.DecodePayload(b.Payload, b.PayloadBase64)
	if err != nil {
		return handler.Out{}, err
	}
	e := mesh.Event{
		Consumer: b.Consumer, Type: b.EventType, AggregateType: b.AggregateType, AggregateID: b.AggregateId, IdempotencyKey: b.IdempotencyKey,
		Payload: payload, ContentType: b.ContentType, Headers: b.Headers, TraceID: b.TraceId, MaxRetries: maxRetriesOf(b.MaxRetries), NotBefore: b.NotBefore,
	}
	var all []outbox.Written
	box := outbox.New(s.DB).WithSchema(s.Schema)
	err = box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) (err error) {
		if _, err := tx.Exec(ctx, `set transaction isolation level read committed; `+readcommitted.Settings); err != nil {
			return err
		}
		all, err = box.Write(ctx, tx, e)
		return err
	})
	if err != nil {
		return handler.Out{}, err
	}
	written := all[0]
	body := client.EventEnqueued{Record: EventDetailOf(eventOf((*store.Row)(&written.Row)), (*store.Row)(&written.Row)), Existing: written.Existed, Differs: written.Differs}
	body.Record.MaxRetries = s.Failures.Retries(b.Consumer, written.Row.MaxRetries)
	if written.Existed && written.Row.Status == outbox.StatusScheduled {
		return handler.Out{ETag: handler.ETag(operator.Version(store.Row(written.Row), nil)), Body: body}, nil
	}
	if written.Existed {
		// Return the existing event in full, with the ETag that an action on it needs.
		detail, tag, err := s.eventDetail(ctx, written.Row.ID)
		if err != nil {
			return handler.Out{}, err
		}
		body.Record = detail
		return handler.Out{ETag: tag, Body: body}, nil
	}
	return handler.Out{Status: 201, ETag: handler.ETag(operator.Version(store.Row(written.Row), nil)), Body: body}, nil
}

// GetEvent returns one event with its payload, attempts and failure records.
func (s *Handlers) GetEvent(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	detail, tag, err := s.eventDetail(ctx, r.Id)
	if err == nil {
		err = access.CheckScope(ctx, detail.Consumer)
	}
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: detail}, nil
}

// eventDetail returns an event with its attempts, failure records and dead letters, and its ETag. During a NATS outage
// it returns the data from Postgres, marked as incomplete.
func (s *Handlers) eventDetail(ctx context.Context, id string) (client.EventDetail, string, error) {
	optional, cancel := s.Snapshots.OptionalNATS(ctx, s.Mesh)
	defer cancel()
	var incomplete []string
	row, attempts, rec, err := s.Operator.Get(optional, id)
	if err != nil && problem.Outage(err) != nil {
		incomplete = append(incomplete, "the latest failure records")
		row, attempts, err = operator.Schema(s.Schema).Get(ctx, s.DB, id)
	}
	if err != nil {
		return client.EventDetail{}, "", err
	}
	dead, err := s.Failures.DeadLettersOf(optional, id)
	if err != nil && problem.Outage(err) == nil {
		return client.EventDetail{}, "", err
	}
	reader := s.eventReader(ctx)
	described, failure := reader.describeAll(row)
	if failure != nil {
		return client.EventDetail{}, "", failure
	}
	d := EventDetailOf(described[0], &row)
	if row.Status == outbox.StatusSkipped { // a skip does not stop a handler
		_, d.Running, _ = reader.explainer().Explain(&row, eventstate.StoredWait{})
	}
	d.Attempts = render.DeliveryLog(&row, attempts, rec)
	d.MarkedBy = render.EventMarkedBy(&row, rec)
	d.Records = s.failureRecords(id, rec)
	if scope := access.ActorOf(ctx).ScopeOf(access.ViewEvents); scope != nil { // a webhook endpoint may be another team's
		isOwners := func(name string) bool {
			return rec != nil && rec.Subscription == name || s.OwnsFailure(scope, name, row.Consumer)
		}
		d.Records = slices.DeleteFunc(d.Records, func(r client.FailureRecord) bool { return !isOwners(r.Subscription) })
		dead = slices.DeleteFunc(dead, func(l meshtype.DeadLetter) bool { return !isOwners(l.Subscription) })
	}
	d.Incomplete = incomplete
	if err != nil || incomplete != nil && s.Failures.Freshness().Stale {
		d.Incomplete = append(incomplete, "dead letters")
	}
	for _, l := range dead {
		d.DeadLetters = append(d.DeadLetters, int64(l.Seq))
	}
	if incomplete != nil { // no ETag: one built without the failure record would never match
		return d, "", nil
	}
	return d, handler.ETag(operator.Version(row, rec)), nil
}

// failureRecords returns an event's failure records: the owner's, which the caller has just read, and the other
// subscriptions' from the view.
func (s *Handlers) failureRecords(id string, owner *meshtype.Record) []client.FailureRecord {
	known, _ := s.Failures.Of(id)
	var list []client.FailureRecord
	if owner != nil {
		list = append(list, render.FailureRecord(owner))
	}
	for i := range known {
		if owner == nil || known[i].Subscription != owner.Subscription {
			list = append(list, render.FailureRecord(&known[i]))
		}
	}
	return list
}

// decideEvent applies op (replay, skip…) to an event if its ETag matches If-Match. It returns the event and its new
// ETag.
func (s *Handlers) decideEvent(ctx context.Context, id, ifMatch string, a operator.Action,
	op func(context.Context, string, operator.Action) (store.Row, error)) (client.EventDetail, string, error) {
	a.By = access.ActorOf(ctx).Name
	if access.CheckConsumer(ctx, command.BridgeConsumer) != nil { // the caller may not act on every consumer's events, so check this one's
		row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, id)
		if err == nil {
			err = access.CheckConsumer(ctx, row.Consumer)
		}
		if err != nil {
			return client.EventDetail{}, "", err
		}
	}
	if ifMatch != "" {
		a.Match = func(version string) error { return handler.CheckMatch(ifMatch, version) }
	}
	if _, err := op(ctx, id, a); err != nil {
		return client.EventDetail{}, "", err
	}
	return s.eventDetail(ctx, id)
}

// FailEvent marks an event as failed, as if its handler had failed.
func (s *Handlers) FailEvent(ctx context.Context, r handler.In[client.FailEventParams, client.FailAction]) (handler.Out, error) {
	a := operator.Action{Reason: r.Body.Reason, ErrorCode: r.Body.ErrorCode, ErrorMessage: r.Body.ErrorMessage}
	body, tag, err := s.decideEvent(ctx, r.Id, r.Params.IfMatch, a, s.Operator.Fail)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// DispatchEvent marks an event as handled.
func (s *Handlers) DispatchEvent(ctx context.Context, r handler.In[client.DispatchEventParams, client.Action]) (handler.Out, error) {
	body, tag, err := s.decideEvent(ctx, r.Id, r.Params.IfMatch, operator.Action{Reason: r.Body.Reason}, s.Operator.Dispatch)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// ReplayEvent delivers a failed or skipped event again.
func (s *Handlers) ReplayEvent(ctx context.Context, r handler.In[client.ReplayEventParams, client.ReplayAction]) (handler.Out, error) {
	a := operator.Action{Reason: r.Body.Reason, ResetRetries: r.Body.ResetRetries}
	body, tag, err := s.decideEvent(ctx, r.Id, r.Params.IfMatch, a, s.Operator.Replay)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// SkipEvent marks an event as skipped.
func (s *Handlers) SkipEvent(ctx context.Context, r handler.In[client.SkipEventParams, client.Action]) (handler.Out, error) {
	body, tag, err := s.decideEvent(ctx, r.Id, r.Params.IfMatch, operator.Action{Reason: r.Body.Reason}, s.Operator.Skip)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

func eventOf(r *store.Row) client.Event {
	message, _ := render.SplitStack(r.ErrorMessage) // drop a panic's stack trace here: the attempt shows it
	e := client.Event{
		Id: r.ID, Consumer: r.Consumer, EventType: r.Type, AggregateType: r.AggregateType, AggregateId: r.AggregateID, IdempotencyKey: r.IdempotencyKey,
		TraceId: r.TraceID, Status: eventStatusOf(r), RetryCount: r.RetryCount, MaxRetries: mesh.MaxRetries(r.MaxRetries), NextRetryAt: render.OptionalTime(r.NextRetryAt),
		ErrorCode: r.ErrorCode, ErrorMessage: message, LockedBy: r.LockedBy, LockedAt: render.OptionalTime(r.LockedAt), CreatedAt: r.CreatedAt.UTC(), UpdatedAt: r.UpdatedAt.UTC(),
		PublishedAt: render.OptionalTime(r.PublishedAt), DuplicateOf: r.DuplicateOf, Unowned: r.Unowned, SettledAt: render.OptionalTime(r.SettledAt), NotBefore: r.NotBefore.UTC(),
		ReplacedBy: r.ReplacedBy(), Replaces: r.Replaces(), Held: r.Held, HeldBy: r.HeldBy, State: stateAtRest(r), Tenant: tenant.Of(r.Headers),
	}
	if e.ReplacedBy != "" {
		e.DuplicateOf = "" // one column stores both ReplacedBy and DuplicateOf
	}
	return e
}

// stateAtRest returns the state of a row on which no handler runs.
func stateAtRest(r *store.Row) client.EventState {
	return client.EventState(eventstate.Of(r.Status, r.NextRetryAt != nil, false))
}

// EventDetailOf adds to an event the payload and headers of its row.
func EventDetailOf(e client.Event, r *store.Row) client.EventDetail {
	d := client.EventDetail{
		Id: e.Id, Consumer: e.Consumer, EventType: e.EventType, AggregateType: e.AggregateType, AggregateId: e.AggregateId, IdempotencyKey: e.IdempotencyKey,
		TraceId: e.TraceId, Status: e.Status, RetryCount: e.RetryCount, MaxRetries: e.MaxRetries, NextRetryAt: e.NextRetryAt,
		ErrorCode: e.ErrorCode, ErrorMessage: e.ErrorMessage, LockedBy: e.LockedBy, LockedAt: e.LockedAt, CreatedAt: e.CreatedAt, UpdatedAt: e.UpdatedAt,
		PublishedAt: e.PublishedAt, DuplicateOf: e.DuplicateOf, Unowned: e.Unowned, SettledAt: e.SettledAt, NotBefore: e.NotBefore, ContentType: r.ContentType, Headers: webhook.ShownHeaders(r.Headers),
		ReplacedBy: e.ReplacedBy, Replaces: e.Replaces, Held: e.Held, HeldBy: e.HeldBy, PublishedId: published.IDOf(&r.Event), OriginalId: handler.OriginalID(&r.Event),
		State: e.State, Running: e.Running, WaitReason: e.WaitReason, Tenant: e.Tenant, WrittenAt: e.WrittenAt,
	}
	if r.Headers[wire.CommandCopy] == "" { // any outbox may hold the copy, and only the command's page hides the fields of all
		d.Payload, d.PayloadBase64 = render.Payload(r.Payload, r.ContentType)
	}
	return d
}

// maxRetriesOf converts a request's maxRetries, in which 0 means no retries and nil means the default.
func maxRetriesOf(given *int) int {
	switch {
	case given == nil:
		return 0
	case *given == 0:
		return mesh.NoRetries
	}
	return *given
}
