package handler

import (
	"context"
	"encoding/json"

	"jetmesh/admin/client"
)

// OutboxKey, followed by an outbox's id, is the bucket key under which an admin server registers that outbox.
const OutboxKey = "outbox."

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
