package inbox

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A fence says that OnExhausted has committed for an action. It is a row of the inbox, so that it is moved, renamed and
// purged like a note.

var errFenced = mesh.Permanent(&invoke.CodedError{
	Code: invoke.CodeExhaustedBefore,
	Text: "outbox: OnExhausted has already run for this event or its key, so the handler was not called: replay the event to call it",
})

// fenceKey differs from every note's key, and does not fire the trigger second_note.
func (n Note) fenceKey() string {
	sum := sha256.Sum256([]byte(n.key() + "#" + Aggregate(n.Event)))
	return "#fence:" + hex.EncodeToString(sum[:16])
}

// A wantedFence is an element of the argument of pass_fences.
type wantedFence struct {
	Type       string   `json:"type"`
	Key        string   `json:"key"`
	EventID    string   `json:"id"`
	ReplayedIn int      `json:"replayedIn"`
	ReplayAge  *float64 `json:"replayAge"` // the most seconds since the replay; nil without one
}

func (n Note) wantedFence(f *handlerdb.Fence) wantedFence {
	w := wantedFence{Type: n.Event.Type, Key: n.fenceKey(), EventID: n.Event.ID, ReplayedIn: f.ReplayedIn}
	if f.ReplayedIn > 0 {
		w.ReplayAge = new((time.Since(f.ReplayedAt) + 2*clockskew.Processes).Seconds())
	}
	return w
}

// standingFences returns the indexes of the fences that exist, and that no replay removes. n is any of their notes, which
// the transaction must have inserted.
func (db *DB[Tx]) standingFences(ctx context.Context, tx anydriver.Conn, n Note, wanted ...wantedFence) (standing []int, err error) {
	const query = `select array_to_json({{schema}}.pass_fences($1, $2, $3::text::json))::text`
	list, _ := json.Marshal(wanted) // strings and finite numbers always encode
	var text string
	if err := anydriver.QueryRow(ctx, tx, db.Schema.SQL(query), []any{n.Subscription, n.Event.Consumer, string(list)}, &text); err != nil {
		return nil, fmt.Errorf("outbox: ask whether OnExhausted has run: %w", db.Explain(err))
	}
	err = json.Unmarshal([]byte(text), &standing)
	return standing, err
}

// passFence reports whether the event of a new note is to run. It returns an error if a fence keeps it from that.
func (db *DB[Tx]) passFence(ctx context.Context, tx anydriver.Conn, n Note) (runs bool, err error) {
	fence := handlerdb.FenceOf(ctx)
	if fence == nil {
		return true, nil
	}
	standing, err := db.standingFences(ctx, tx, n, n.wantedFence(fence))
	if err != nil || len(standing) == 0 {
		return err == nil, err
	}
	refusal, err := n.meetFence(ctx, tx)
	return false, cmp.Or(err, refusal)
}

// meetFence returns the result of an event that a fence has stopped. That may be a clash with the fence's event, or nil if
// the event has already been handled as such a clash. ctx is the event's.
func (n Note) meetFence(ctx context.Context, tx anydriver.Conn) (refusal, err error) {
	attempt := handlerdb.RecallOf(ctx)
	if attempt == nil || n.digest() == "" {
		return errFenced, nil
	}
	wanted := []marks.NoteKey{{Type: n.Event.Type, Key: "#" + n.Event.ID}, {Type: n.Event.Type, Key: n.fenceKey()}}
	notes, err := marks.ReadNotes(ctx, inSchema{tx, n.Schema}, n.Subscription, n.Event.Consumer, wanted)
	if err != nil {
		return nil, err
	}
	switch own, fence := notes[0], notes[1]; {
	case own != nil:
		return nil, nil
	case fence != nil && fence.EventID != n.Event.ID:
		refusal = attempt.CheckFence(ctx, handlerdb.Repeat{EventID: fence.EventID, Digest: (*int64)(fence.Digest)})
	}
	return cmp.Or(refusal, errFenced), nil
}

// passFences is [DB.passFence] for a batch, and returns the notes of the events that are to run. If it fails an event, it
// has the others run again.
func passFences[T, Tx any](ctx context.Context, db *DB[Tx], tx anydriver.Conn, b mesh.Batch[T], fresh []Note) ([]Note, error) {
	if handlerdb.FenceOf(b[0].Context()) == nil { // a batch has one handler
		return fresh, nil
	}
	noted := eventsOf(fresh)
	var asked mesh.Batch[T]
	var notes []Note
	var wanted []wantedFence
	for i, d := range b {
		if noted[&b[i].Event] {
			n := noteOf(d.Context(), db.Schema, d.Subscription, &b[i].Event)
			asked = append(asked, d)
			notes = append(notes, n)
			wanted = append(wanted, n.wantedFence(handlerdb.FenceOf(d.Context())))
		}
	}
	standing, err := db.standingFences(ctx, tx, fresh[0], wanted...)
	if err != nil {
		return nil, db.beforeHandler(ctx, err)
	}
	var undone error
	for _, i := range slices.Backward(standing) {
		refusal, err := notes[i].meetFence(asked[i].Context(), tx)
		if err != nil {
			return nil, db.beforeHandler(ctx, err)
		}
		if refusal != nil {
			asked[i].Fail(refusal)
			undone = gather.ErrUndone
		}
		notes = slices.Delete(notes, i, i+1)
	}
	return notes, undone
}

// OnExhausted returns a handler that calls fn unless the event has a note or a fence. It returns nil for a nil fn.
func OnExhausted[Tx any](db *DB[Tx], fn func(context.Context, Tx, mesh.Delivery[[]byte], error) error) mesh.Handler {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		call := invoke.LastCallOf(ctx)
		n := noteOf(ctx, db.Schema, d.Subscription, &d.Event)
		called := false
		err := db.once(ctx, n, d.Note, func(tx Tx) error {
			called = true
			if err := db.Before(ctx, tx); err != nil {
				return err
			}
			if err := call.Take(fn(ctx, tx, d, call.Cause)); err != nil || call.Handled {
				return err
			}
			return db.noteToFence(ctx, n)
		})
		switch {
		case errors.Is(err, errFenced):
			call.Note = "an earlier run has committed"
			return nil
		case err != nil:
			call.Handled = false // a middleware may drop the error
		case !called:
			call.Handled = true
			call.Note = "the handler has committed after all, or an earlier run of OnExhausted has dealt with the event"
		}
		return err
	}
}

func (db *DB[Tx]) noteToFence(ctx context.Context, n Note) error {
	const query = `select {{schema}}.note_to_fence($1, $2, $3, array(select json_array_elements_text($4::text::json)), $5, $6, $7::text::bigint)`
	keys, _ := json.Marshal(append(Keys(n.Event), n.key())) // strings always encode
	args := []any{n.Subscription, n.Event.Consumer, n.Event.Type, string(keys), n.Event.ID, n.fenceKey(), strconv.Itoa(handlerdb.FenceOf(ctx).Generation)}
	var turned bool
	if err := anydriver.QueryRow(ctx, acquired[Tx](ctx).running.Load().conn, db.Schema.SQL(query), args, &turned); err != nil {
		return fmt.Errorf("outbox: record that OnExhausted has run; it must return the error of a failed statement, and leave tx open: %w", err)
	}
	if !turned {
		return errors.New("outbox: OnExhausted has ended tx; " + leaveTxOpen)
	}
	return nil
}

// becameFence reports whether the run that got ctx has left a fence instead of the note that it inserted.
func becameFence(ctx context.Context) bool {
	call := invoke.LastCallOf(ctx)
	return call != nil && !call.Handled
}
