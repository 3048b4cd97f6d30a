package ops

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
)

// ListOutboxes returns the directory of the mesh's outboxes.
func (s *Handlers) ListOutboxes(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	list, err := s.Peers.List(ctx)
	return handler.Out{Body: client.OutboxList{Items: list}}, err
}
