package sim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// debouncing writes and publishes events that replace each other. The rules of all events do the rest: nobody gets a
// replaced or cancelled event, or any before its time, and everybody gets the last.
var debouncing = feature{
	name: "debouncing",
	ops: []op{
		{"debounce {new} to={recipient} agg={||2|cart/1} in={outbox} script={script} tx={tx} by={||sql}", 10, debounce},
		{"cancel-debounced {mark} tx={tx} by={|sql}", 3, cancelDebounced},
	},
	situations: []situation{{name: "quieting", lines: "debounce {new} to={recipient} agg={agg} in={outbox}; wait {10ms|2s|3900ms}"}},
	next:       map[string]string{"quieting": "debounce debounce cancel-debounced"},
}

const (
	quiet       = 4 * time.Second
	quietAtMost = 9 * time.Second
)

// debounced has the latest time of each debounced event.
type debounced map[*event]time.Time

// recipient returns the consumer that a line names, or "" for a published event.
func recipient(l line) string {
	return map[string]string{"": "orders", "orders": "orders", "mail": "mail"}[l.arg("to")]
}

func debounce(w *world, l line) bool {
	latest := stateOf[debounced](w)
	if *latest == nil {
		*latest = debounced{}
	}
	e := &event{
		payload: newPayload(l.target(), l.arg("agg"), l.arg("script")), outbox: w.database(l.arg("in")), consumer: recipient(l),
		kind: eventTypes[0], written: time.Now(), notBefore: time.Now().Add(quiet), void: "its transaction has not committed",
	}
	if e.Script == "write" {
		e.Script = ""
	}
	w.events = append(w.events, e)
	var before *event
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		replaced, err := e.debounce(ctx, tx, l.arg("by") == "sql")
		if err != nil {
			return err
		}
		(*latest)[e] = e.written.Add(quietAtMost)
		before = w.checkReplacement(e, replaced)
		if before != nil {
			(*latest)[e] = (*latest)[before]
		}
		if (*latest)[e].Before(e.notBefore) {
			e.notBefore = (*latest)[e]
		}
		return nil
	}, func() {
		e.committed = time.Now()
		e.void = ""
		if before != nil {
			before.void = "it was replaced by " + e.Mark
		}
	}) && before != nil
}

// checkReplacement returns the event that e has replaced. It must have replaced one that is certainly still waiting.
func (w *world) checkReplacement(e *event, replaced bool) (before *event) {
	earlier := filter(w.debouncedLike(e), func(o *event) bool { return o != e })
	for _, o := range earlier {
		if o.id == e.id && (o.void == "" || o.committed.IsZero() && w.isOpen(o)) {
			before = o
		}
	}
	w.checks("debounce", false, e.Mark)
	if replaced != (before != nil) {
		w.fail("debounce", "writer", "%s is told replaced=%t, with the id %s", e.Mark, replaced, e.id)
	}
	for _, o := range earlier {
		waits := o.void == "" && time.Until(o.notBefore.Add(-o.early)) > time.Second+w.settings.duration("skew").Abs()
		if waits && w.checks("debounce", w.isExcused(o), e.Mark, o.Mark) && o != before && !w.isReplaced(o) && (o.cancelTx == nil || o.cancelTx.ended) {
			w.fail("debounce", "writer", "%s has not replaced %s, which waits until %s", e.Mark, o.Mark, w.clock(o.notBefore))
		}
	}
	return before
}

// noteReleases notes that a later event may have ended the wait of its aggregate's debounced events.
func (w *world) noteReleases(later *event) {
	for o := range *stateOf[debounced](w) {
		related := o.consumer == later.consumer || o.consumer == "" || later.consumer == ""
		if related && o.outbox == later.outbox && o.Aggregate == later.Aggregate && len(later.inOrder) > 0 {
			o.early = max(o.early, time.Until(o.notBefore)+max(w.settings.duration("skew"), 0))
		}
	}
}

// isReleasable reports whether e is debounced, and no other transaction can have locked it.
func (w *world) isReleasable(e *event) bool {
	touched := len(e.lockedBy) > 0 || slices.ContainsFunc(w.events, func(o *event) bool { return o != e && o.id == e.id && o.committed.IsZero() })
	return !(*stateOf[debounced](w))[e].IsZero() && !touched
}

// debouncedLike returns the debounced events with e's outbox, recipient and aggregate.
func (w *world) debouncedLike(e *event) []*event {
	latest := *stateOf[debounced](w)
	return filter(w.events, func(o *event) bool {
		return !latest[o].IsZero() && o.outbox == e.outbox && o.consumer == e.consumer && o.Aggregate == e.Aggregate
	})
}

// cancelDebounced cancels by the recipient and the aggregate of a mark. Exactly their waiting events must go.
func cancelDebounced(w *world, l line) bool {
	e := w.event(l.target())
	if e == nil {
		return false
	}
	var cancelled []*event
	return w.transact(line{l.verb(), "in=" + e.outbox.name, "tx=" + l.arg("tx")}, func(ctx context.Context, tx pgx.Tx) error {
		like := w.debouncedLike(e)
		for _, o := range like {
			o.lockedBy = append(o.lockedBy, tx.(*openTx))
		}
		waiting, err := lockWaiting(ctx, tx, e.consumer, like)
		if err != nil {
			return err
		}
		m, n := e.message(), 0
		m.Type = eventTypes[0]
		if l.arg("by") == "sql" {
			err = tx.QueryRow(ctx, `select mesh.cancel_debounced($1, $2, $3, $4)`, m.Consumer, m.Type, m.AggregateType, m.AggregateID).Scan(&n)
		} else {
			n, err = outbox.New(nil).CancelDebounced(ctx, tx, m)
		}
		if err != nil {
			return err
		}
		if n != len(waiting) {
			w.fail("debounce", "writer", "a cancel like %s has deleted %d events, but %d were waiting", e.Mark, n, len(waiting))
		}
		cancelled = filter(like, func(o *event) bool { return slices.Contains(waiting, o.id) })
		for _, o := range cancelled {
			o.cancelTx = tx.(*openTx)
		}
		return nil
	}, func() {
		for _, o := range cancelled {
			o.void = cmp.Or(o.void, "it was cancelled")
		}
	}) && len(cancelled) > 0
}

// lockWaiting returns the ids of those events that the relay has not moved, and keeps it from moving them.
func lockWaiting(ctx context.Context, tx pgx.Tx, consumer string, events []*event) ([]string, error) {
	table := "scheduled"
	if consumer == "" {
		table = "topic_scheduled"
	}
	var ids []string
	for _, e := range events {
		ids = append(ids, e.id)
	}
	rows, _ := tx.Query(ctx, `select id::text from mesh.`+table+` where id::text = any($1) for update`, ids) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// isOpen reports whether the transaction that has written e may still commit.
func (w *world) isOpen(e *event) bool { return e.tx != nil && !e.tx.ended }

// isReplaced reports whether an open transaction has replaced e.
func (w *world) isReplaced(e *event) bool {
	return slices.ContainsFunc(w.events, func(o *event) bool { return o.id == e.id && o.written.After(e.written) && w.isOpen(o) })
}

func (e *event) debounce(ctx context.Context, tx pgx.Tx, bySQL bool) (replaced bool, err error) {
	e.tx = tx.(*openTx)
	m := e.message()
	if bySQL {
		const call = `select r->>'id', (r->>'replaced')::bool from mesh.debounce($1, $2, $3, $8, $4, $5::text, at_most => $6, trace_id => $7) r`
		err = tx.QueryRow(ctx, call, quiet, m.Consumer, m.Type, m.AggregateID, string(m.Payload), quietAtMost, m.TraceID, m.AggregateType).Scan(&e.id, &replaced)
		return replaced, err
	}
	m.NotBefore = time.Time{}
	m.Debounce = mesh.Debounce{Quiet: quiet, AtMost: quietAtMost}
	write := outbox.New(nil).Write
	if e.consumer == "" {
		write = outbox.New(nil).Publish
	}
	written, err := write(ctx, tx, m)
	if err != nil {
		return false, err
	}
	e.id = written[0].Row.ID
	return written[0].Replaced, nil
}
