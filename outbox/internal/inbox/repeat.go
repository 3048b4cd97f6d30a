package inbox

import (
	"context"
	"slices"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// repeats holds, for each event that the inbox drops for its key, the note of the other event that has had the key.
type repeats map[*mesh.Event]*marks.Note

// readRepeats reads what has kept notes from being inserted. They share a subscription and a consumer. It takes one round
// trip, and none unless one of them has a key.
func readRepeats(ctx context.Context, tx anydriver.Conn, dropped ...Note) (repeats, error) {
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
	found := repeats{}
	for i, n := range dropped {
		own := notes[i*keysOfNote:][:keysOfNote]
		at := slices.IndexFunc(own, func(note *marks.Note) bool { return note != nil })
		if at >= 0 && own[at].EventID != n.Event.ID {
			found[n.Event] = own[at]
		}
	}
	return found, nil
}

// inSchema is a transaction as a [marks.Database].
type inSchema struct {
	tx     anydriver.Conn
	schema store.Schema
}

func (s inSchema) QueryRow(ctx context.Context, statement string, args []any, dest ...any) error {
	return anydriver.QueryRow(ctx, s.tx, s.schema.SQL(statement), args, dest...)
}

// report tells the attempt that got ctx whether its success has inserted the note, or has found another event's.
func (n Note) report(ctx context.Context, inserted bool, found repeats) {
	switch attempt, earlier := sibling.RecallOf(ctx), found[n.Event]; {
	case attempt == nil, inserted && becameFence(ctx):
	case inserted:
		attempt.NoteEffect(n.key())
	case earlier != nil:
		attempt.NoteRepeat(sibling.Repeat{EventID: earlier.EventID, Digest: (*int64)(earlier.Digest)})
	}
}
