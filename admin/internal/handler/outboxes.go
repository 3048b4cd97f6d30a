package handler

import (
	"context"
	"encoding/json"

	"jetmesh/admin/client"
)

const OutboxKey = "outbox." // followed by an outbox's id, this is the key of its registration in the bucket

// Outboxes lists the outboxes that have an admin server.
func (s *Deps) Outboxes(ctx context.Context) ([]client.Outbox, error) {
	list := []client.Outbox{}
	err := s.Bucket.All(ctx, OutboxKey+"*", func(_ string, data []byte, _ uint64) {
		var o client.Outbox
		if json.Unmarshal(data, &o) == nil {
			list = append(list, o)
		}
	})
	return list, err
}
