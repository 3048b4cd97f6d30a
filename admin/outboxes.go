package admin

import (
	"context"
	"encoding/json"

	"jetmesh/admin/client"
)

const outboxKey = "outbox." // and the outbox's id, in the bucket mesh-admin

// outboxes lists the outboxes that have an admin server.
func (s *deps) outboxes(ctx context.Context) ([]client.Outbox, error) {
	list := []client.Outbox{}
	err := s.bucket.All(ctx, outboxKey+"*", func(_ string, data []byte, _ uint64) {
		var o client.Outbox
		if json.Unmarshal(data, &o) == nil {
			list = append(list, o)
		}
	})
	return list, err
}
