package relay

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
)

// decisionsLoop applies operators' decisions that reached the failure record but not the row, because the operator
// crashed in between. It also closes decisions that are no longer needed. Once per session it restores the skips that
// NATS has lost.
func (s *decisionSweeper) decisionsLoop(ctx context.Context) error {
	restored := false
	for range retry.NowAndEvery(ctx, s.tuning.DecisionInterval) {
		var err error
		if !restored {
			err = s.restoreSkips(ctx)
			restored = err == nil
		}
		err = cmp.Or(err, s.run(ctx))
		s.health.tasks.Note("decisions", err)
		if err != nil && ctx.Err() == nil {
			s.logFault(zerolog.WarnLevel, err).Msg("cannot finish interrupted operator decisions")
		}
	}
	return nil
}

// decisionRetention is how long a decision stays open. It is far longer than a message of an older generation can be in
// flight. Once the decision is closed, only the failure record keeps such a message from running the handler.
const decisionRetention = 24 * time.Hour

const (
	// decisionGrace is how long an operator has to update the row after the record before the relay does it.
	decisionGrace = 5 * time.Second
	// decisionAbandonAge is the age at which a decision that still has no failure record counts as abandoned.
	decisionAbandonAge = time.Minute
)

// A decisionSweeper caches the state of open decisions, because a bulk operation can leave many open.
type decisionSweeper struct {
	*session
	routes *routes
	known  map[ledger.Decision]decisionState
}

// A decisionState says whether an open decision has reached its row.
type decisionState int

const (
	decisionAbandoned decisionState = iota // the operator never wrote the failure record
	decisionApplied                        // the row is up to date, or the decision does not affect the row
	decisionForeign                        // the event belongs to another outbox
)

func (s *decisionSweeper) run(ctx context.Context) error {
	open, err := engine.Of(s.m).Ledger.OpenDecisions(ctx)
	if err != nil {
		return err
	}
	known := map[ledger.Decision]decisionState{}
	bySubscription := map[string][]ledger.Decision{} // decisions whose state is not cached yet
	for _, d := range open {
		if f, ok := s.known[d]; ok {
			known[d] = f
		} else if s.m.Now().Sub(d.At) >= decisionGrace {
			bySubscription[d.Subscription] = append(bySubscription[d.Subscription], d)
		}
	}
	s.known = known
	for _, all := range bySubscription {
		for part := range slices.Chunk(all, store.MaxDecisionBatch) {
			if err := s.apply(ctx, part); err != nil {
				return err
			}
		}
	}
	return s.close(ctx, open)
}

// apply updates the rows that are behind their decisions. All decisions must belong to one subscription.
func (s *decisionSweeper) apply(ctx context.Context, decisions []ledger.Decision) error {
	ids := make([]string, len(decisions))
	for i, d := range decisions {
		ids[i] = d.EventID
	}
	rows, err := s.host.Rows(ctx, ids)
	if err != nil {
		return err
	}
	var behind []ledger.Decision
	var behindIDs []string
	for _, d := range decisions {
		switch row, ours := rows[d.EventID]; {
		case !ours:
			s.known[d] = decisionForeign
		case row.Generation >= d.Generation && s.routes.subscription(row.Consumer) == d.Subscription:
			s.known[d] = decisionApplied
		default:
			behind = append(behind, d)
			behindIDs = append(behindIDs, d.EventID)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	records, err := engine.Of(s.m).Ledger.Records(ctx, decisions[0].Subscription, behindIDs)
	if err != nil {
		return err
	}
	for i, d := range behind {
		rec := records[i].Record
		owner := s.routes.subscription(rows[d.EventID].Consumer)
		switch {
		case records[i].Err != nil:
			continue // an unreadable record needs manual repair; see meshtype.ErrUnreadable
		case rec == nil || rec.Generation < d.Generation:
			if s.m.Now().Sub(d.At) >= decisionAbandonAge {
				s.known[d] = decisionAbandoned
			}
			continue
		case owner == "":
			continue // retry once the relay knows the consumer's owner
		case owner == d.Subscription: // a webhook queue's decision does not affect the row
			if err := s.host.ApplyDecision(ctx, rec); err != nil {
				return err
			}
		}
		s.known[d] = decisionApplied
	}
	return nil
}

// close closes the decisions that are no longer needed. The decisions of one bulk operation close together.
func (s *decisionSweeper) close(ctx context.Context, open []ledger.Decision) error {
	type key struct{ subscription, id string }
	keep := map[key]bool{}
	closing := map[key]ledger.Decision{}
	for _, d := range open {
		k := key{d.Subscription, cmp.Or(d.Batch, d.EventID)}
		f, ok := s.known[d]
		switch {
		case !ok || f == decisionForeign, f == decisionApplied && !d.Passing && s.m.Now().Sub(d.At) <= decisionRetention:
			keep[k] = true
		default:
			closing[k] = d
		}
	}
	for k, d := range closing {
		if keep[k] {
			continue
		}
		if err := engine.Of(s.m).Ledger.CloseDecision(ctx, d); err != nil {
			return err
		}
	}
	return nil
}
