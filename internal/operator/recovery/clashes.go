package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
)

// A Clash is a new event that a subscription has not handled, because a lost or purged event has had its key. Its JSON is that of
// `jetmesh recover`.
type Clash struct {
	Subscription  string    `json:"subscription"`
	Type          string    `json:"type"`
	AggregateType string    `json:"aggregateType"`
	AggregateID   string    `json:"aggregateId"`
	Key           string    `json:"idempotencyKey"`
	EventID       string    `json:"eventId"`
	LostEventID   string    `json:"lostEventId,omitempty"` // the earlier event; empty for a command, a flow or a follow-up
	NoticedAt     time.Time `json:"noticedAt"`
	// DeadLetter is the number of the copy that stands for a dropped event. It is 0 if the event itself has failed.
	DeadLetter uint64 `json:"deadLetter,omitempty"`
}

// FindClashes lists the clashes that wait for a decision, the oldest first: those of the events of the operator's outbox,
// and those of the subscriptions that run on its database.
func FindClashes(ctx context.Context, op operator.Operator) (clashes []Clash, err error) {
	s := newSurvey(op)
	if s.mark, err = s.keeper.Inspect(ctx); err != nil {
		return nil, err
	}
	runsHere := func(subscription string) bool {
		return slices.ContainsFunc(s.mark.Readers, func(w marks.Work) bool { return w.Subscription == subscription })
	}
	copies := map[[2]string]int{} // by subscription and id
	err = engine.Of(op.Mesh).Ledger.EachRecord(ctx, func(r *meshtype.Record, _ uint64) {
		open := r.Status == meshtype.RecordFailed && r.ErrorCode == action.CodeClash
		if !open || !slices.Contains(s.mark.Sources, r.Source) && !runsHere(r.Subscription) {
			return
		}
		if r.StandsFor != "" {
			copies[[2]string{r.Subscription, r.EventID}] = len(clashes)
		}
		clashes = append(clashes, Clash{
			Subscription: r.Subscription, Type: r.EventType, AggregateType: r.AggregateType, AggregateID: r.AggregateID, Key: r.IdempotencyKey,
			EventID: cmp.Or(r.StandsFor, r.EventID), LostEventID: r.ClashesWith, NoticedAt: r.UpdatedAt.UTC(),
		})
	})
	if err == nil && len(copies) > 0 {
		err = engine.Of(op.Mesh).DeadLetters.EachDeadLetter(ctx, meshtype.DeadFilter{}, func(d meshtype.DeadLetter) error {
			if i, found := copies[[2]string{d.Subscription, d.ID}]; found {
				clashes[i].DeadLetter = max(clashes[i].DeadLetter, d.Seq)
			}
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("look for clashes of keys: %w", err)
	}
	gone := map[int]bool{} // their dead letters were removed without a word to their records
	for _, i := range copies {
		gone[i] = clashes[i].DeadLetter == 0
	}
	var open []Clash
	for i, c := range clashes {
		if !gone[i] {
			open = append(open, c)
		}
	}
	slices.SortStableFunc(open, func(a, b Clash) int { return a.NoticedAt.Compare(b.NoticedAt) })
	return open, nil
}
