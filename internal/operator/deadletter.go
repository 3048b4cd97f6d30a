package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A DeadReplay is a dead letter that was replayed.
type DeadReplay struct {
	EventID      string
	Subscription string // the subscription's current name, even after a rename
	Generation   int
}

// replayInterruptedAfter is the age at which a replay that has not finished counts as interrupted, and may be repeated.
const replayInterruptedAfter = time.Minute

// ReplayDead replays a dead letter to the subscription that stored it, an owner or a webhook queue. It raises the failure
// record's generation by compare-and-set, updates the row if the subscription is the owner, sends the event, and
// then deletes the dead letter. Of several concurrent calls one wins, and the others get a [StateError]. After an
// interruption the dead letter remains, and may be replayed again a minute later.
//
// If the owner is ordered and the event is another outbox's, the dead letter remains until the event is settled.
//
// It returns [meshtype.ErrNoDeadLetter] if no dead letter has that sequence. It returns a StateError if the event has been
// settled since, if it was replayed and has a newer dead letter, or if the subscription no longer exists.
func (o Operator) ReplayDead(ctx context.Context, seq uint64, a Action) (DeadReplay, error) {
	letter, err := engine.Of(o.Mesh).DeadLetters.DeadLetter(ctx, seq)
	if err != nil {
		return DeadReplay{}, err
	}
	refuse := func(status, reason string) (DeadReplay, error) {
		return DeadReplay{}, &StateError{Op: OpReplay, EventID: letter.ID, Status: status, Reason: reason}
	}
	s, err := engine.Of(o.Mesh).Registry.Destination(ctx, letter.Subscription)
	for hops := 0; err == nil && s.Durable == nil && s.Floor != nil && s.Floor.RenamedTo != "" && hops < 10; hops++ {
		s, err = engine.Of(o.Mesh).Registry.Subscription(ctx, s.Floor.RenamedTo)
	}
	// The consumer has moved to another subscription.
	if err == nil && s.Kind == meshtype.KindOwner && letter.Consumer != "" && !slices.Contains(s.Consumers, letter.Consumer) {
		var owner string
		owner, err = o.owner(ctx, letter.Consumer)
		if owner != "" {
			s, err = engine.Of(o.Mesh).Registry.Subscription(ctx, owner)
		}
	}
	switch {
	case errors.Is(err, mesh.ErrNoSubscription) || err == nil && !s.Exists():
		return refuse("", fmt.Sprintf("the dead letter's subscriber %s no longer exists: start it, or discard the dead letter", letter.Subscription))
	case err != nil:
		return DeadReplay{}, err
	case letter.ErrorCode == mesh.CodeMalformed || letter.Consumer == "":
		return refuse("", "the message is not a jetmesh event: discard the dead letter")
	}
	if letter.ContentType == cloudevent.WithheldContentType {
		row, _, err := o.schema().Get(ctx, o.db(), letter.ID)
		if errors.Is(err, store.ErrNotFound) || err == nil && row.ContentType == mesh.ErasedContentType {
			return refuse("", "the payload was too large for the dead letter, and this outbox does not have it: replay the event at its own outbox, "+o.outboxName(ctx, letter.Source))
		}
		if err != nil {
			return DeadReplay{}, err
		}
		letter.Payload, letter.ContentType = row.Payload, row.ContentType
	}
	rec, revision, err := engine.Of(o.Mesh).Ledger.Record(ctx, s.Name, letter.ID)
	if err != nil {
		return DeadReplay{}, err
	}
	owns := s.Kind == meshtype.KindOwner
	var row store.Row
	ours := false
	if owns && store.CheckUUID("id", letter.ID) == nil {
		if row, _, err = o.schema().Get(ctx, o.db(), letter.ID); err != nil && !errors.Is(err, store.ErrNotFound) {
			return DeadReplay{}, err
		}
		ours = err == nil
	}
	if letter.Sequence == 0 && store.CheckUUID("id", letter.ID) == nil { // a stored dead letter may lack its sequence
		if r, _, err := o.schema().Get(ctx, o.db(), letter.ID); err == nil {
			letter.Sequence = r.Seq
		}
	}
	own := letter.MaxRetries
	if !owns {
		own = 0
	}
	retries, err := o.retriesAt(ctx, s.Name, own)
	if err != nil {
		return DeadReplay{}, err
	}
	now := o.Mesh.Now()
	interrupted := rec != nil && rec.Status == meshtype.RecordReplaying &&
		(now.Sub(rec.UpdatedAt) > replayInterruptedAfter || a.ID != "" && rec.DecisionID == a.ID)
	switch {
	case rec == nil, interrupted:
	case rec.Status != meshtype.RecordFailed && rec.Status != meshtype.RecordSkipped:
		return refuse(rec.Status, "")
	case rec.Generation > letter.Generation && rec.Status == meshtype.RecordFailed:
		return refuse(rec.Status, "the event was replayed since, and failed again: use its later dead letter, or wait for its next attempt")
	}
	if ours && row.Status == store.StatusDispatched {
		return refuse(row.Status, "")
	}
	if err := checkReplaced(OpReplay, row, rec); ours && err != nil {
		return DeadReplay{}, err
	}
	if isReplacement(rec) { // an operator edited and replayed the event, through another outbox
		return refuse(rec.Status, "it was replaced by an edited copy")
	}
	if owns {
		if err := o.checkLetterOfOwner(ctx, &letter, row, rec); err != nil {
			return DeadReplay{}, err
		}
	}
	if row.ContentType == mesh.ErasedContentType { // an erasure deletes dead letters last, and may have been interrupted
		return refuse(row.Status, "its payload was erased")
	}
	// Only the row's relay can send an ordered owner's replay in its turn. It learns of the replay from the decision.
	elsewhere := owns && !ours && s.Durable != nil && s.Durable.Ordered
	rowLost := false
	if elsewhere {
		if rowLost, err = o.admitLostRow(ctx, &letter); err != nil {
			return DeadReplay{}, err
		}
	}
	checked, err := o.checkForDeadLetter(ctx, &s, interrupted)
	if err != nil {
		return DeadReplay{}, err
	}
	next := cmp.Or(rec, firstRecord(&letter.Event, s.Name, letter.RetryCount, retries, now))
	if !interrupted {
		next = nextRecord(OpReplay, *next, row.Generation, a, now)
		switch err := checked.decideAt(ctx, &s, next, revision); {
		case errors.Is(err, mesh.ErrConflict):
			return refuse(meshtype.RecordReplaying, "")
		case err != nil:
			return DeadReplay{}, err
		}
	}
	if ours {
		if row, err = o.schema().applyRecord(ctx, o.db(), OpReplay, next); err != nil {
			if late := (*StateError)(nil); errors.As(err, &late) {
				err = errors.Join(err, closeOvertakenRecord(ctx, o.Mesh, row, next))
			}
			return DeadReplay{}, err
		}
	}
	done := DeadReplay{EventID: letter.ID, Subscription: s.Name, Generation: next.Generation}
	if elsewhere && !rowLost { // the other outbox may have lost the row, and then the letter is the only copy
		return done, nil
	}
	publish := checked.publishReplay
	if rowLost {
		publish = checked.publishWithoutRow
	}
	if err := publish(ctx, &s, letter.Event, next); err != nil {
		return DeadReplay{}, fmt.Errorf("outbox: replay dead letter %d: %w", seq, err)
	}
	if err := engine.Of(o.Mesh).DeadLetters.DiscardDeadLetter(ctx, seq); err != nil && !errors.Is(err, meshtype.ErrNoDeadLetter) {
		return done, fmt.Errorf("outbox: the event was replayed, its dead letter stays: %w", err)
	}
	return done, nil
}

// checkLetterOfOwner refuses the replay of a copy that a rebuild has superseded, and of an event that was skipped in
// another outbox, whose row would stay skipped. row is zero if this outbox lacks it.
func (o Operator) checkLetterOfOwner(ctx context.Context, letter *meshtype.DeadLetter, row store.Row, rec *meshtype.Record) error {
	superseded, err := o.schema().readCopies(ctx, o.db(), &row)
	if superseded[row.ID] {
		return errSuperseded(OpReplay, row)
	}
	if err != nil || row.ID != "" || letter.Source == "" || rec == nil || rec.Status != meshtype.RecordSkipped {
		return err
	}
	own, err := o.schema().Sources(ctx, o.db())
	if err != nil || own.Owns(letter.Source) {
		return err
	}
	return &StateError{Op: OpReplay, EventID: letter.ID, Status: rec.Status, Reason: "it was skipped in outbox " + o.outboxName(ctx, letter.Source) + ": replay it there"}
}

const hasEarlierEvent = `
select exists (select from {{schema}}.outbox where aggregate_id = $1 and seq < $2 and aggregate_type = $3 and consumer = $4 and ` + whereUnsettled + `)`

// admitLostRow reports whether a dead letter without a row here is this outbox's, as after a restore. The relay cannot
// keep its replay in order, so admitLostRow refuses while an earlier event of the aggregate is unsettled.
func (o Operator) admitLostRow(ctx context.Context, letter *meshtype.DeadLetter) (lost bool, err error) {
	own, err := o.schema().Sources(ctx, o.db())
	if err != nil || !own.Owns(letter.Source) {
		return false, err
	}
	var waits bool
	err = o.db().QueryRow(ctx, o.schema().SQL(hasEarlierEvent), letter.AggregateID, letter.Sequence, letter.AggregateType, letter.Consumer).Scan(&waits)
	if err != nil {
		return false, fmt.Errorf("outbox: replay dead letter %d: %w", letter.Seq, err)
	}
	if waits {
		return false, &StateError{Op: OpReplay, EventID: letter.ID, Status: store.StatusFailed,
			Reason: "it has no row to wait in, and would overtake an earlier event of its aggregate: wait for that event, or replay or skip it first"}
	}
	return true, nil
}

// publishWithoutRow sends a replay that an ordered owner runs at once.
func (o checkedOperator) publishWithoutRow(ctx context.Context, to *meshtype.SubscriptionState, e mesh.Event, rec *meshtype.Record) error {
	e = replayOf(e, to, rec)
	msg := e.Message(o.Mesh.Names.ReplaySubject(to.Name, e.Consumer, e.Type), wire.ReplayWithoutRowID(e.ID, to.Name, e.Generation))
	msg.Header.Set(wire.HeaderAfter, wire.AfterAnything)
	_, errs := natsconn.Of(o.Mesh.JetStream()).PublishAll(ctx, msg)
	return cmp.Or(errs...)
}

func (o Operator) outboxName(ctx context.Context, source string) string {
	return outboxname.Lookup(ctx, o.Mesh.JetStream(), o.Mesh.Names, map[string]string{source: ""})[source]
}
