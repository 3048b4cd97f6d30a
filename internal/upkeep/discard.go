package upkeep

import (
	"context"
	"errors"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// Discard deletes a dead letter for an operator. A webhook queue has no row that could be skipped, so its event counts as skipped
// from then on. So does a clash, which may have no row either. An owner's other events stay failed.
func Discard(ctx context.Context, m *mesh.Mesh, seq uint64, by string) error {
	letter, err := engine.Of(m).DeadLetters.DeadLetter(ctx, seq)
	if err != nil {
		return err
	}
	if letter.ID != "" {
		if err := skipWithoutRow(ctx, m, &letter, by); err != nil {
			return err
		}
	}
	return engine.Of(m).DeadLetters.DiscardDeadLetter(ctx, seq)
}

func skipWithoutRow(ctx context.Context, m *mesh.Mesh, letter *meshtype.DeadLetter, by string) error {
	layers := engine.Of(m)
	to, err := layers.Registry.Destination(ctx, letter.Subscription)
	for hops := 0; err == nil && to.Durable == nil && to.Floor != nil && to.Floor.RenamedTo != "" && hops < 10; hops++ {
		to, err = layers.Registry.Subscription(ctx, to.Floor.RenamedTo)
	}
	if errors.Is(err, mesh.ErrNoSubscription) || err == nil && to.Kind != meshtype.KindQueue && letter.ErrorCode != action.CodeClash {
		return nil
	}
	if err != nil {
		return err
	}
	rec, revision, err := layers.Ledger.Record(ctx, to.Name, letter.ID)
	if err != nil || rec == nil || rec.Status != meshtype.RecordFailed || !rec.Exhausted || rec.Generation != letter.Generation {
		return err
	}
	rec.Generation++ // so that a redelivery does not run the handler
	rec.Status = meshtype.RecordSkipped
	rec.Exhausted = false
	rec.NextRetryAt = time.Time{}
	rec.DecidedBy = by
	rec.Reason = "its dead letter was discarded"
	rec.UpdatedAt = m.Now()
	if err := layers.Ledger.DecideAt(ctx, &to, rec, revision); !errors.Is(err, mesh.ErrConflict) { // somebody has just replayed it
		return err
	}
	return nil
}
