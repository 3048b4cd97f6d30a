package relay

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/retry"
	"jetmesh/outbox/internal/store"
)

// decisionsLoop lets rows follow decisions whose operator crashed between record and row, and
// closes those that nothing can contradict any more.
func (s *decisionSweeper) decisionsLoop(ctx context.Context) error {
	for range retry.NowAndEvery(ctx, decisionSweepInterval) {
		if err := s.run(ctx); err != nil && ctx.Err() == nil {
			s.logFault(zerolog.WarnLevel, err).Msg("cannot finish interrupted operator decisions")
		}
	}
	return nil
}

var (
	decisionSweepInterval = 15 * time.Second
	// decisionRetention is how long a decision stays open: until no message of an older generation can
	// still be on its way, with a wide margin. Past it the record alone decides, on a redelivery.
	decisionRetention = 24 * time.Hour
)

const (
	// decisionGrace is the time that an operator may take between record and row.
	decisionGrace = 5 * time.Second
	// decisionAbandonAge is the age at which a decision without its record was given up: more than an operator
	// may take between the two.
	decisionAbandonAge = time.Minute
)

// A decisionSweeper remembers the state of decisions that stay open: after a batch they may be many.
type decisionSweeper struct {
	*session
	routes *routes
	known  map[ledger.Decision]decisionState
}

// A decisionState is the state of a decision.
type decisionState int

const (
	decisionAbandoned decisionState = iota // its record is not there yet
	decisionApplied                        // its row, or no row has to follow it
	decisionForeign                        // its row is in another outbox
)

func (s *decisionSweeper) run(ctx context.Context) error {
	open, err := s.m.Engine(sibling.Only).Ledger.OpenDecisions(ctx)
	if err != nil {
		return err
	}
	known := map[ledger.Decision]decisionState{}
	bySubscription := map[string][]ledger.Decision{} // the decisions to look at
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

// apply lets the rows of one subscription's decisions follow, where they have not.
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
			behind, behindIDs = append(behind, d), append(behindIDs, d.EventID)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	records, err := s.m.Engine(sibling.Only).Ledger.Records(ctx, decisions[0].Subscription, behindIDs)
	if err != nil {
		return err
	}
	for i, d := range behind {
		rec, owner := records[i].Record, s.routes.subscription(rows[d.EventID].Consumer)
		switch {
		case records[i].Err != nil:
			continue // by hand, see mesh.ErrUnreadable
		case rec == nil || rec.Generation < d.Generation:
			if s.m.Now().Sub(d.At) >= decisionAbandonAge {
				s.known[d] = decisionAbandoned // the operator never got as far as the record
			}
			continue
		case owner == "":
			continue // until the routes know the owner
		case owner == d.Subscription: // a tap's decision does not affect the row
			if err := s.host.ApplyDecision(ctx, rec); err != nil {
				return err
			}
		}
		s.known[d] = decisionApplied
	}
	return nil
}

// close ends the decisions that are no longer needed. The decisions of a batch end together.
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
		if err := s.m.Engine(sibling.Only).Ledger.CloseDecision(ctx, d); err != nil {
			return err
		}
	}
	return nil
}
