package trace

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/admin/internal/handler"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// maxSubscribers bounds the subscribers that a trace lists for one published event. Those that need attention come
// first.
const maxSubscribers = 20

// published adds the matching published events, and returns their number and the ids of their copies.
func (t *tracer) published(ctx context.Context) (n int, copies []string, err error) {
	events, err := t.findPublished(ctx)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == pgerrcode.InsufficientPrivilege {
		t.withheld = append(t.withheld, "published events: the database user may not read them")
		return 0, nil, nil
	}
	for i := range events {
		if e := &events[i]; t.subjects[e.ID] == "" {
			copies = append(copies, t.addPublished(e)...)
			n++
		}
	}
	return n, copies, t.ignoreOutage(err, "published events")
}

func (t *tracer) findPublished(ctx context.Context) (events []published.Event, err error) {
	log := published.Log{DB: t.s.DB, Schema: t.s.Schema}
	if t.mayBeRecord() {
		e, err := log.Get(ctx, t.id)
		if err == nil {
			events = append(events, e)
		} else if !errors.Is(err, outbox.ErrNotFound) {
			return nil, err
		}
	}
	for _, by := range t.selectors() {
		page, err := log.Find(ctx, by.published(), maxEvents, "")
		if err != nil {
			return nil, err
		}
		events = append(events, page.Items...)
		if page.NextCursor != "" {
			t.markIncomplete(fmt.Sprintf("published events beyond the latest %d", len(page.Items)))
		}
	}
	slices.Reverse(events) // events of one transaction have the same time, and keep this order
	return events, nil
}

// addPublished adds an event with one item for each subscriber, and returns the ids of its copies.
func (t *tracer) addPublished(e *published.Event) (copies []string) {
	summary, state := countsText(e, func(s published.State) string { return string(s) }), "no subscribers"
	if len(e.Subscribers) > 0 {
		state = string(e.Subscribers[0].State)
	}
	if e.Position == 0 {
		state = string(published.NotCopied)
	}
	details := map[string]any{
		"published": true, "eventType": e.Type, "aggregateType": e.AggregateType, "aggregateId": e.AggregateID, "traceId": e.TraceID,
		"state": state, "subscribers": summary,
	}
	if e.IdempotencyKey != "" {
		details["idempotencyKey"] = e.IdempotencyKey
	}
	what := fmt.Sprintf("published: %s of %s %s%s; ", e.Type, e.AggregateType, e.AggregateID, notDecoded(e.ContentType))
	items := []orderedItem{{
		traceItem: traceItem{At: e.CreatedAt.UTC(), Kind: "event", EventId: e.ID, Status: "published", Details: details, Summary: what + summary},
		wording: func(postponed bool) string {
			return what + countsText(e, func(s published.State) string { return listedState(s, postponed) })
		},
	}}
	if len(e.Subscribers) > maxSubscribers {
		t.markIncomplete(fmt.Sprintf("subscribers beyond %d for each published event", maxSubscribers))
	}
	for _, s := range e.Subscribers[:min(len(e.Subscribers), maxSubscribers)] {
		it := traceItem{At: e.CreatedAt.UTC(), Kind: "record", EventId: e.ID, Status: string(s.State), Details: map[string]any{"subscriber": s.Consumer},
			Summary: fmt.Sprintf("subscriber %s: %s", s.Consumer, s.State)}
		if s.CopyID != "" {
			it.Details["copyId"] = s.CopyID
			copies = append(copies, s.CopyID)
		}
		items = append(items, orderedItem{traceItem: it, wording: func(postponed bool) string {
			return fmt.Sprintf("subscriber %s: %s", s.Consumer, listedState(s.State, postponed))
		}})
	}
	t.addSubject(e.ID, "event", "", false)
	t.add(items)
	return copies
}

// writtenSummary describes how a row entered the outbox. A copy names its published event, unless that is in the trace.
func (t *tracer) writtenSummary(r *store.Row) string {
	what := fmt.Sprintf("%s of %s %s to %s", r.Type, r.AggregateType, r.AggregateID, r.Consumer)
	id := published.IDOf(&r.Event)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch original := handler.OriginalID(&r.Event); {
	case original != "":
		return "copied: " + what + notDecoded(r.ContentType) + ", from event " + original
	case id == "":
		return "written: " + what + notDecoded(r.ContentType)
	case t.subjects[id] != "":
		return "copied to " + r.Consumer
	}
	return "copied: " + what + notDecoded(r.ContentType) + ", from published event " + id
}

// notDecoded names a content type other than JSON, and returns "" otherwise.
func notDecoded(contentType string) string {
	media, _, _ := mime.ParseMediaType(contentType)
	if media == "" || media == mesh.DefaultContentType || media == mesh.ErasedContentType || strings.HasSuffix(media, "+json") {
		return ""
	}
	return " (" + media + ", not decoded)"
}
