package relay

import (
	"context"
	"errors"

	"jetmesh/internal/retry"
)

var errNewMaxPayload = errors.New("NATS has a new max_payload")

// payloadLoop ends the session when the limit of a message is no longer the given one. The next session stores the new
// limit for the writers. NATS tells its limit only to a new connection.
func (s *session) payloadLoop(ctx context.Context, limit int) error {
	for range retry.Every(ctx, s.tuning.PayloadInterval) {
		if s.m.Conn().IsConnected() && s.messageLimit(ctx) != limit {
			return errNewMaxPayload
		}
	}
	return nil
}
