package webhook

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"jetmesh/mesh"
)

// Send makes one attempt to deliver an event, without a mesh. Use it to test an endpoint. If the settings are invalid,
// it sends nothing and returns an error; a failed request is reported in Attempt.Err. An event without an id is given
// one.
func Send(ctx context.Context, e Endpoint, client ClientConfig, event mesh.Event) (*Attempt, error) {
	h, err := newHandler(Config{Endpoint: e, Client: client})
	if err != nil {
		return nil, err
	}
	defer h.close()
	if event.ID == "" {
		id, err := uuid.NewV7()
		if err != nil {
			return nil, fmt.Errorf("webhook: make an id: %w", err)
		}
		event.ID = id.String()
	}
	d := &h.endpoints[defaultKey].delivery
	if d.url == nil {
		return nil, errors.New("webhook: the endpoint has no URL")
	}
	return d.send(ctx, &event, 1), nil
}
