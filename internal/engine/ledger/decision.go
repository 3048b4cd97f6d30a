package ledger

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh/meshtype"
)

// A Decision is an operator's word about one event at one subscription: it raised the record's
// generation, and messages of a lower one count for nothing. While a decision is open, under
// <subscription>.<eventId>.open beside the record, runners look at the record before they run
// the handler even of a first delivery, and a relay makes the row follow. The set of open
// decisions is small; runners watch it.
type Decision struct {
	Subscription string    `json:"subscription"`
	EventID      string    `json:"eventId"`
	Generation   int       `json:"generation"`
	At           time.Time `json:"at"`
	// Batch is shared by decisions that are stored, and closed, together; "" where there is one alone.
	Batch string `json:"-"`
	// Passing: no message of an older generation can come as a first delivery, so the decision is closed as soon as
	// the row has followed.
	Passing bool `json:"-"`
}

// Decide opens a decision and stores the record that states it, if its revision is still the
// given one, else [meshtype.ErrConflict]. The decision is opened first: after a crash between the two it
// speaks of a generation that no record has, and is closed without effect.
func (l *Ledger) Decide(ctx context.Context, rec *meshtype.Record, revision uint64) error {
	_, errs := l.decide(ctx, decisionOf(rec), Recorded{Record: rec, Revision: revision})
	return errs[0]
}

// CloseDecision ends a decision that the row has followed and no message can contradict any more, and with it those of
// its batch.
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

// DecideAt is [Ledger.Decide] before a replay to a destination. A queue reads the record before every delivery and needs no open decision.
func (l *Ledger) DecideAt(ctx context.Context, s *meshtype.SubscriptionState, rec *meshtype.Record, revision uint64) error {
	if s.Queue == nil {
		return l.Decide(ctx, rec, revision)
	}
	_, err := l.Store(ctx, rec, revision)
	return err
}
