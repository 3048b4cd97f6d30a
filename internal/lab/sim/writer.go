package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An event is what the oracle knows of one write. Its mark is unique, and is also its trace id, which its copies and
// whatever it causes inherit.
type event struct {
	payload
	outbox    *database
	consumer  string // empty for a published event
	kind      string // its type
	key       string
	tenant    string
	id        string
	written   time.Time
	committed time.Time // zero until then
	nth       int       // its place in the order of commits, if a line has written it; several commit at one instant
	notBefore time.Time
	early     time.Duration // how long before notBefore a fast database clock, or a later event, makes the event due
	void      string        // why nobody may get it
	refused   bool          // its writer got a TakenError
	tx        *openTx
	lockedBy  []*openTx // the transactions that have tried to cancel the debounced event
	cancelTx  *openTx   // the latest transaction that has cancelled the debounced event
	inOrder   []string  // the ordered consumers, and their types as "consumer type", that its outbox knew at its write
	parent    *event    // the handler of orders writes it when it handles the parent
}

// A payload tells handlers which event they have, and how to behave.
type payload struct {
	Mark      string `json:"mark"`
	Aggregate string `json:"aggregate"` // an order's id, or "type/id"
	Script    string `json:"script,omitempty"`
	Secret    string `json:"secret"`
	Edited    bool   `json:"edited,omitempty"`
}

func newPayload(mark, aggregate, script string) payload {
	return payload{Mark: mark, Aggregate: cmp.Or(aggregate, "1"), Script: script, Secret: "secret-" + mark + "-"}
}

// entered returns the earliest time at which a relay can have seen the event.
func (e *event) entered() time.Time {
	if due := e.notBefore.Add(-e.early); due.After(e.committed) {
		return due
	}
	return e.committed
}

// schedule gives the event a time, which the database compares with its own clock.
func (w *world) schedule(e *event, at time.Time) {
	e.notBefore = at
	e.early = max(w.settings.duration("skew"), 0)
}

func (e *event) message() mesh.Event {
	aggregateType, id := "order", e.Aggregate
	if other, otherID, found := strings.Cut(id, "/"); found {
		aggregateType, id = other, otherID
	}
	return mesh.Event{
		Consumer: e.consumer, Type: e.kind, AggregateType: aggregateType, AggregateID: id, IdempotencyKey: e.key,
		Payload: must(json.Marshal(e.payload)), TraceID: e.Mark, NotBefore: e.notBefore, Headers: e.headers(),
	}
}

// event returns nil if the history has not written the mark.
func (w *world) event(mark string) *event {
	if i := slices.IndexFunc(w.events, func(e *event) bool { return e.Mark == mark }); i >= 0 {
		return w.events[i]
	}
	return nil
}

// eventArguments are those of every line that writes an event.
const eventArguments = "type={type} agg={agg} in={outbox} tenant={tenant} script={script} key={key} after={delay} tx={tx} by={||sql}"

// write writes an event, or publishes it if the consumer is empty.
func (w *world) write(l line, consumer string) bool {
	e := &event{
		payload: newPayload(l.target(), l.arg("agg"), l.arg("script")), outbox: w.database(l.arg("in")), consumer: consumer,
		kind: "order." + cmp.Or(l.arg("type"), "created"), key: l.arg("key"), tenant: l.arg("tenant"), written: time.Now(), void: "its transaction has not committed",
	}
	if d := duration(l.arg("after")); d > 0 {
		w.schedule(e, time.Now().Add(d))
	}
	if e.Script == "write" && w.restorable != nil { // no relay would send the child
		e.Script = ""
	}
	w.events = append(w.events, e)
	if e.Script == "write" {
		w.events = append(w.events, childOf(e, w.database(w.settings["home"])))
	}
	var existed bool
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) (err error) {
		e.tx = tx.(*openTx)
		if l.arg("by") == "sql" {
			existed, err = e.writeBySQL(ctx, tx)
		} else {
			existed, err = e.writeByGo(ctx, tx)
		}
		if err == nil {
			w.checkKey(e, existed)
		}
		if err == nil && !e.refused {
			err = tx.QueryRow(ctx, selectInOrder).Scan(&e.inOrder)
		}
		return err
	}, func() {
		e.committed = time.Now()
		e.nth = 1 + len(filter(w.events, func(e *event) bool { return e.nth > 0 }))
		e.void = ""
		if existed {
			e.void = "its key was taken"
		} else if !e.notBefore.IsZero() {
			w.acted("scheduling")
		} else {
			w.noteReleases(e)
		}
		if e.outbox != w.databases[0] {
			w.acted("outboxes")
		}
	})
}

func (e *event) writeByGo(ctx context.Context, tx pgx.Tx) (existed bool, err error) {
	write := outbox.New(nil).Write
	if e.consumer == "" {
		write = outbox.New(nil).Publish
	}
	written, err := write(ctx, tx, e.message())
	e.refused = errors.As(err, new(*outbox.TakenError))
	if e.refused {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	e.id = written[0].Row.ID
	return written[0].Existed, nil
}

func (e *event) writeBySQL(ctx context.Context, tx pgx.Tx) (existed bool, err error) {
	m := e.message()
	function, args := `mesh.publish(`, []any{m.Type, m.AggregateID, string(m.Payload), m.IdempotencyKey, m.TraceID, pgtype.Timestamptz{Time: m.NotBefore, Valid: !m.NotBefore.IsZero()}}
	named := `, not_before => $6`
	if m.Consumer != "" {
		function = `mesh.schedule($6, $7, `
		args = append(args, m.Consumer)
		named = ""
	}
	if m.Consumer != "" && m.NotBefore.IsZero() {
		function = `mesh.write($6, `
		args = slices.Delete(args, 5, 6)
	}
	if m.Headers != nil {
		args = append(args, m.Headers)
		named += fmt.Sprint(", headers => $", len(args))
	}
	err = tx.QueryRow(ctx, `select r->>'id', (r->>'existed')::bool from `+function+`$1, 'order', $2, $3::text, idempotency_key => $4, trace_id => $5`+named+`) r`, args...).Scan(&e.id, &existed)
	return existed, err
}

// An openTx is a writer's transaction that spans lines.
type openTx struct {
	pgx.Tx
	committed []func()
	ended     bool
	lasts     span
}

type openTxs map[string]*openTx

// transact runs a writer's statement in the transaction that a line names, or else in one of its own. committed is called
// after the commit. A writer gives up if it has waited 3 s for a lock.
func (w *world) transact(l line, statement func(context.Context, pgx.Tx) error, committed func()) bool {
	db, ctx, open := w.database(l.arg("in")), within(3*time.Second), stateOf[openTxs](w)
	name := db.name + " " + l.arg("tx")
	if *open == nil {
		*open = openTxs{}
	}
	if (*open)[name] == nil {
		(*open)[name] = &openTx{Tx: must(db.pool.Begin(ctx)), lasts: span{from: time.Now()}}
	}
	tx := (*open)[name]
	tx.committed = append(tx.committed, committed)
	err := cmp.Or(statement(ctx, tx), ctx.Err()) // a statement may take its timeout for a refusal
	if err != nil {
		w.log.Info().Err(err).Msg("the writer rolls back")
	}
	if err != nil || l.arg("tx") == "" {
		w.endTx(name, err == nil)
	}
	return err == nil
}

func (w *world) endTx(name string, commit bool) bool {
	open := *stateOf[openTxs](w)
	tx := open[name]
	if tx == nil {
		return false
	}
	delete(open, name)
	if commit {
		tx.commit()
	} else {
		tx.rollBack()
	}
	return true
}

func (tx *openTx) rollBack() {
	_ = tx.Rollback(call()) // its connection may be closed
	tx.ended = true
	tx.lasts.end()
}

func (tx *openTx) commit() {
	check(tx.Commit(call()))
	tx.ended = true
	tx.lasts.end()
	for _, committed := range tx.committed {
		committed()
	}
}
