package contracts

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
)

// Handlers implements the admin API's operations on contracts.
type Handlers struct{ *handler.Deps }

// GetContracts returns the readers of each event type.
func (h *Handlers) GetContracts(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	all, err := Read(ctx, h.Deps)
	return handler.Out{Body: all}, err
}

// Read returns every event type that has a reader, a subscriber or a stored event for a consumer, with its shapes.
func Read(ctx context.Context, d *handler.Deps) (client.Contracts, error) {
	s, err := readState(ctx, d)
	if err != nil {
		return client.Contracts{}, err
	}
	all := client.Contracts{Types: []client.ContractType{}, Shapes: map[string]json.RawMessage{}, Outboxes: s.outboxes}
	use := func(hash string) string {
		if s.shapes[hash].IsZero() {
			return ""
		}
		if all.Shapes[hash] == nil {
			all.Shapes[hash] = s.shapes[hash].JSON()
		}
		return hash
	}
	for _, eventType := range slices.Sorted(maps.Keys(s.consumers)) {
		t := client.ContractType{EventType: eventType, Readers: []client.ContractReader{}, Writers: []client.ContractWriter{}}
		for _, r := range s.readersOf(eventType) {
			t.Readers = append(t.Readers, client.ContractReader{
				Subscription: r.Subscription, Consumer: r.Consumer, Shape: use(r.hash), CannotTell: r.Unknown, Running: r.running,
				Tap: r.Tap, Reply: r.Reply, RefuseUnknown: r.RefuseUnknown,
			})
		}
		slices.SortStableFunc(t.Readers, func(a, b client.ContractReader) int {
			return cmp.Or(cmp.Compare(a.Subscription, b.Subscription), cmp.Compare(a.Consumer, b.Consumer))
		})
		for _, w := range s.writers[eventType] {
			t.Writers = append(t.Writers, client.ContractWriter{Subscription: w.subscription, Consumer: w.Consumer, Shape: use(w.hash), Reply: w.Reply})
		}
		all.Types = append(all.Types, t)
	}
	return all, nil
}
