package sim

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// debouncing writes and publishes events that replace each other. The rules of all events do the rest: nobody gets a
// replaced event, or any before its time, and everybody gets the last.
var debouncing = feature{
	name: "debouncing",
	ops:  []op{{"debounce {new} to={recipient} agg={||2} in={outbox} script={script} tx={tx} by={||sql}", 10, debounce}},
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
	latest := *stateOf[debounced](w)
	earlier := filter(w.events, func(o *event) bool {
		return o != e && !latest[o].IsZero() && o.outbox == e.outbox && o.consumer == e.consumer && o.Aggregate == e.Aggregate
	})
	for _, o := range earlier {
		if o.id == e.id && (o.void == "" || o.committed.IsZero() && w.isOpen(o)) {
			before = o
		}
	}
	if replaced != (before != nil) {
		w.fail("debounce", "writer", "%s is told replaced=%t, with the id %s", e.Mark, replaced, e.id)
	}
	if slices.ContainsFunc([]string{"erase", "give-up", "drop-scheduled", "reschedule", "skew"}, w.history.has) {
		return before
	}
	for _, o := range earlier {
		if o != before && o.void == "" && time.Until(o.notBefore) > time.Second && !w.isReplaced(o) {
			w.fail("debounce", "writer", "%s has not replaced %s, which waits until %s", e.Mark, o.Mark, w.clock(o.notBefore))
		}
	}
	return before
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
		const call = `select r->>'id', (r->>'replaced')::bool from mesh.debounce($1, $2, $3, 'order', $4, $5::text, at_most => $6, trace_id => $7) r`
		err = tx.QueryRow(ctx, call, quiet, m.Consumer, m.Type, m.AggregateID, string(m.Payload), quietAtMost, m.TraceID).Scan(&e.id, &replaced)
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
