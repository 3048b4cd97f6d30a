package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// OpReplace is the name of [Operator.Replace] in errors, and the DecisionID of the original's failure record.
const OpReplace = "replace"

// HeaderReplaces is the header of a replacement that holds the id of its original.
const HeaderReplaces = subscribers.ReplacesHeader

// An Edit says how a replacement differs from its original.
type Edit struct {
	Payload     []byte
	ContentType string // content type of the new payload; default: the original's
	// IdempotencyKey must be new, because the original keeps its key. Default: the original's key, if it has one, with
	// a suffix.
	IdempotencyKey string
}

// An Editor writes the replacements of [Operator.Replace]. It is the outbox.Core of a client for the operator's outbox.
type Editor interface {
	InTx(ctx context.Context, fn func(pgx.Tx) error) error
	// WriteEdited returns the row that has the event's id or key. It may do so together with an error.
	WriteEdited(ctx context.Context, tx pgx.Tx, e mesh.Event) (row store.Row, existed bool, err error)
}

// Replace skips a failed or skipped event and writes an edited copy, which it returns. The copy keeps the original's
// consumer, type, aggregate, headers, time and trace. It is a new event, which taps get too. An ordered owner gets it
// in the place of a failed original, before the events that this has held. An event is replaced at most once, and
// cannot be replayed afterwards.
//
// Replace refuses a flow's request or undo, whose payloads must stay the same.
//
// If the event is a subscriber's copy, the log keeps the first payload. Other subscribers and a rebuild get that one.
//
// Both rows change in one transaction, which commits after the skip is stored in NATS. If that commit is lost, the
// relay marks the original exhausted with the error code replacement_lost: repeat the call, or skip the event. As with
// [Operator.Skip], a handler that is running may finish.
func (o Operator) Replace(ctx context.Context, box Editor, id string, edit Edit, a Action) (replacement store.Row, err error) {
	if err := store.CheckUUID("id", id); err != nil {
		return store.Row{}, err
	}
	a.ID = OpReplace
	for range 10 {
		if replacement, err = o.tryReplace(ctx, box, id, edit, a); !errors.Is(err, mesh.ErrConflict) {
			return replacement, err
		}
	}
	return store.Row{}, fmt.Errorf("outbox: replace event %s: %w", id, err)
}

func (o Operator) tryReplace(ctx context.Context, box Editor, id string, edit Edit, a Action) (store.Row, error) {
	r := &targetState{Replayed: &Replayed{ID: id}, op: OpReplace, wantGeneration: AnyGeneration, single: true}
	checked, err := o.lookUp(ctx, []*targetState{r})
	if err != nil {
		return store.Row{}, err
	}
	if isReplacement(r.record) && r.row.ReplacedBy() == "" {
		a.Match = nil // skip the ETag check: an earlier, interrupted Replace has already changed the event
	}
	if err := o.admit(ctx, r, a, nil); err != nil {
		return store.Row{}, err
	}
	original, _, err := o.schema().Get(ctx, o.db(), id)
	if err != nil {
		return store.Row{}, err
	}
	if original.Headers[flowstate.HeaderOp] != "" {
		return store.Row{}, &StateError{Op: OpReplace, EventID: id, Status: original.Status, Reason: "a flow has sent it, and would count on the " +
			"payload that it sent. Fix the handler and replay the event, or undo the flow"}
	}
	r.row.Source = cmp.Or(r.source, r.row.Source)
	now := o.Mesh.Now()
	record := cmp.Or(r.record, firstRecord(&r.row.Event, r.owner, r.row.RetryCount, r.retries, now))
	r.next = nextRecord(OpSkip, *record, r.row.Generation, a, now)
	if r.record == nil { // without an owner there is no failure record, so the error is in the row
		r.next.ErrorCode, r.next.ErrorMessage = original.ErrorCode, original.ErrorMessage
	}
	if _, isCopy := subscribers.RunOf(&original.Event); isCopy {
		if err := subscribers.Open(o.Mesh.JetStream(), o.Mesh.Names).Mark(ctx, original.Consumer, subscribers.Marks{EditedAt: now.UTC()}); err != nil {
			return store.Row{}, err
		}
	}
	return checked.commitReplacement(ctx, box, r, edit.applyTo(&original))
}

// The column duplicate_of links the original to its replacement.
const skipReplaced = `
update {{schema}}.outbox set status = 'skipped', tracked_status = 'skipped', generation = $2, attempt = 0, duplicate_of = $3,
	error_code = nullif($5, ''), error_message = nullif($6, ''), retry_count = greatest(retry_count, $4), next_retry_at = null, updated_at = now(), settled_at = now()
where id = $1 and generation < $2 and status <> 'dispatched' and content_type <> '` + mesh.ErasedContentType + `'`

const keepPosition = `update {{schema}}.outbox set log_position = $2, logged_at = $3 where id = $1`

// keepPlace puts the replacement $1 in the place of its original $2. Only a tracked row holds the events that follow it.
const keepPlace = `
update {{schema}}.outbox n set place = coalesce(o.place, o.seq), tracked_status = 'pending' from {{schema}}.outbox o
where n.id = $1 and o.id = $2 and o.passed_in is null and o.consumer in (select unnest(ordered_consumers) from {{schema}}.meta)`

// replaceTimeout bounds the transaction of a replacement.
const replaceTimeout = time.Minute

func (o checkedOperator) commitReplacement(ctx context.Context, box Editor, r *targetState, e mesh.Event) (store.Row, error) {
	// Once the skip is stored in NATS, the caller's cancellation must not abort the commit.
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), replaceTimeout)
	defer cancel()
	var written store.Row
	err := box.InTx(detached, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `set transaction isolation level read committed; select `+store.KeepSeq+`; `+readcommitted.Settings); err != nil {
			return err
		}
		skipped, err := tx.Exec(ctx, o.schema().SQL(skipReplaced), r.ID, r.next.Generation, e.ID, r.next.RetryCount, r.next.ErrorCode, errortext.Storable(r.next.ErrorMessage))
		if err != nil {
			return fmt.Errorf("outbox: replace event %s: %w", r.ID, err)
		}
		if skipped.RowsAffected() == 0 {
			return mesh.ErrConflict
		}
		var existed bool
		written, existed, err = box.WriteEdited(ctx, tx, e)
		switch {
		case existed && written.ID == e.ID:
			return &StateError{Op: OpReplace, EventID: r.ID, Status: store.StatusSkipped, Reason: "it was replaced by event " + e.ID}
		case existed:
			return &mesh.FieldError{Field: "idempotencyKey", Reason: "belongs to event " + written.ID + ": give a new key, or none"}
		case err != nil:
			return err
		}
		if r.row.Position > 0 {
			if _, err := tx.Exec(ctx, o.schema().SQL(keepPosition), e.ID, r.row.Position, r.row.LoggedAt); err != nil {
				return fmt.Errorf("outbox: replace event %s: %w", r.ID, err)
			}
		}
		if r.row.Status != store.StatusSkipped { // otherwise an operator has already given up its place
			if _, err := tx.Exec(ctx, o.schema().SQL(keepPlace), e.ID, r.ID); err != nil {
				return fmt.Errorf("outbox: replace event %s: %w", r.ID, err)
			}
		}
		if r.owner == "" {
			return nil
		}
		return engine.Of(o.Mesh).Ledger.Decide(ctx, r.next, r.revision)
	})
	if err != nil {
		return store.Row{}, err
	}
	return written, nil
}

// applyTo applies the edit to an event.
func (edit Edit) applyTo(original *store.Row) mesh.Event {
	e := mesh.Event{
		ID: store.ReplacementID(original.ID), Consumer: original.Consumer, Type: original.Type, AggregateType: original.AggregateType, AggregateID: original.AggregateID,
		IdempotencyKey: edit.IdempotencyKey, Payload: edit.Payload, ContentType: cmp.Or(edit.ContentType, original.ContentType), Headers: map[string]string{},
		TraceID: original.TraceID, TraceParent: original.TraceParent, TraceState: original.TraceState, MaxRetries: original.MaxRetries, Time: original.Time,
	}
	maps.Copy(e.Headers, original.Headers)
	if first := original.Replaces(); first != "" && e.Headers[mesh.PublishedIDHeader] != "" { // the first id tells the run
		e.Headers[subscribers.OriginalHeader] = cmp.Or(e.Headers[subscribers.OriginalHeader], first)
	}
	e.Headers[HeaderReplaces] = original.ID
	if original.ErrorCode == action.CodeClash { // its run makes the earlier event's keys, like a replay's
		e.Headers[action.Header] = string(action.SuffixOf(&original.Event, cmp.Or(e.Headers[mesh.PublishedIDHeader], original.ID)))
	}
	if key := original.IdempotencyKey; key != "" && e.IdempotencyKey == "" {
		const maxKey = 128
		suffix := "/edit-" + e.ID[len(e.ID)-12:]
		e.IdempotencyKey = key[:min(len(key), maxKey-len(suffix))] + suffix
	}
	if seen := taps.Original(&original.Event); seen.Consumer != original.Consumer { // a tap's handler must get the new id and key too
		e.Headers[taps.Header] = strings.TrimSpace(fmt.Sprint(seen.Consumer, " ", e.ID, " ", seen.Sequence, " ", e.IdempotencyKey))
	}
	return e
}

// isReplacement reports whether the last decision in a record was a replacement, complete or not.
func isReplacement(rec *meshtype.Record) bool { return rec != nil && rec.DecisionID == OpReplace }

// lostReplacement returns the record to apply to a row that is behind its replacement's record. That happens only if
// the replacement's transaction did not commit. The row becomes exhausted, so it is kept and reported; a skipped row
// would be purged unnoticed.
func lostReplacement(rec meshtype.Record) *meshtype.Record {
	rec.Status = meshtype.RecordFailed
	rec.Exhausted = true
	rec.ErrorCode = "replacement_lost"
	rec.ErrorMessage = "the edited copy was not written: edit and replay the event again, or skip it"
	return &rec
}

// checkReplaced keeps an original from being delivered beside its replacement.
func checkReplaced(op string, row store.Row, rec *meshtype.Record) error {
	switch by := row.ReplacedBy(); {
	case by != "" && (op == OpReplay || op == OpReplace):
		return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: "it was replaced by event " + by}
	case op == OpReplay && isReplacement(rec):
		return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: "its replacement was begun but not written: edit and replay it again, or skip it first"}
	case op == OpReplace && row.Status == store.StatusSkipped && row.DuplicateOf != "":
		// A replacement has a new key, so it would repeat the other outbox's action.
		return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: "it duplicates event " + row.DuplicateOf + " of another outbox: edit and replay that one"}
	}
	return nil
}
