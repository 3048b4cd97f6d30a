package consume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// An inbox drops an event whose key has a note. If the note is of an event that its outbox has lost, the key may stand for
// a new action, and only an operator can tell what that means.
//
// So the event is exhausted. Its replay runs the handler, and notes the event by its id.

// A clashError names the two events that have one key.
type clashError struct{ key, earlier string }

func (e *clashError) ErrorCode() string { return action.CodeClash }

func (e *clashError) Error() string {
	return fmt.Sprintf("a lost event has had this idempotency key, with another payload: see `jetmesh recover` (key %q, event %s)", e.key, e.earlier)
}

// NoteRepeat implements [sibling.Recall].
func (w *connectionWait) NoteRepeat(keys []string) { w.d.repeat.Store(&keys) }

// overridesClash reports whether an operator has replayed the event after a clash. A later generation does not prove
// that, since the relay makes one too, as after a failover.
func (d *delivery) overridesClash() bool {
	if d.record == nil {
		return false
	}
	isClash := func(a meshtype.Attempt) bool { return a.ErrorCode == action.CodeClash }
	return d.record.ClashReplayed || isOperatorsReplay(d.record) && slices.ContainsFunc(d.record.Attempts, isClash)
}

// checkRepeat returns the result of an event that its inbox has dropped. keys are those that the note may have.
func (d *delivery) checkRepeat(ctx context.Context, keys []string) error {
	clash, err := d.findClash(ctx, keys)
	if clash != nil {
		d.clash.Store(clash)
		return &event.PermanentError{Err: clash}
	}
	if err != nil {
		return &event.PostponedError{Delay: repairPause, Err: fmt.Errorf("%w to check a repeated key: %w", sibling.ErrOutage, err)}
	}
	return nil
}

// findClash returns nil for a true repeat. It asks Postgres only if the event's outbox has ever lost a period.
func (d *delivery) findClash(ctx context.Context, keys []string) (*clashError, error) {
	e, db := &d.event, d.r.sub.database(&d.event)
	if db == nil || db.Shared() {
		return nil, nil
	}
	rewinds, err := d.r.pool.rewinds.since(ctx, d.r.pool.marks(), d.startedAt)
	rewind := rewinds.Outboxes[e.Source]
	if err != nil || rewind == nil || len(rewind.Periods) == 0 {
		return nil, err
	}
	var wanted []marks.NoteKey
	for _, key := range keys {
		wanted = append(wanted, marks.NoteKey{Type: e.Type, Key: key})
	}
	notes, err := marks.ReadNotes(ctx, db, d.r.sub.Name, e.Consumer, wanted)
	i := slices.IndexFunc(notes, func(n *marks.Note) bool { return n != nil })
	if err != nil || i < 0 {
		return nil, err
	}
	note := notes[i]
	handled := d.r.bus.Now().Add(-time.Duration(note.Age * float64(time.Second)))
	if note.EventID == e.ID || note.Digest == nil || !note.Digest.Differs(action.DigestOf(e)) {
		return nil, nil
	}
	sameOutbox := note.Digest.IsFrom(e.Source) || slices.ContainsFunc(rewind.Former, note.Digest.IsFrom)
	if !sameOutbox || !rewind.MayHaveLost(timeOfID(note.EventID), handled) {
		return nil, nil
	}
	return &clashError{key: e.IdempotencyKey, earlier: note.EventID}, nil
}

// timeOfID returns when an event was written, or zero if its writer has chosen another kind of id.
func timeOfID(id string) time.Time {
	parsed, err := uuid.Parse(id)
	if err != nil || parsed.Version() != 7 {
		return time.Time{}
	}
	return time.Unix(parsed.Time().UnixTime())
}

// A rewindCache lets the events that are dropped at the same time share one read.
type rewindCache struct {
	mu     slowlock.Mutex
	all    marks.Rewinds
	readAt time.Time // when the read began
}

// since returns rewinds that were read after a time. A relay stores a rewind before the events that it concerns.
func (c *rewindCache) since(ctx context.Context, store marks.Store, t time.Time) (marks.Rewinds, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readAt.After(t) {
		return c.all, nil
	}
	began := time.Now()
	all, err := store.Rewinds(ctx)
	if err == nil {
		c.all = all
		c.readAt = began
	}
	return all, err
}
