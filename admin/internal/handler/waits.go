package handler

import (
	"context"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
)

// Waits returns why rows wait for another run, by their seq.
func (d *Deps) Waits(ctx context.Context, seqs []int64) (map[int64]eventstate.StoredWait, error) {
	return operator.Schema(d.Schema).Waits(ctx, d.DB, seqs)
}

// Unsettled returns the seqs of the rows that may run again.
func Unsettled(rows []store.Row) (seqs []int64) {
	for i := range rows {
		state := eventstate.Of(rows[i].Status, rows[i].NextRetryAt != nil, false)
		if state == eventstate.Waiting || state == eventstate.Retrying {
			seqs = append(seqs, rows[i].Seq)
		}
	}
	return seqs
}
