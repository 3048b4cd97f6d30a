//go:build full

package recovery

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// storeAsCopy turns an exhausted clash into the other stored form: its event is settled, and an exhausted copy with an id
// of its own stands for it.
func (s *twoServices) storeAsCopy(op operator.Operator, exhausted meshtype.DeadLetter, lostID string) {
	ctx, engine := s.t.Context(), engine.Of(op.Mesh)
	kept := exhausted.Event
	_, err := op.Skip(ctx, kept.ID, operator.Action{})
	requireNoError(s.t, err)
	kept.ID = uuid.NewString()
	rec := ledger.NewRecord(&kept, exhausted.Subscription, time.Now())
	rec.UpdatedAt = rec.CreatedAt
	rec.ClashesWith = lostID
	rec.StandsFor = exhausted.ID
	failure := invoke.Failed(action.CodeClash, "a lost event has had this key")
	failure.Permanent = true
	ledger.Conclude(rec, mesh.Attempt{Number: 1, StartedAt: time.Now()}, failure, mesh.Backoff{})
	_, err = engine.Ledger.StoreOnce(ctx, rec, 0)
	requireNoError(s.t, err)
	requireNoError(s.t, engine.DeadLetters.Bury(ctx, &kept, rec, exhausted.StreamSeq))
}

func TestStoredCopiesOfDroppedClashesWaitForADecision(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.start(outbox.Handle(outbox.New(s.billing.Pool), charged, enter))
		s.loseOrders()
		s.place(2, 21)
		s.place(3, 31)
		s.expectAmounts(10, 20, 30, 40)
		op := s.shopOperator()
		listed, _, err := engine.Of(op.Mesh).DeadLetters.DeadLetters(s.t.Context(), meshtype.DeadFilter{}, 10, "")
		requireNoError(s.t, err)
		lostID := s.clashes(op)[0].LostEventID
		for _, d := range listed {
			whole, err := engine.Of(op.Mesh).DeadLetters.DeadLetter(s.t.Context(), d.Seq)
			requireNoError(s.t, err)
			s.storeAsCopy(op, whole, lostID)
		}

		clashes := s.clashes(op)
		if len(clashes) != 2 || clashes[0].DeadLetter == 0 || clashes[1].DeadLetter == 0 {
			s.t.Fatalf("got the clashes %+v, want the dead letters of orders 2 and 3", clashes)
		}
		_, err = op.ReplayDead(s.t.Context(), clashes[0].DeadLetter, operator.Action{})
		requireNoError(s.t, err)
		requireNoError(s.t, upkeep.Discard(s.t.Context(), op.Mesh, clashes[1].DeadLetter, "anna"))
		s.expectAmounts(10, 20, 21, 30, 40)
		if open := s.clashes(op); len(open) > 0 {
			s.t.Errorf("these are open after the decisions: %+v", open)
		}
	})
}
