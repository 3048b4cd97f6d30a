package inbox

import (
	"cmp"
	"context"
	"slices"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// foundNotes holds the note for which the inbox drops an event that has a key.
type foundNotes map[*mesh.Event]foundNote

type foundNote struct {
	key string
	*marks.Note
}

// readFound reads what has kept notes from being inserted. They share a subscription and a consumer. It takes one round
// trip, and none unless one of them has a key.
func readFound(ctx context.Context, tx anydriver.Conn, dropped ...Note) (foundNotes, error) {
	dropped = slices.DeleteFunc(dropped, func(n Note) bool { return n.byID || n.Event.IdempotencyKey == "" })
	if len(dropped) == 0 {
		return nil, nil
	}
	const keysOfNote = 3
	var wanted []marks.NoteKey
	for _, n := range dropped {
		keys := Keys(n.Event)
		for _, key := range [keysOfNote]string{"#" + n.Event.ID, keys[1], keys[0]} { // the most particular first
			wanted = append(wanted, marks.NoteKey{Type: n.Event.Type, Key: key})
		}
	}
	first := dropped[0]
	notes, err := marks.ReadNotes(ctx, inSchema{tx, first.Schema}, first.Subscription, first.Event.Consumer, wanted)
	if err != nil {
		return nil, err
	}
	found := foundNotes{}
	for i, n := range dropped {
		own := notes[i*keysOfNote:][:keysOfNote]
		at := slices.IndexFunc(own, func(note *marks.Note) bool { return note != nil })
		if at >= 0 {
			found[n.Event] = foundNote{wanted[i*keysOfNote+at].Key, own[at]}
		}
	}
	return found, nil
}

// setApart gives the context of the note's event a suffix, if the event's outbox has had its key for another tenant or
// aggregate. The handler would otherwise write the earlier event's keys again.
func (n Note) setApart(ctx, ofEvent context.Context, tx anydriver.Conn, log func(string)) (bool, error) {
	attempt := handlerdb.RecallOf(ofEvent)
	if !n.second || n.Event.IdempotencyKey == "" || attempt == nil {
		return false, nil
	}
	notes, err := marks.ReadNotes(ctx, inSchema{tx, n.Schema}, n.Subscription, n.Event.Consumer, []marks.NoteKey{{Type: n.Event.Type, Key: n.key()}})
	if err != nil || notes[0] == nil {
		return false, err
	}
	apart, err := attempt.SetApart(ctx, handlerdb.Repeat{EventID: notes[0].EventID, Digest: (*int64)(notes[0].Digest)})
	if apart {
		log("its key was that of the lost or purged event " + notes[0].EventID + ", so what it writes has a suffix")
	}
	return apart, err
}

// inSchema is a transaction as a [marks.Database].
type inSchema struct {
	tx     anydriver.Conn
	schema store.Schema
}

func (s inSchema) QueryRow(ctx context.Context, statement string, args []any, dest ...any) error {
	return anydriver.QueryRow(ctx, s.tx, s.schema.SQL(statement), args, dest...)
}

// report tells the attempt that got ctx which note its success rests on. A note that it has only found counts too: with
// synchronous replication, a commit that was given up is visible although no standby has it.
func (n Note) report(ctx context.Context, inserted bool, found foundNotes) {
	attempt := handlerdb.RecallOf(ctx)
	if attempt == nil || inserted && becameFence(ctx) {
		return
	}
	earlier := found[n.Event]
	attempt.NoteEffect(cmp.Or(earlier.key, n.storedKey()), !inserted)
	if earlier.Note != nil && earlier.EventID != n.Event.ID {
		attempt.NoteRepeat(handlerdb.Repeat{EventID: earlier.EventID, Digest: (*int64)(earlier.Digest)})
	}
}
