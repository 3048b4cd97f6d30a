package trace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/outbox/store"
)

// These constants limit the size of one trace. A trace keeps the latest events, commands and sagas and the earliest
// items, and is marked incomplete if it exceeds a limit.
const (
	maxEvents      = 200
	maxCommands    = 200
	maxSagas       = 50
	maxItems       = 5_000
	maxConcurrency = 16 // lookups that one trace runs at once
)

// Handlers has the trace operation.
type Handlers struct {
	*handler.Deps
	Snapshots *snapshot.Cache
}

// A tracer collects the history of one id.
type tracer struct {
	reading
	s *Handlers
	// natsCtx ends before the request does, so that a slow NATS leaves time for Postgres.
	natsCtx context.Context

	mu         sync.Mutex
	items      []orderedItem
	incomplete []string
	withheld   []string // parts that the caller may not view

	subjects   map[string]string // kind of each record found, by id: event, command or saga
	jobs       map[string]bool   // ids of the jobs that changed any of the records
	failed     map[string]bool   // ids of records that ever failed
	writers    map[string]string // id of the saga that wrote each event, by event id
	addedSagas map[string]bool   // ids of the sagas that are already in the trace
	since      time.Time         // time of the oldest item
}

type traceItem = struct {
	At           time.Time              `json:"at"`
	CommandId    string                 `json:"commandId,omitempty,omitzero"`
	Details      map[string]interface{} `json:"details,omitempty,omitzero"`
	EventId      string                 `json:"eventId,omitempty,omitzero"`
	Kind         client.TraceItemsKind  `json:"kind"`
	SagaId       string                 `json:"sagaId,omitempty,omitzero"`
	Status       string                 `json:"status,omitempty,omitzero"`
	Subscription string                 `json:"subscription,omitempty,omitzero"`
	Summary      string                 `json:"summary"`
}

// An orderedItem is an item with its causal position. It sorts after the item that caused it, even if their clocks
// disagree.
type orderedItem struct {
	traceItem
	sortTime time.Time
	chain    string  // the item's subscription; "" for the owner and the outbox
	position [3]int  // generation, step and attempt
	wording  wording // optional
}

// These are the steps of an event within one generation, in order.
const (
	stepWritten = iota
	stepPublished
	stepAttempt
	stepRecord
	stepDead
	stepSettled
)

// Trace returns the timeline of one id. It lists the sources that were unavailable, and returns the rest.
func (s *Handlers) Trace(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	return s.trace(ctx, reading{id: r.Id})
}

func (s *Handlers) trace(ctx context.Context, as reading) (handler.Out, error) {
	t := &tracer{s: s, reading: as, subjects: map[string]string{}, jobs: map[string]bool{}, failed: map[string]bool{}, writers: map[string]string{}, addedSagas: map[string]bool{}}
	var cancel context.CancelFunc
	t.natsCtx, cancel = s.Snapshots.OptionalNATS(ctx, s.Mesh)
	defer cancel()
	published, copies, err := t.published(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	rows, err := t.rows(ctx, copies)
	if fatal := t.ignoreOutage(err, "the outbox"); fatal != nil {
		return handler.Out{}, fatal
	}
	maySagas := t.may(ctx, access.ViewSagas, "sagas")
	if maySagas {
		if err := t.addWriterSagas(ctx, rows); err != nil {
			return handler.Out{}, err
		}
	}
	if err := t.events(ctx, rows); err != nil {
		return handler.Out{}, err
	}
	scheduled, err := t.scheduled(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	commands, sagas, flows := 0, 0, 0
	if t.may(ctx, access.ViewCommands, "commands") {
		if commands, err = t.commands(t.natsCtx); err != nil {
			return handler.Out{}, err
		}
	}
	if maySagas {
		if sagas, err = t.sagas(ctx); err != nil {
			return handler.Out{}, err
		}
		if flows, err = t.flows(ctx, rows); err != nil {
			return handler.Out{}, err
		}
	}
	if len(rows) == 0 && published == 0 && scheduled == 0 && commands == 0 && sagas == 0 && flows == 0 {
		if len(t.incomplete) > 0 {
			return handler.Out{}, fmt.Errorf("%w: nothing was found, and these could not be searched: %s", problem.ErrUnavailable, strings.Join(t.incomplete, ", "))
		}
		return handler.Out{}, notFound(t.id, t.withheld)
	}
	if err := t.addRelated(t.natsCtx, rows); err != nil {
		return handler.Out{}, err
	}
	slices.SortStableFunc(t.items, func(a, b orderedItem) int { return a.sortTime.Compare(b.sortTime) })
	if len(t.items) > maxItems {
		t.items = t.items[:maxItems]
		t.markIncomplete(fmt.Sprintf("all but the first %d items", maxItems))
	}
	t.incomplete = append(t.incomplete, t.withheld...)
	slices.Sort(t.incomplete)
	answer := client.Trace{Id: t.id, Items: make([]traceItem, len(t.items)), Incomplete: slices.Compact(t.incomplete)}
	for i := range t.items {
		answer.Items[i] = t.items[i].shown()
	}
	return handler.Out{Body: answer}, nil
}

// addRelated adds items related to the records found, beyond their own history.
func (t *tracer) addRelated(ctx context.Context, rows []store.Row) error {
	t.since = t.items[0].At
	for i := range t.items {
		if at := t.items[i].At; at.Before(t.since) {
			t.since = at
		}
	}
	if t.may(ctx, access.ViewAudit, "operator actions") {
		if err := t.actions(ctx); err != nil {
			return err
		}
	}
	if t.may(ctx, access.ViewEndpoints, "webhook deliveries") {
		if err := t.deliveries(ctx, rows); err != nil {
			return err
		}
	}
	if err := t.states(ctx, rows); err != nil {
		return err
	}
	if t.may(ctx, access.ViewRules, "notifications") {
		return t.notifications(ctx)
	}
	return nil
}

// may reports whether the caller has a permission. If not, it lists part as withheld.
func (t *tracer) may(ctx context.Context, permission, part string) bool {
	ok := access.ActorOf(ctx).May(permission)
	if !ok {
		t.withheld = append(t.withheld, fmt.Sprintf("%s: the token lacks the permission %s", part, permission))
	}
	return ok
}

// add appends the items of one record. It sets their sort times so that each chain stays in causal order.
func (t *tracer) add(items []orderedItem) {
	slices.SortStableFunc(items, func(a, b orderedItem) int {
		return cmp.Or(cmp.Compare(a.chain, b.chain), slices.Compare(a.position[:], b.position[:]))
	})
	for i := range items {
		it := &items[i]
		it.sortTime = it.At
		if i > 0 && items[i-1].chain == it.chain && items[i-1].sortTime.After(it.sortTime) {
			it.sortTime = items[i-1].sortTime
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.items = append(t.items, items...)
}

func (t *tracer) markIncomplete(what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.incomplete = append(t.incomplete, what)
}

// ignoreOutage marks a part of the trace as incomplete, and returns nil, if err is an outage. It returns other errors.
func (t *tracer) ignoreOutage(err error, what string) error {
	if err != nil && problem.Outage(err) != nil {
		t.markIncomplete(what)
		return nil
	}
	return err
}

// TraceAnyForm is Trace for the first reading of the id that finds something. The answer has that reading's id.
func (s *Handlers) TraceAnyForm(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	var missing error
	for _, as := range readingsOf(r.Id) {
		answer, err := s.trace(ctx, as)
		switch {
		case errors.Is(err, problem.ErrUnavailable):
			missing = err
		case errors.Is(err, problem.ErrNotFound):
			missing = cmp.Or(missing, err)
		default:
			return answer, err
		}
	}
	return handler.Out{}, missing
}
