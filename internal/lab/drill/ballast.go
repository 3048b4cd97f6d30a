//go:build unix

package drill

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// ballast is the consumer name of the filler messages that make the stream full. It has no subscription.
const ballast = "drill-ballast"

// keepFull fills the events stream, and fills it again when the relay makes room by trimming.
func (s *servers) keepFull(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for {
		if err := s.fill(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}

// fill publishes ever smaller ballast messages, until the events stream has no room even for a small event.
func (s *servers) fill(ctx context.Context) error {
	subject := s.mesh.Names.EventSubject(ballast, "drill.ballast")
	for size := 512 << 10; size > 64; {
		_, err := s.mesh.JetStream().PublishMsg(ctx, &nats.Msg{Subject: subject, Data: make([]byte, size)})
		switch {
		case err == nil:
		case streamFull(err):
			size /= 8
		default:
			return err
		}
	}
	return nil
}

func streamFull(err error) bool {
	var api *jetstream.APIError
	return errors.As(err, &api) && api.ErrorCode == 10077 // maximum bytes exceeded
}

// removeBallast purges the ballast, and retries while NATS is unavailable.
func (s *servers) removeBallast(ctx context.Context) error {
	for {
		err := s.purgeBallast(ctx)
		if errors.Is(err, jetstream.ErrStreamNotFound) { // a wipe removed the stream with the ballast
			return nil
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		retry.Sleep(ctx, 200*time.Millisecond)
	}
}

func (s *servers) purgeBallast(ctx context.Context) error {
	stream, err := s.mesh.JetStream().Stream(ctx, s.mesh.Names.EventsStream())
	if err != nil {
		return err
	}
	return stream.Purge(ctx, jetstream.WithPurgeSubject(s.mesh.Names.ConsumerFilter(ballast)))
}
