package embedded

import (
	"context"
	"errors"
	"net"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// awaitAdmission returns once the database is no unadopted copy, and the subscriptions have their durables. A refusal
// must not end Run: the commands that lift it need this NATS.
func (s *Server) awaitAdmission(ctx context.Context, m *mesh.Mesh, console net.Listener) error {
	var standIn standIn
	defer standIn.stop()
	for range retry.NowAndEvery(ctx, time.Second) {
		err := s.cfg.Schema.RefuseCopy(ctx, s.cfg.DB)
		unanswered := err != nil && !errors.Is(err, outbox.ErrCopy)
		if err == nil {
			err = engine.Of(m).Place(ctx, s.cfg.Subscriptions...) // or the relay would take the first events for those of an unknown consumer
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
		case unanswered:
			s.waitForPostgres(err)
		default:
			s.waitForOperator(err)
			standIn.start(console)
		}
	}
	return ctx.Err()
}

func (s *Server) waitForOperator(err error) {
	now := &state{text: "waiting for an operator: " + err.Error()}
	if s.state.Swap(now).text != now.text {
		s.cfg.Logger.Error().Err(err).Msg("cannot start the handlers; NATS stays up for the command line")
	}
}
