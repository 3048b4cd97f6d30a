package admin

import (
	"context"

	"jetmesh/admin/client"
)

// listRelays answers the operation.
func (s *opsHandlers) listRelays(ctx context.Context, _ in[none, none]) (out, error) {
	relay, err := s.relay(ctx)
	if err != nil {
		return out{}, err
	}
	return out{Body: client.RelayList{Items: []client.Relay{relay}}}, nil
}
