package ledger

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/streamread"
)

// A Decision is an operator's action on one event in one subscription. It raises the record's generation, so messages
// of lower generations are ignored. An open decision is stored under <subscription>.<eventId>.open. While it is open,
// runners read the record even before a first delivery, and a relay updates the outbox row to match. Open decisions are
// few, and runners watch them.
type Decision struct {
	Subscription string    `json:"subscription"`
	EventID      string    `json:"eventId"`
	Generation   int       `json:"generation"`
	At           time.Time `json:"at"`
	// Batch is the id shared by decisions that are stored and closed together; "" for a single decision.
	Batch string `json:"-"`
	// Passing means that no message of an older generation can arrive as a first delivery, so the decision can be
	// closed as soon as the row is updated.
	Passing bool `json:"-"`
}

// Decide opens a decision and stores rec, or returns [mesh.ErrConflict] if the record is no longer at revision. The
// decision is written first: after a crash between the writes it names a generation that no record has, and is closed
// without effect.
func (l *Ledger) Decide(ctx context.Context, rec *meshtype.Record, revision uint64) error {
	_, errs := l.decide(ctx, decisionOf(rec), Recorded{Record: rec, Revision: revision})
	return errs[0]
}

// CloseDecision deletes a decision and the rest of its batch. Call it once the row is updated and no older message can
// still arrive.
func (l *Ledger) CloseDecision(ctx context.Context, d Decision) error {
	s, err := l.bus.JS.Stream(ctx, l.Stream)
	if err != nil {
		return fmt.Errorf("mesh: open failure records: %w", err)
	}
	if err := s.Purge(ctx, jetstream.WithPurgeSubject(l.DecisionSubject(d.Subscription, cmp.Or(d.Batch, d.EventID)))); err != nil {
		return fmt.Errorf("mesh: close decision about event %s: %w", d.EventID, err)
	}
	return nil
}

// OpenDecisions lists the open decisions of all subscriptions.
func (l *Ledger) OpenDecisions(ctx context.Context) ([]Decision, error) {
	var list []Decision
	err := l.each(ctx, l.DecisionSubject("*", "*"), func(msg *streamread.Message) {
		list = append(list, parseDecisions(msg.Data)...)
	})
	return list, err
}

// DecisionSubject is the subject of the open decision about an event. The arguments may be wildcards.
func (l *Ledger) DecisionSubject(subscription, eventID string) string {
	return l.RecordSubject(subscription, eventID) + ".open"
}

// DecideAt is [Ledger.Decide] before a replay to a destination. A queue reads the record before every delivery and
// needs no open decision.
func (l *Ledger) DecideAt(ctx context.Context, s *meshtype.SubscriptionState, rec *meshtype.Record, revision uint64) error {
	if s.Queue == nil {
		return l.Decide(ctx, rec, revision)
	}
	_, err := l.Store(ctx, rec, revision)
	return err
}
