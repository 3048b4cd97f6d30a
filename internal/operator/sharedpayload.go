package operator

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/internal/outbox/store"
)

// Reading a payload from the topic log takes a second statement, so that only users of topics need a grant on the log.

// withSharedPayloads completes the first rows, up to store.MaxReadBytes of payloads, and returns those.
func (s Schema) withSharedPayloads(ctx context.Context, db Querier, rows []store.Row) ([]store.Row, error) {
	if !slices.ContainsFunc(rows, store.Row.SharesPayload) {
		return rows, nil
	}
	ids := make([]string, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	payloads, err := store.ReadSharedPayloads(ctx, db, store.Schema(s), ids, store.MaxReadBytes)
	if err != nil {
		return nil, fmt.Errorf("read payloads from the topic log: %w", err)
	}
	for i, payload := range payloads {
		rows[i].Payload = payload
	}
	return rows[:len(payloads)], nil
}
