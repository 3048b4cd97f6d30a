package handler

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/outboxname"
)

// OutboxKey, followed by an outbox's id, is the bucket key under which an admin server registers that outbox.
const OutboxKey = outboxname.RegistrationKey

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

// OutboxNames returns the name of each outbox of the mesh by its source id, also of those without an admin server.
func (s *Deps) OutboxNames() map[string]string {
	return s.Peers.Names()
}

// SourceOf returns the id of the outbox with this name. It returns any other text as it is, since a retired outbox's id
// is no longer listed.
func (s *Deps) SourceOf(ctx context.Context, outbox string) string {
	if outbox == "" {
		return outbox
	}
	if o, err := s.Peers.Find(ctx, outbox); err == nil && o.Source != "" {
		return o.Source
	}
	return outbox
}

// OtherOutboxes returns the sorted names of all outboxes but this server's.
func (s *Deps) OtherOutboxes() []string {
	own := s.Peers.Name()
	return slices.DeleteFunc(slices.Sorted(maps.Values(s.Peers.Names())), func(name string) bool { return name == own })
}
