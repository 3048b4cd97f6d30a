package trace

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/clip"
	"jetmesh/saga"
)

// sagas adds the sagas whose id, trace id or request id matches the traced id, and returns their number.
func (t *tracer) sagas(ctx context.Context) (int, error) {
	if t.onlyAggregate() { // a saga has none
		return len(t.addedSagas), nil
	}
	page, err := t.s.Sagas.List(ctx, saga.Filter{TraceID: t.id}, maxSagas, "")
	if err != nil {
		return 0, t.ignoreOutage(err, "the sagas")
	}
	if len(page.Items) == 0 {
		if page, err = t.s.Sagas.List(ctx, saga.Filter{RequestID: t.id}, maxSagas, ""); err != nil {
			return 0, t.ignoreOutage(err, "the sagas")
		}
	}
	if page.NextCursor != "" {
		t.markIncomplete(fmt.Sprintf("sagas beyond the latest %d", maxSagas))
	}
	ids := []string{}
	if t.mayBeRecord() && !t.addedSagas[t.id] {
		ids = append(ids, t.id)
	}
	for _, s := range page.Items {
		if s.ID != t.id && !t.addedSagas[s.ID] {
			ids = append(ids, s.ID)
		}
	}
	found := len(t.addedSagas)
	for _, id := range ids {
		d, err := t.s.Sagas.Get(ctx, id)
		switch {
		case errors.Is(err, saga.ErrNotFound):
		case err != nil:
			if fatal := t.ignoreOutage(err, "saga steps"); fatal != nil {
				return found, fatal
			}
		default:
			found++
			t.saga(&d)
		}
	}
	return found, nil
}

// maxSagaLookups limits the trace ids for which addWriterSagas looks up sagas.
const maxSagaLookups = 20

// addWriterSagas adds the sagas that wrote the events. A saga commits in the same transaction as its events, so its
// SettledAt equals their CreatedAt.
func (t *tracer) addWriterSagas(ctx context.Context, rows []store.Row) error {
	traces := map[string][]*store.Row{}
	for i := range rows {
		if r := &rows[i]; len(traces) < maxSagaLookups || traces[r.TraceID] != nil {
			traces[r.TraceID] = append(traces[r.TraceID], r)
		}
	}
	for id, events := range traces {
		page, err := t.s.Sagas.List(ctx, saga.Filter{TraceID: id, Outcome: saga.OutcomeCommitted}, maxSagas, "")
		if err != nil {
			return t.ignoreOutage(err, "the sagas that wrote events")
		}
		for _, s := range page.Items {
			wrote := false
			for _, r := range events {
				if r.CreatedAt.Equal(s.SettledAt) {
					t.writers[r.ID] = s.ID
					wrote = true
				}
			}
			if !wrote {
				continue
			}
			d, err := t.s.Sagas.Get(ctx, s.ID)
			if fatal := t.ignoreOutage(err, "saga steps"); fatal != nil {
				return fatal
			}
			if err == nil {
				t.saga(&d)
			}
		}
	}
	return nil
}

// saga adds a saga's start, its steps in the order in which they began, and then its outcome.
func (t *tracer) saga(d *saga.Detail) {
	t.addSubject(d.ID, "saga", "", d.Outcome == saga.OutcomeDead)
	t.addedSagas[d.ID] = true
	var items []orderedItem
	add := func(step, seq int, it traceItem) {
		it.SagaId = d.ID
		items = append(items, orderedItem{traceItem: it, position: [3]int{0, step, seq}})
	}
	add(stepWritten, 0, traceItem{At: d.CreatedAt.UTC(), Kind: "saga", Status: saga.OutcomeRunning, Summary: "saga " + d.Name + " began",
		Details: map[string]any{"name": d.Name, "outcome": d.Outcome, "traceId": d.TraceID, "attempts": d.Attempts}})
	for _, s := range d.StepList {
		text := fmt.Sprintf("step %d, %s, of saga %s", s.Seq, s.Code, d.Name)
		add(stepAttempt, s.Seq, traceItem{At: s.CreatedAt.UTC(), Kind: "saga-step", Status: saga.StepPending, Summary: text + ": called"})
		if s.State != saga.StepPending {
			add(stepSettled, -s.Seq, traceItem{At: s.UpdatedAt.UTC(), Kind: "saga-step", Status: s.State,
				Details: map[string]any{"step": s.Seq, "code": s.Code, "attempts": s.Attempts, "answered": s.Answered},
				Summary: text + ": " + s.State + reasonSuffix(s.Error)})
		}
	}
	if !d.SettledAt.IsZero() {
		add(stepSettled, 1, traceItem{At: d.SettledAt.UTC(), Kind: "settled", Status: d.Outcome, Summary: d.Outcome + reasonSuffix(d.Cause)})
	}
	t.add(items)
}

// reasonSuffix returns ": " and the first line of text, or "" if text is empty.
func reasonSuffix(text string) string {
	if text == "" {
		return ""
	}
	line, _, _ := strings.Cut(text, "\n")
	return ": " + clip.Text(line, 256)
}
