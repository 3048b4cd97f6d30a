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

	"jetmesh/internal/engine/wire"
	"jetmesh/mesh"
)

// raw measures plain JetStream throughput with one client, and stores the medians of all rounds so far. The rounds run
// before and after the phases that they are compared with, because a shared machine's speed varies.
func (b *bench) raw(ctx context.Context, p *phase) error {
	n := min(b.Events, maxRawMessages)
	// Create the handlers' durable first, as in the relay's phase.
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
	b.rawPublishRates = append(b.rawPublishRates, published)
	b.rawConsumeRates = append(b.rawConsumeRates, consumed)
	b.result.RawPublish = median(b.rawPublishRates)
	b.result.RawConsume = median(b.rawConsumeRates)
	b.logf("raw_publish_per_s %.0f, raw_consume_per_s %.0f", published, consumed)
	return nil
}

// rawMessage returns the message that the relay would publish for e.
func (b *bench) rawMessage(e mesh.Event) (*nats.Msg, error) {
	if err := b.complete(&e); err != nil {
		return nil, err
	}
	msg := e.Message(b.mesh.Names.EventSubject(e.Consumer, e.Type), e.MsgID())
	// Each event is the head of its line, and the stream is not replicated.
	msg.Header.Set(wire.HeaderAfter, wire.AfterNothing)
	msg.Header.Set(wire.HeaderServer, wire.ServerRun(b.nc))
	return msg, nil
}

// complete fills in the fields that an event normally gets from its outbox row.
func (b *bench) complete(e *mesh.Event) error {
	id, err := uuid.NewV7()
	if err != nil {
		return fmt.Errorf("make an event id: %w", err)
	}
	e.ID = id.String()
	e.Source = b.source
	e.Sequence = 100_000                           // a typical number of digits
	e.Time = time.Now().Truncate(time.Microsecond) // Postgres stores microseconds
	e.Trace(context.Background())
	return nil
}

// checkStored verifies that the events stream holds exactly n messages.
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

// checkHeaders verifies that the raw loop and the relay publish the same header names.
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
