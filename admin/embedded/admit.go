package embedded

import (
	"context"
	"errors"
	"net"
	"time"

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
			err = s.place(ctx, m)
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

// place creates the durables, so that the relay does not take the first events for those of an unknown consumer. It
// first turns on the order that the code asks for. Elsewhere an operator does that, since other processes may be running.
func (s *Server) place(ctx context.Context, m *mesh.Mesh) error {
	durables, err := m.Durables(ctx)
	if err != nil {
		return err
	}
	for _, d := range durables {
		var to mesh.Settings
		for _, sub := range s.cfg.Subscriptions {
			if sub.Name == d.Subscription && sub.Ordered && !d.Ordered {
				to.Ordered = new(true)
			}
		}
		if to == (mesh.Settings{}) {
			continue
		}
		if err := m.SetSubscription(ctx, d.Subscription, to, 0); err != nil {
			return err
		}
		s.cfg.Logger.Info().Str("subscription", d.Subscription).Msg("turned on Ordered, as the code asks")
	}
	return m.Place(ctx, s.cfg.Subscriptions...)
}

func (s *Server) waitForOperator(err error) {
	now := &state{text: "waiting for an operator: " + err.Error()}
	if s.state.Swap(now).text != now.text {
		s.cfg.Logger.Error().Err(err).Msg("cannot start the handlers; NATS stays up for the command line")
	}
}
