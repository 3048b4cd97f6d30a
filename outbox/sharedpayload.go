package outbox

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/sharedpayload"
)

// Reading a payload from the topic log takes a second statement, so that only users of topics need a grant on the log.

// sharesPayload reports whether a row that was read with its payload has left that to the topic log.
func (r Row) sharesPayload() bool { return r.Status == StatusDispatched && r.Payload == nil }

const selectSharedPayload = `select encode(` + sharedpayload.OfRow + `, 'hex') from {{schema}}.outbox o where o.id = $1::uuid`

// scanSharedPayload reads the row of selectSharedPayload.
func (r *Row) scanSharedPayload(scan scanner) error {
	var text *string
	err := scan(&text)
	if err == nil && text != nil {
		r.Payload, err = hex.DecodeString(*text)
	}
	return err
}

// withSharedPayloads completes the first rows, up to store.MaxReadBytes of payloads, and returns those.
func (s Schema) withSharedPayloads(ctx context.Context, db Querier, rows []Row) ([]Row, error) {
	if !slices.ContainsFunc(rows, Row.sharesPayload) {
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
