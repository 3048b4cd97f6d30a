package contracts

import (
	"context"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh"
	"jetmesh/mesh/event"
)

// tryStreams tries the waiting payloads that no outbox row stands for: a tap's backlog and dead letters, and an owner's
// events that were published straight to NATS.
func (c *check) tryStreams(ctx context.Context, file, base shape.File) (client.ContractTrial, error) {
	ts, err := c.newTrials(ctx, file, base)
	if err != nil {
		c.doubt("the payloads in NATS were not tried: %s", err)
		return client.ContractTrial{}, nil
	}
	dead, err := c.Mesh.DeadLetterDepths(ctx)
	if err != nil {
		return client.ContractTrial{}, err
	}
	names := c.Mesh.Names
	for _, t := range ts.all {
		r := t.reader
		read := func(stream, subject string, from uint64) {
			if err != nil || ts.full() || r.Reply || strings.ContainsAny(subject, "*> \t\r\n") {
				return
			}
			err = streamread.Source{JS: c.Mesh.JetStream(), Stream: stream, Subject: subject}.Between(ctx, from, 0, func(m *streamread.Message) bool {
				e, invalid := event.ParseMessage(m.Header, m.Data)
				hasRow := uuid.Validate(e.Source) == nil
				return invalid != nil || e.ContentType == mesh.ErasedContentType || hasRow && !r.Tap || ts.tryWaiting(t, e.ID, e.Payload)
			})
		}
		switch sub := c.state.subscriptions[r.Subscription]; {
		case sub == nil || sub.Durable == nil:
			if r.From != shape.FromNow || !r.Tap {
				read(names.EventsStream(), names.EventSubject(r.Consumer, r.Type), 1)
			}
		case sub.Durable.Pending > 0 || sub.Durable.AckPending > 0:
			read(names.EventsStream(), names.EventSubject(r.Consumer, r.Type), sub.Durable.AckFloor+1)
			read(names.EventsStream(), names.ReplaySubject(r.Subscription, r.Consumer, r.Type), sub.Durable.AckFloor+1)
		}
		if dead[r.Subscription] > 0 {
			read(names.DeadStream(), names.DeadSubject(r.Subscription, r.Consumer, r.Type), 1)
		}
	}
	if err != nil {
		return client.ContractTrial{}, fmt.Errorf("contracts: read the payloads in NATS: %w", err)
	}
	return ts.result(), nil
}
