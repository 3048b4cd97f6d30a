package trace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
)

// rows finds the events whose id, aggregate id, trace id, idempotency key or webhook batch matches the traced id. It
// adds the given copies of published events.
func (t *tracer) rows(ctx context.Context, copies []string) (rows []store.Row, err error) {
	for _, by := range t.selectors() {
		page, err := operator.Schema(t.s.Schema).List(ctx, t.s.DB, by.written(), maxEvents, "")
		if err != nil {
			return nil, err
		}
		rows = append(rows, page.Items...)
		if page.NextCursor != "" {
			t.markIncomplete(fmt.Sprintf("events beyond the latest %d", maxEvents))
		}
	}
	ids, err := t.eventsOfBatch(t.natsCtx)
	if err != nil {
		return nil, err
	}
	if t.mayBeRecord() {
		ids = append(ids, t.id)
	}
	copies = slices.DeleteFunc(copies, func(id string) bool { return slices.ContainsFunc(rows, func(r store.Row) bool { return r.ID == id }) })
	if len(copies) > 0 && len(rows)+len(copies) > maxEvents {
		copies = copies[len(copies)-max(maxEvents-len(rows), 0):]
		t.markIncomplete(fmt.Sprintf("events beyond the latest %d", maxEvents))
	}
	for _, id := range append(ids, copies...) {
		row, _, err := operator.Schema(t.s.Schema).Get(ctx, t.s.DB, id)
		if err == nil {
			rows = append(rows, row)
		} else if !errors.Is(err, outbox.ErrNotFound) {
			return nil, err
		}
	}
	if rows, err = t.withTapCopies(ctx, rows); err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r store.Row) bool { return handler.IsRouted(&r) && r.ID != t.id && r.IdempotencyKey != t.id })
	slices.SortFunc(rows, func(a, b store.Row) int { return cmp.Compare(b.Seq, a.Seq) })
	rows = slices.CompactFunc(rows, func(a, b store.Row) bool { return a.Seq == b.Seq })
	if !access.ActorOf(ctx).May(access.ViewCommands) { // drop events that carry commands; Trace reports that commands are withheld
		rows = slices.DeleteFunc(rows, func(r store.Row) bool { return access.CarriesCommands(r.Consumer) })
	}
	return rows[:min(len(rows), maxEvents)], nil
}

// withTapCopies adds the taps' copies of the rows that were found by id or key. A search by aggregate or trace finds
// the copies itself.
func (t *tracer) withTapCopies(ctx context.Context, rows []store.Row) ([]store.Row, error) {
	all := t.s.Snapshots.Peek().Taps
	for i := 0; i < len(rows) && len(rows) < maxEvents; i++ {
		if rows[i].AggregateID == t.id || rows[i].TraceID == t.id {
			continue
		}
		for _, consumer := range all.Of(rows[i].Consumer) {
			row, _, err := operator.Schema(t.s.Schema).Get(ctx, t.s.DB, taps.CopyID(uuid.MustParse(rows[i].ID), consumer).String())
			if err == nil {
				rows = append(rows, row)
			} else if !errors.Is(err, outbox.ErrNotFound) {
				return nil, err
			}
		}
	}
	return rows, nil
}

// events adds each event's history.
func (t *tracer) events(ctx context.Context, rows []store.Row) error {
	if _, fresh := t.s.Failures.Of(""); len(rows) > 0 && fresh.Stale {
		t.markIncomplete("the latest failure records and dead letters")
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrency)
	for i := range rows {
		g.Go(func() error { return t.event(ctx, &rows[i]) })
	}
	return g.Wait()
}

func (t *tracer) event(ctx context.Context, r *store.Row) error {
	var items []orderedItem
	defer func() { t.add(items) }()
	add := func(chain string, place [3]int, at time.Time, it traceItem) {
		it.At = at.UTC()
		it.EventId = r.ID
		items = append(items, orderedItem{traceItem: it, chain: chain, position: place})
	}
	details := map[string]any{"consumer": r.Consumer, "eventType": r.Type, "aggregateType": r.AggregateType, "aggregateId": r.AggregateID, "traceId": r.TraceID, "status": r.Status}
	if r.IdempotencyKey != "" {
		details["idempotencyKey"] = r.IdempotencyKey
	}
	if id := published.IDOf(&r.Event); id != "" {
		details["publishedId"] = id
	}
	if id := handler.OriginalID(&r.Event); id != "" {
		details["originalId"] = id
	}
	if r.Status == outbox.StatusFailed && r.NextRetryAt != nil {
		details["nextRetryAt"] = r.NextRetryAt.UTC()
	}
	add("", [3]int{0, stepWritten}, r.CreatedAt, traceItem{Kind: "event", SagaId: t.writers[r.ID], Status: outbox.StatusPending, Details: details,
		Summary: t.writtenSummary(r)})
	if r.PublishedAt != nil && (!r.Unowned || r.StreamSeq > 0) { // an event without an owner needs no message
		add("", [3]int{0, stepPublished}, *r.PublishedAt, traceItem{Kind: "published", Status: outbox.StatusDispatching, Summary: "sent to NATS"})
	}
	_, attempts, err := operator.Schema(t.s.Schema).Get(ctx, t.s.DB, r.ID)
	if errors.Is(err, outbox.ErrNotFound) {
		return nil // the event was purged since the search
	}
	if fatal := t.ignoreOutage(err, "the delivery log"); fatal != nil {
		return fatal
	}
	records, _ := t.s.Failures.Of(r.ID)
	var owners *meshtype.Record
	for i := range records {
		if t.chain(records[i].Subscription) == "" && (owners == nil || records[i].UpdatedAt.After(owners.UpdatedAt)) {
			owners = &records[i]
		}
	}
	for _, a := range render.DeliveryLog(r, attempts, owners) {
		if a.OmittedBefore > 0 {
			add("", [3]int{a.Generation, stepAttempt, a.Attempt}, a.StartedAt, omittedAttempts(&a, ""))
		}
		details := map[string]any{"generation": a.Generation, "attempt": a.Attempt, "instance": a.Instance, "durationMs": a.DurationMs}
		if earlier := action.RepeatOf(a.ErrorMessage); earlier != "" && a.ErrorCode == "" {
			details["repeatOf"] = earlier
		}
		add("", [3]int{a.Generation, stepAttempt, a.Attempt}, a.StartedAt, traceItem{Kind: "attempt", Status: a.Outcome, Details: details,
			Summary: attemptSummary(a.Attempt, a.Generation, a.ErrorCode, a.ErrorMessage)})
	}
	if r.Held {
		it := traceItem{Kind: "record", Status: outbox.StatusPending, Summary: "held: its release is under way", Details: map[string]any{"held": true}}
		it.Details[displayText] = "waiting: its release is under way"
		if r.HeldBy != "" {
			it.Summary = "held behind event " + r.HeldBy + ": replay or skip that event"
			it.Details[displayText] = "waiting behind event " + r.HeldBy + ": replay or skip that event"
			it.Details["heldBy"] = r.HeldBy
		}
		add("", [3]int{r.Generation, stepSettled}, r.UpdatedAt, it)
	}
	if r.SettledAt != nil && (r.Status == outbox.StatusDispatched || r.Status == outbox.StatusSkipped) {
		it := traceItem{Kind: "settled", Status: r.Status, Summary: stateOfStatus(r.Status, false)}
		if r.Unowned {
			it.Summary = "delivered to taps only: no owner has handled it"
			it.Details = map[string]any{"unowned": true}
		}
		if by := r.ReplacedBy(); by != "" {
			it.Details = map[string]any{"replacedBy": by, displayText: "replaced by the edited copy " + by}
		}
		if by := render.EventMarkedBy(r, owners); by != "" {
			it.Details = map[string]any{"markedBy": by, displayText: "marked as handled by " + by}
		}
		add("", [3]int{r.Generation, stepSettled}, *r.SettledAt, it)
	}
	t.addSubject(r.ID, "event", "", r.RetryCount > 0)
	for i := range records {
		rec := &records[i]
		t.addSubject(r.ID, "event", rec.DecisionID, rec.RetryCount > 0)
		chain := t.chain(rec.Subscription)
		it := traceItem{Kind: "record", Subscription: rec.Subscription, Status: rec.Status,
			Details: map[string]any{"generation": rec.Generation, "retryCount": rec.RetryCount, "exhausted": rec.Exhausted},
			Summary: fmt.Sprintf("%s%s after %s%s", stateOfStatus(rec.Status, rec.Exhausted), generationSuffix(rec.Generation), quantity.Of(rec.RetryCount, "failed attempt"), errorSuffix(rec.ErrorCode, rec.ErrorMessage))}
		if rec.Status == meshtype.RecordStarted { // the attempts have the errors
			it.Details[displayText] = fmt.Sprintf("waiting%s after %s", generationSuffix(rec.Generation), quantity.Of(rec.RetryCount, "failed attempt"))
		}
		if chain == "" && r.ReplacedBy() != "" {
			it.Details[displayText] = "replaced after " + quantity.Of(rec.RetryCount, "failed attempt")
		}
		if rec.Status == meshtype.RecordFailed && !rec.NextRetryAt.IsZero() {
			it.Details["nextRetryAt"] = rec.NextRetryAt.UTC()
			if chain == "" {
				delete(details, "nextRetryAt") // the owner's failure record already shows the retry time
			}
		}
		if rec.DecidedBy != "" || rec.Reason != "" {
			it.Details["decidedBy"] = rec.DecidedBy
			it.Details["reason"] = rec.Reason
		}
		if rec.DecisionID != "" && rec.DecisionID != operator.OpReplace {
			it.Details["jobId"] = rec.DecisionID
		}
		add(chain, [3]int{rec.Generation, stepRecord}, rec.UpdatedAt, it)
		if chain == "" {
			continue // the owner's attempts were added from the delivery log
		}
		for _, a := range render.Attempts(rec.Attempts, rec.RetryCount) {
			if a.OmittedBefore > 0 {
				add(chain, [3]int{0, stepAttempt, a.Attempt}, a.StartedAt, omittedAttempts(&a, rec.Subscription))
			}
			add(chain, [3]int{0, stepAttempt, a.Attempt}, a.StartedAt, traceItem{Kind: "attempt", Subscription: rec.Subscription, Status: a.Outcome,
				Summary: attemptSummary(a.Attempt, 0, a.ErrorCode, a.ErrorMessage)})
		}
	}
	dead, err := t.s.Failures.DeadLettersOf(t.natsCtx, r.ID)
	for _, d := range dead {
		add(t.chain(d.Subscription), [3]int{d.Generation, stepDead}, d.DiedAt, traceItem{Kind: "dead-letter", Subscription: d.Subscription, Status: outbox.StatusFailed,
			Details: map[string]any{"seq": d.Seq, "generation": d.Generation, "retryCount": d.RetryCount},
			Summary: fmt.Sprintf("stored as dead letter %d%s", d.Seq, errorSuffix(d.ErrorCode, d.ErrorMessage))})
	}
	if fatal := t.ignoreOutage(err, "dead letters"); fatal != nil {
		return fatal
	}
	if r.StreamSeq <= 0 {
		return nil
	}
	msg, generation, err := t.message(t.natsCtx, r)
	if msg != nil {
		add("", [3]int{generation, stepPublished}, msg.Time, traceItem{Kind: "message", Details: map[string]any{"seq": msg.Sequence, "subject": msg.Subject, "generation": generation},
			Summary: fmt.Sprintf("stored as message %d on %s", msg.Sequence, msg.Subject)})
	}
	return t.ignoreOutage(err, "the events stream")
}

// omittedAttempts returns the item for the attempts that are missing before one.
func omittedAttempts(next *client.Attempt, subscription string) traceItem {
	return traceItem{Kind: "record", Subscription: subscription, Details: map[string]any{"omitted": next.OmittedBefore},
		Summary: quantity.Phrase(next.OmittedBefore, "failed attempt is", "failed attempts are") + " not kept"}
}

// chain returns the key under which a subscription's trace items keep their causal order: its name for a webhook
// queue, and "" for an owner.
func (t *tracer) chain(subscription string) string {
	if t.s.Failures.IsQueue(subscription) {
		return subscription
	}
	return ""
}

// message reads an event's message from the stream. It returns nil if the stream no longer has it.
func (t *tracer) message(ctx context.Context, r *store.Row) (*jetstream.RawStreamMsg, int, error) {
	m := t.s.Mesh
	stream, err := m.JetStream().Stream(ctx, m.Names.EventsStream())
	if err != nil {
		return nil, 0, fmt.Errorf("mesh: open stream %s: %w", m.Names.EventsStream(), err)
	}
	msg, err := streamread.Head(ctx, stream, uint64(r.StreamSeq))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, 0, nil // the message was removed from the stream after its owner acked it
	}
	if err != nil {
		return nil, 0, fmt.Errorf("mesh: read message %d: %w", r.StreamSeq, err)
	}
	for _, e := range wire.EventsOf(msg.Header, msg.Data) {
		if e.ID == r.ID {
			return msg, e.Generation, nil
		}
	}
	return nil, 0, nil // the stream was recreated, and another event has this sequence
}

func errorSuffix(code, message string) string {
	switch {
	case code == "": // a successful attempt may have a message without an error code
		return reasonSuffix(message)
	case message == "":
		return ": " + code
	}
	return ": " + code + reasonSuffix(message)
}
