package consume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// An inbox drops an event whose key has another event's note. If the key may stand for a new action, only an operator can
// tell what that means.
//
// So the event is exhausted. Its replay runs the handler with an [action.Suffix], and notes the event by its id.

// A clashError names the two events that have one key.
type clashError struct{ key, earlier string }

func (e *clashError) ErrorCode() string { return action.CodeClash }

func (e *clashError) Error() string {
	return fmt.Sprintf("an earlier event has had this idempotency key, with another payload: replay this one to run it, or skip it (key %q, event %s)", e.key, e.earlier)
}

// A followUpClash is the error of a handler that writes under the key of another tenant or aggregate, after the event's
// outbox has lost commits. The handler's keys may be at fault, so the event is still retried, and a deploy heals it.
type followUpClash struct{ error }

func (e followUpClash) ErrorCode() string { return action.CodeClash }
func (e followUpClash) Unwrap() error     { return e.error }

func (e followUpClash) Error() string {
	return e.error.Error() + "; if a failover has handed out an id again, run `jetmesh recover`"
}

// lostIDsReturnWithin is how long after a loss a sequence may hand out the lost ids.
const lostIDsReturnWithin = 30 * 24 * time.Hour

// mayHaveLostID reports whether a taken key may be due to a loss. Otherwise it is an ordinary error: a replay with a suffix
// would repeat what the handler has committed. The bridge of commands commits nothing else.
func (d *delivery) mayHaveLostID(ctx context.Context) bool {
	if d.event.Consumer == action.CommandsConsumer || d.runSuffix != "" {
		return true
	}
	rewinds, _ := d.r.pool.rewinds.since(ctx, d.r.pool.marks(), d.startedAt) // after an error, the retry asks again
	r := rewinds.Outboxes[d.event.Source]
	return r != nil && d.r.bus.Now().Sub(r.Proven.NoticedAt) < lostIDsReturnWithin
}

// SetApart implements [handlerdb.Recall]. Two outboxes may use the same keys every day, but one outbox gives a key to another
// tenant or aggregate only after it has lost or purged the first event.
func (w *connectionWait) SetApart(ctx context.Context, earlier handlerdb.Repeat) (bool, error) {
	d := w.d
	if d.runSuffix != "" || earlier.Digest == nil {
		return false, nil
	}
	reused, err := d.sharesOutboxWith(ctx, action.Digest(*earlier.Digest))
	if reused {
		d.ownSuffix.Store(new(string(action.SuffixOf(d.shown(), d.originID()))))
	}
	return reused, err
}

// NoteRepeat implements [handlerdb.Recall].
func (w *connectionWait) NoteRepeat(r handlerdb.Repeat) { w.d.repeat.Store(&r) }

// overridesClash reports whether an operator has replayed the event after a clash. A later generation does not prove
// that, since the relay makes one too, as after a failover.
func (a *facts) overridesClash() bool {
	if a.record == nil {
		return false
	}
	isClash := func(run mesh.Attempt) bool { return run.ErrorCode == action.CodeClash }
	return a.record.ClashReplayed || isOperatorsReplay(a.record) && slices.ContainsFunc(a.record.Attempts, isClash)
}

// ownKeyHasClashed is false if only something that the handler writes has clashed.
func (a *facts) ownKeyHasClashed() bool {
	return a.record.ClashesWith != "" || a.event.Consumer == action.CommandsConsumer
}

// suffix returns the suffix for the keys that the event's handler writes, or "".
func (a *facts) suffix() string {
	inherited := a.event.Headers[action.Header]
	if !a.overridesClash() {
		return inherited
	}
	// If only a follow-up has clashed, the event keeps the suffix of its siblings, which may start the same flow.
	if inherited != "" && !a.ownKeyHasClashed() {
		return inherited
	}
	return string(action.SuffixOf(a.shown(), a.originID()))
}

func (d *delivery) withSuffix(ctx context.Context) context.Context {
	if d.runSuffix == "" {
		return ctx
	}
	return lineage.WithHeader(ctx, action.Header, d.runSuffix)
}

// checkRepeat returns the result of an event that its inbox has dropped.
func (d *delivery) checkRepeat(ctx context.Context, earlier *handlerdb.Repeat) error {
	isClash, err := d.clashesWith(ctx, (*action.Digest)(earlier.Digest))
	switch {
	case err != nil:
		return err
	case isClash:
		clash := &clashError{key: d.shown().IdempotencyKey, earlier: earlier.EventID}
		d.clash.Store(clash)
		return &mesh.PermanentError{Err: clash}
	}
	d.note = cmp.Or(d.note, action.RepeatNote+earlier.EventID)
	return nil
}

// clashesWith reports whether a note is of another action of the event's outbox, which may have had another id then.
func (d *delivery) clashesWith(ctx context.Context, note *action.Digest) (bool, error) {
	if note == nil || !note.Differs(action.DigestOf(&d.event)) {
		return false, nil
	}
	return d.sharesOutboxWith(ctx, *note)
}

// sharesOutboxWith postpones the event if it cannot tell.
func (d *delivery) sharesOutboxWith(ctx context.Context, note action.Digest) (bool, error) {
	if note.IsFrom(d.event.Source) {
		return true, nil
	}
	rewinds, err := d.r.pool.rewinds.since(ctx, d.r.pool.marks(), d.startedAt)
	if err != nil {
		return false, &mesh.PostponedError{Delay: repairPause, Err: fmt.Errorf("%w to check a repeated key: %w", invoke.ErrOutage, err)}
	}
	return slices.ContainsFunc(rewinds.Former(d.event.Source), note.IsFrom), nil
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
