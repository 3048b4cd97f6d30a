package contracts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

var errHiddenUnknown = errors.New("it is unknown which fields their outbox hides")

// tryStreams tries the waiting payloads that are only in NATS: an owner's events that were published without an outbox.
// Taps get none of those. On an error it also returns the findings so far.
func (c *check) tryStreams(ctx context.Context, file, base shape.File) (client.ContractTrial, error) {
	ts, err := c.newTrials(ctx, file, base)
	if err != nil || len(ts.all) == 0 {
		return client.ContractTrial{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, handler.TimeLeft(ctx)*3/4)
	defer cancel()
	dead, err := engine.Of(c.Mesh).DeadLetters.DeadLetterDepths(ctx)
	names := c.Mesh.Names
	hidden := sync.OnceValue(func() redact.Lists { return c.HiddenByOutbox(ctx) })
	var leftOut error
	for _, t := range ts.all {
		r, own := t.reader, t.hidden
		read := func(stream, subject string, from uint64) {
			if err != nil || ts.full() || r.Reply || r.Tap || strings.ContainsAny(subject, "*> \t\r\n") {
				return
			}
			err = streamread.Source{JS: c.Mesh.JetStream(), Stream: stream, Subject: subject}.Between(ctx, from, 0, func(m *streamread.Message) bool {
				e, invalid := mesh.ParseMessage(m.Header, m.Data)
				if hasRow := uuid.Validate(e.Source) == nil; invalid != nil || e.ContentType == mesh.ErasedContentType || hasRow {
					return ts.admit(m.Data)
				}
				switch fields, named := hidden().Of(e.Source).Fields(); {
				case stream == names.DeadStream() && !access.ActorOf(ctx).May(access.ViewDeadLetters):
					leftOut = access.Denied(access.ViewDeadLetters)
				case !named:
					leftOut = errHiddenUnknown
				default:
					t.hidden = slices.Concat(own, fields)
					return ts.tryWaiting(t, e.ID, e.ContentType, e.Payload)
				}
				return ts.admit(m.Data)
			})
		}
		switch sub := c.state.subscriptions[r.Subscription]; {
		case sub == nil || sub.Durable == nil:
			read(names.EventsStream(), names.EventSubject(r.Consumer, r.Type), 1)
		case sub.Durable.Pending > 0 || sub.Durable.AckPending > 0:
			read(names.EventsStream(), names.EventSubject(r.Consumer, r.Type), sub.Durable.AckFloor+1)
			read(names.EventsStream(), names.ReplaySubject(r.Subscription, r.Consumer, r.Type), sub.Durable.AckFloor+1)
		}
		if dead[r.Subscription] > 0 {
			read(names.DeadStream(), names.DeadSubject(r.Subscription, r.Consumer, r.Type), 1)
		}
	}
	return ts.result(), cmp.Or(err, leftOut)
}
