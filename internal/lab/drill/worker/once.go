//go:build unix

package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// takesBatches reports whether the process's transactional handlers take batches. The second process's do not, so that faults
// move events between the two forms, as a deploy does.
func (h *handler) takesBatches() bool { return !strings.HasSuffix(h.name, "-2") }

// once returns the subscription whose effects happen exactly once.
func (h *handler) once() mesh.Subscription {
	if h.takesBatches() {
		return outbox.HandleBatch(outbox.NewSQL(h.db), mesh.Route[json.RawMessage]{Consumer: workload.Once, Type: workload.EventType}, h.handleBatch)
	}
	return outbox.Handle(outbox.NewSQL(h.db), mesh.RawRoute(workload.Once, workload.EventType), h.handleOnce)
}

// handleBatch is handleOnce for a batch. The journal notes the beginning of all events at once, since a pause may begin
// while the handler works through them.
func (h *handler) handleBatch(ctx context.Context, tx *sql.Tx, b mesh.Batch[json.RawMessage]) error {
	for _, d := range b {
		h.journal.Append(workload.Begin, d.ID, d.Attempt)
	}
	return eachEvent(b, func(d mesh.Delivery[json.RawMessage]) error {
		return h.runBegun(ctx, &d.Event, d.Attempt, insertEffect(ctx, tx, h, d))
	})
}

// postBatch is postOnce for a batch.
func (h *handler) postBatch(ctx context.Context, tx pgx.Tx, b mesh.Batch[workload.Posting]) error {
	return eachEvent(b, func(d mesh.Delivery[workload.Posting]) error { return h.postOnce(ctx, tx, d) })
}

// eachEvent handles a batch's events in turn. An error in an odd attempt fails its event alone, and an error in an even
// attempt fails the whole batch.
func eachEvent[T any](b mesh.Batch[T], handle func(mesh.Delivery[T]) error) error {
	for _, d := range b {
		err := handle(d.Delivery)
		if err != nil && d.Attempt%2 == 0 {
			return err
		}
		d.Fail(err)
	}
	return nil
}
