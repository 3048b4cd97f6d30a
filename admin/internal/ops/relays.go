package ops

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
)

// ListRelays returns the outbox's relay with its lease and backlog.
func (s *Handlers) ListRelays(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	relay, err := s.Relay(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: client.RelayList{Items: []client.Relay{relay}}}, nil
}
