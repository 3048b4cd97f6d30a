package relay

import (
	"context"
	"errors"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

var errNewMaxPayload = errors.New("NATS has a new max_payload")

// payloadLoop ends the session when the limit of a message is no longer the given one. The next session stores the new
// limit for the writers.
func (s *session) payloadLoop(ctx context.Context, limit int) error {
	nc := s.m.Conn()
	for range retry.Every(ctx, s.tuning.PayloadInterval) {
		if !nc.IsConnected() {
			continue
		}
		if s.messageLimit(ctx) != limit {
			return errNewMaxPayload
		}
		offered, err := natsconn.OfferedMaxPayload(ctx, nc)
		if err != nil {
			s.log.Debug().Err(err).Msg("cannot ask NATS for its max_payload")
			continue
		}
		isNews := offered != s.offeredPayload // servers that differ must not cause a reconnect in every round
		s.offeredPayload = offered
		if isNews && offered != nc.MaxPayload() && nc.Opts.AllowReconnect {
			return errors.Join(errNewMaxPayload, nc.ForceReconnect())
		}
	}
	return nil
}
