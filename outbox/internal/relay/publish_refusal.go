package relay

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// mayPublish refuses once the lease may have expired. It also refuses after a reconnect: the server may have lost
// messages, which the next session looks for first.
func (s *session) mayPublish() error {
	if !s.lease.valid() {
		return errLeaseLost
	}
	if s.m.Conn().Stats().Reconnects != s.reconnects {
		return errReconnected
	}
	return nil
}

var errReconnected = errors.New("the connection to NATS was lost and is back")

// refusedItself tells a message that the server refuses for its own sake from one that could not be
// delivered now: a broken connection, a stream that is full or has no leader, an account at its
// limit. In doubt it is the server's state and will pass, not the message's fault.
func refusedItself(err error) bool {
	switch {
	case errors.Is(err, nats.ErrMaxPayload), errors.Is(err, nats.ErrBadSubject), errors.Is(err, nats.ErrBadHeaderMsg):
		return true
	}
	var api *jetstream.APIError
	return errors.As(err, &api) && (api.ErrorCode == 10054 || api.ErrorCode == 10097) // message, header exceeds the maximum
}

// park fails a row that can never be published, so that it blocks no other row. Like every failure that is
// no handler's, it goes into the record first.
func (p *publisher) park(ctx context.Context, it *item, why error) error {
	p.s.log.Error().Err(why).Str("event_id", it.event.ID).Str("consumer", it.event.Consumer).Str("type", it.event.Type).
		Msg("event can never be published, parked as failed")
	parked, err := p.s.host.Park(ctx, it.event.ID, why)
	if err != nil {
		return fmt.Errorf("park event %s: %w", it.event.ID, err)
	}
	if parked {
		p.s.stats.parked.Add(1)
	}
	return nil
}
