package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// raw measures what JetStream itself does for one client. The results are the medians of the rounds so far: they stand before and
// after the phases that are compared with them, since a machine that others share is not as fast in one minute as in the next.
func (b *bench) raw(ctx context.Context, p *phase) error {
	n := min(b.Events, rawMost)
	// As for the relay, a durable of the handlers exists when messages come.
	if err := p.makeDurable(ctx); err != nil {
		return err
	}
	published, err := b.rawPublish(ctx, n)
	if err != nil {
		return err
	}
	consumed, err := b.rawConsume(ctx, n)
	if err != nil {
		return err
	}
	b.published, b.consumed = append(b.published, published), append(b.consumed, consumed)
	b.result.RawPublish, b.result.RawConsume = median(b.published), median(b.consumed)
	b.say("raw_publish_per_s %.0f, raw_consume_per_s %.0f", published, consumed)
	return nil
}

// rawMessage is an event as the relay would publish it.
func (b *bench) rawMessage(e mesh.Event) (*nats.Msg, error) {
	if err := b.complete(&e); err != nil {
		return nil, err
	}
	return e.Message(b.mesh.Names.EventSubject(e.Consumer, e.Type), e.MsgID()), nil
}

// complete gives an event what its row in the outbox would.
func (b *bench) complete(e *mesh.Event) error {
	id, err := uuid.NewV7()
	if err != nil {
		return fmt.Errorf("make an event id: %w", err)
	}
	e.ID, e.Source = id.String(), b.source
	e.Sequence = 100_000                           // as long as a usual one
	e.Time = time.Now().Truncate(time.Microsecond) // as Postgres keeps it
	e.Trace(context.Background())
	return nil
}

// checkStored makes sure that the events stream holds n messages, each once.
func (b *bench) checkStored(ctx context.Context, n int) error {
	events, err := b.events(ctx)
	if err != nil {
		return err
	}
	if stored := events.CachedInfo().State.Msgs; stored != uint64(n) {
		return fmt.Errorf("the events stream holds %d messages, not %d", stored, n)
	}
	return nil
}

// checkHeaders makes sure that the raw loop publishes the headers that the relay does.
func (b *bench) checkHeaders(ctx context.Context) error {
	events, err := b.events(ctx)
	if err != nil {
		return err
	}
	relayed, err := events.GetMsg(ctx, 1)
	if err != nil {
		return fmt.Errorf("read the first event: %w", err)
	}
	raw, err := b.rawMessage(b.event("raw", 0))
	if err != nil {
		return err
	}
	names := func(h nats.Header) []string {
		all := slices.Sorted(maps.Keys(h))
		return slices.DeleteFunc(all, func(name string) bool { return strings.HasPrefix(name, "Nats-Batch-") }) // transport headers are not part of the event
	}
	if r, w := names(relayed.Header), names(raw.Header); !slices.Equal(r, w) {
		return fmt.Errorf("the relay publishes headers %q, the raw loop %q", r, w)
	}
	return nil
}
