package jobs

import (
	"context"

	"jetmesh/internal/owedreplay"
)

// noteReplayMade credits a webhook replay against the one that its endpoint may be owed, if it has sent every event.
func (w *worker) noteReplayMade(ctx context.Context) error {
	if w.doc.Period == nil || w.doc.Replayed < w.doc.Total {
		return nil
	}
	return w.retryUntilDone(ctx, "note a replay", func() error {
		own, err := w.Outbox.ReadOrLast(ctx)
		if err != nil {
			return err
		}
		return owedreplay.Of(w.Bucket.Mesh).NoteMade(ctx, *w.doc.Period, own.All(), w.doc.Tenant != "")
	})
}
