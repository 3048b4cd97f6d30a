package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/outbox/readmodel"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// BatchHandler is [Handler] for a handler that takes a batch.
func BatchHandler[T, Tx any](db *DB[Tx], fn func(context.Context, Tx, mesh.Batch[T]) error) func(context.Context, mesh.Batch[T]) error {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, b mesh.Batch[T]) error {
		attempts := make([]handlerdb.Recall, len(b))
		for i := range b {
			attempts[i] = handlerdb.RecallOf(b[i].Context())
			db.noteIfSuperseded(&b[i].Event, b[i].Note)
			handlerdb.BeforeNote(b[i].Context())
		}
		notes := notesOf(db.Schema, b)
		var unnoted []Note
		var found foundNotes
		afterInsert := func(conn anydriver.Conn, fresh []Note) (err error) {
			for i := range b {
				if err := handlerdb.AfterNote(ctx, b[i].Context()); err != nil {
					return err
				}
			}
			if len(fresh) < len(b) {
				found, err = readFound(ctx, conn, notesBesides(db.Schema, b, fresh)...)
			}
			return err
		}
		splittable, err := db.onceAll(ctx, notes, attempts, afterInsert, func(tx Tx, conn anydriver.Conn, fresh []Note, run readmodel.Run) error {
			if slices.ContainsFunc(b, func(d mesh.BatchDelivery[T]) bool { return handlerdb.IsWithdrawn(d.Context()) }) {
				return errWithdrawn
			}
			fresh, err := passFences(ctx, db, conn, b, fresh)
			if err != nil {
				return err
			}
			ctx, err := setBatchApart(ctx, conn, b, fresh)
			if err != nil {
				return err
			}
			unnoted = fresh
			events := slices.DeleteFunc(withNotes(b, fresh), func(d mesh.BatchDelivery[T]) bool {
				superseded := !run.Takes(&d.Event)
				if superseded {
					d.Note(readmodel.Superseded)
				}
				return superseded
			})
			if len(events) == 0 {
				return nil
			}
			return undoIfFailed(ctx, conn, b, fn(ctx, tx, events))
		})
		inserted := eventsOf(unnoted)
		second := eventsOf(secondNotes(unnoted))
		for i, d := range b {
			switch e := &b[i].Event; {
			case !splittable || errors.Is(err, errWithdrawn):
				d.Fail(err)
			case err != nil:
			case handlerdb.FollowsEarlyCommit(d.Context()) && !inserted[e]:
				d.Fail(errStillNoted)
			default:
				n := noteOf(d.Context(), db.Schema, d.Subscription, e)
				n.second = second[e]
				n.report(d.Context(), inserted[e], found)
			}
		}
		return err
	}
}

// setBatchApart is [Note.setApart] for a batch. The suffix is of the whole transaction, so it splits the batch until such an
// event is alone.
func setBatchApart[T any](ctx context.Context, tx anydriver.Conn, b mesh.Batch[T], fresh []Note) (context.Context, error) {
	for _, d := range withNotes(b, secondNotes(fresh)) {
		n := noteOf(d.Context(), fresh[0].Schema, d.Subscription, &d.Event)
		n.second = true
		switch apart, err := n.setApart(ctx, d.Context(), tx, d.Note); {
		case err != nil:
			return nil, err
		case apart && len(b) > 1:
			return nil, gather.ErrUndone
		case apart:
			ctx = lineage.WithHeader(ctx, action.Header, string(travel.Suffix(d.Context())))
			return ctx, PassSuffix(ctx, tx)
		}
	}
	return ctx, nil
}

func secondNotes(notes []Note) (second []Note) {
	for _, n := range notes {
		if n.second {
			second = append(second, n)
		}
	}
	return second
}

// notesOf returns a note for each action of a batch. All transactions insert their notes in this order, so that
// overlapping batches wait for each other without a deadlock.
func notesOf[T any](schema store.Schema, b mesh.Batch[T]) []Note {
	type keyed struct {
		key   string
		index int
		note  Note
	}
	actions := make([]keyed, len(b))
	for i := range b {
		n := noteOf(b[i].Context(), schema, b[i].Subscription, &b[i].Event)
		actions[i] = keyed{strings.Join([]string{b[i].Type, n.key(), b[i].AggregateType, b[i].AggregateID, tenant.Of(b[i].Headers)}, "\x00"), i, n}
	}
	slices.SortFunc(actions, func(a, b keyed) int { return cmp.Or(strings.Compare(a.key, b.key), a.index-b.index) })
	actions = slices.CompactFunc(actions, func(a, b keyed) bool { return a.key == b.key })
	notes := make([]Note, len(actions))
	for i, a := range actions {
		notes[i] = a.note
	}
	return notes
}

// notesBesides returns the notes of the events of b to which none of fresh points.
func notesBesides[T any](schema store.Schema, b mesh.Batch[T], fresh []Note) (others []Note) {
	noted := eventsOf(fresh)
	for i := range b {
		if e := &b[i].Event; !noted[e] {
			others = append(others, noteOf(b[i].Context(), schema, b[i].Subscription, e))
		}
	}
	return others
}

func eventsOf(notes []Note) map[*mesh.Event]bool {
	events := make(map[*mesh.Event]bool, len(notes))
	for _, n := range notes {
		events[n.Event] = true
	}
	return events
}

// withNotes returns the events of b to which the notes point, sorted by aggregate and then in b's order.
func withNotes[T any](b mesh.Batch[T], notes []Note) mesh.Batch[T] {
	noted := eventsOf(notes)
	order := make([]int, 0, len(notes))
	for i := range b {
		if noted[&b[i].Event] {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(i, j int) int {
		return cmp.Or(strings.Compare(b[i].AggregateType, b[j].AggregateType), strings.Compare(b[i].AggregateID, b[j].AggregateID), i-j)
	})
	events := make(mesh.Batch[T], len(order))
	for i, index := range order {
		events[i] = b[index]
	}
	return events
}

// undoIfFailed returns the error that ends a batch's transaction, given the handler's. A failed event may have left
// some of its effect, so any failure rolls back.
//
// Once a statement has failed or the connection has broken, the statements of all later events fail too, with errors
// that differ by driver. So if tx is broken, only failures that are clearly an event's own count. The other events run
// again.
func undoIfFailed[T any](ctx context.Context, tx anydriver.Conn, b mesh.Batch[T], err error) error {
	broken := sync.OnceValue(func() bool {
		_, err := tx.Exec(ctx, `select 1`)
		return err != nil
	})
	var own, shared error
	for i := range b {
		d := &b[i]
		switch failure := consume.CallOf(d.Call).Seat().Failure(); {
		case failure == nil:
		case len(b) == 1 || isOwn(failure) || !isConflict(failure) && !broken():
			own = gather.ErrUndone
		default:
			consume.CallOf(d.Call).Seat().Fail(nil)
			shared = cmp.Or(shared, failure)
		}
	}
	if err != nil {
		return err
	}
	return cmp.Or(own, shared)
}

// isOwn reports whether a failure is a postponement, a data exception, a constraint violation or a RAISE.
func isOwn(failure error) bool {
	code := anydriver.SQLState(failure)
	return errors.As(failure, new(*mesh.PostponedError)) || len(code) == 5 && slices.Contains([]string{"22", "23", "P0"}, code[:2])
}

// isConflict reports whether a failure is a serialization failure or a deadlock, which a savepoint may have survived.
func isConflict(failure error) bool { return strings.HasPrefix(anydriver.SQLState(failure), "40") }

// errSomeNoted rolls back a transaction that has found only some of its notes.
var errSomeNoted = errors.New("some of the events were handled before")

// onceAll inserts the notes, and calls inserted with the new ones, and then fn if there are any. splittable is false if the
// error concerns every event, so that running a part of the batch would not help.
//
// A handler's user may insert into the inbox but not read it, so one statement can only count the new notes. If some
// but not all are new, as after a crash, a second transaction inserts them one by one.
func (db *DB[Tx]) onceAll(ctx context.Context, notes []Note, attempts []handlerdb.Recall, inserted func(anydriver.Conn, []Note) error,
	fn func(Tx, anydriver.Conn, []Note, readmodel.Run) error) (splittable bool, err error) {
	insert := insertTogether[Tx]
	var call handlerCall[Tx]
	defer db.recoverAfterCommit(ctx, &call, &err)
	for try := 1; ; try++ {
		t, err := db.take(ctx)
		if err != nil {
			return false, db.beforeHandler(ctx, fmt.Errorf("outbox: begin transaction: %w", err))
		}
		noted, known, done := false, false, false
		err = t.Run(ctx, func(tx Tx) error {
			fresh, inbox, err := insert(ctx, t, notes)
			if err == nil {
				err = inserted(t.AnyDriver(), fresh)
			}
			if err != nil {
				return fmt.Errorf("outbox: note a batch in the inbox: %w", db.Explain(err))
			}
			var run readmodel.Run
			if len(fresh) > 0 {
				if err := db.checkMark(ctx, t, attempts...); err != nil {
					return err
				}
				if run, err = db.model.Load().Enter(ctx, t.AnyDriver()); err != nil {
					return err
				}
			}
			noted = true
			known = len(fresh) == 0
			db.learnName(inbox)
			if len(fresh) > 0 {
				call.run(ctx, t, fresh[0], func() error {
					return db.whileRunning(ctx, t, tx, func() error { return fn(tx, t.AnyDriver(), fresh, run) })
				})
			}
			done = call.failure == nil
			return call.failure
		})
		switch {
		case err == nil && !call.ended, known: // see [DB.once]
			return true, nil
		case !noted && errors.Is(err, errSomeNoted):
			insert = insertEach[Tx]
		case !noted && try < maxInsertTries && store.SQLState(err) == pgerrcode.SerializationFailure: // see [DB.once]
		case !noted && errors.As(err, new(*mesh.PostponedError)):
			return false, err
		case !noted:
			return true, db.beforeNote(ctx, t, err)
		case call.ended, done && isClosed(err):
			lost, err := db.resultOfEnded(ctx, call.note, call.failure)
			return !lost, err
		case errors.Is(err, pgx.ErrTxCommitRollback):
			return true, fmt.Errorf("outbox: the batch's handler succeeded although a statement of its transaction had failed: return that error: %w", err)
		case done:
			return true, fmt.Errorf("outbox: commit the batch's transaction: %w", err)
		default:
			return true, err
		}
	}
}

// The arrays are passed as text, which every driver can send.
const insertNotes = `with noted as (
	insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id, aggregate, digest)
	select $1, $2, n.event_type, n.key, n.id, n.aggregate, nullif(n.digest, '')::bigint
	from unnest($3::text::text[], $4::text::text[], $5::text::uuid[], $6::text::bigint[], $7::text::text[])
		with ordinality as n (event_type, key, id, aggregate, digest, place)
	where (select ` + preparesTransaction + `) order by n.place on conflict do nothing returning pg_current_xact_id() as xid)
select (select count(*) from noted), ` + insertionSQL

// insertTogether inserts the notes, which share a subscription and a consumer, with one statement.
func insertTogether[Tx any](ctx context.Context, t Transaction[Tx], notes []Note) (fresh []Note, inbox string, err error) {
	first := notes[0]
	args := []any{
		first.Subscription, first.Event.Consumer,
		arrayText(notes, func(n Note) string { return n.Event.Type }),
		arrayText(notes, Note.key),
		arrayText(notes, func(n Note) string { return n.Event.ID }),
		arrayText(notes, func(n Note) string { return Aggregate(n.Event) }),
		arrayText(notes, Note.digest),
		idleLimit(ctx),
	}
	var inserted int
	var in Insertion
	if err := anydriver.QueryRow(ctx, t.AnyDriver(), first.Schema.SQL(insertNotes), args, &inserted, &in.xid, &in.fingerprint, &in.backend); err != nil {
		return nil, "", err
	}
	if inserted > 0 && inserted < len(notes) {
		return nil, "", errSomeNoted
	}
	if inserted == 0 {
		return insertEach(ctx, t, notes) // other aggregates may have taken the keys
	}
	t.Noted(in)
	inbox, err = first.inboxName(ctx, t.AnyDriver(), in.fingerprint)
	return notes[:inserted], inbox, err
}

func insertEach[Tx any](ctx context.Context, t Transaction[Tx], notes []Note) (fresh []Note, inbox string, err error) {
	for _, n := range notes {
		var first bool
		if first, inbox, err = insertEither(ctx, t, &n); err != nil {
			return nil, "", err
		}
		if first {
			fresh = append(fresh, n)
		}
	}
	return fresh, inbox, nil
}

var arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// arrayText returns one field of the notes as the text of a Postgres array.
func arrayText(notes []Note, field func(Note) string) string {
	elements := make([]string, len(notes))
	for i, n := range notes {
		elements[i] = arrayEscaper.Replace(field(n))
	}
	return `{"` + strings.Join(elements, `","`) + `"}`
}
