package hookupgrade

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A tap is the stored position of an endpoint.
type tap struct {
	name       string
	events     jetstream.Stream
	checkpoint *meshtype.Checkpoint    // nil if there is none
	info       *jetstream.ConsumerInfo // nil without a durable

	from, delivered uint64          // messages below from are acked, and those above delivered are not
	unacked         map[uint64]bool // of the messages in between
}

func (t *tap) awaits(seq uint64) bool { return seq > t.delivered || t.unacked[seq] }

func (t *tap) pausedUntil() time.Time {
	if t.checkpoint == nil { // a pause is stored there first
		return time.Time{}
	}
	return t.checkpoint.PausedUntil
}

func (c *Conversion) readTap(ctx context.Context, e *endpoint) (*tap, error) {
	name, t := c.bus.Names.TapDurable(e.queue()), &tap{name: e.queue(), checkpoint: new(meshtype.Checkpoint)}
	_, found, err := c.registry.Checkpoints.Load(ctx, name, t.checkpoint)
	if err != nil {
		return nil, err
	}
	if !found {
		t.checkpoint = nil
	}
	if t.info, err = c.registry.DurableInfo(ctx, name); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, err
	}
	if t.events, err = c.bus.Events(ctx); err != nil {
		return nil, err
	}
	if t.info != nil {
		d, _ := registry.DurableOf(t.info)
		misplaced, _, err := registry.Misplaced(ctx, t.events, d, t.checkpoint)
		if err != nil {
			return nil, err
		}
		if misplaced == "" {
			return t, c.findUnacked(ctx, e, t)
		}
	}
	if t.checkpoint != nil {
		var start jetstream.ConsumerConfig
		err = registry.StartAtCheckpoint(ctx, t.checkpoint, t.events, &start)
		t.from = start.OptStartSeq // 0 if the stream has lost messages, so that the tap's position is unknown
	}
	return t, err
}

// findUnacked sets the tap's position from its durable. One failing event keeps the ack floor down, and NATS does not
// list the unacked messages above it. They are those that it delivers again, and those that wait for a retry. If these
// do not add up to its count, all messages above the floor count as unacked.
func (c *Conversion) findUnacked(ctx context.Context, e *endpoint, t *tap) (err error) {
	if t.info.NumAckPending == 0 {
		t.from = t.info.Delivered.Stream + 1
		return nil
	}
	t.from = t.info.AckFloor.Stream + 1
	if t.unacked, err = c.redelivered(ctx, t); err != nil {
		return err
	}
	if len(t.unacked) < t.info.NumAckPending {
		err = c.addRetrying(ctx, e, t)
	}
	if len(t.unacked) >= t.info.NumAckPending {
		t.delivered = t.info.Delivered.Stream
	}
	return err
}

// redelivered returns the sequences of the unacked messages that the durable delivers within a few seconds.
func (c *Conversion) redelivered(ctx context.Context, t *tap) (map[uint64]bool, error) {
	cfg := t.info.Config
	cfg.AckWait = time.Second
	cfg.HeadersOnly = true
	cfg.MaxAckPending = 1 // so that no new message comes
	durable, err := t.events.UpdateConsumer(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if _, err := t.events.ResumeConsumer(ctx, cfg.Durable); err != nil {
		return nil, err
	}
	seen := map[uint64]bool{}
	for lastNew := time.Now(); len(seen) < t.info.NumAckPending && time.Since(lastNew) < 3*cfg.AckWait; {
		batch, err := durable.Fetch(min(t.info.NumAckPending, 256), jetstream.FetchMaxWait(cfg.AckWait))
		if err != nil {
			return nil, err
		}
		for msg := range batch.Messages() {
			if meta, err := msg.Metadata(); err == nil && !seen[meta.Sequence.Stream] {
				seen[meta.Sequence.Stream] = true
				lastNew = time.Now()
			}
		}
	}
	return seen, ctx.Err()
}

// addRetrying adds the delivered messages whose failure record plans a retry.
func (c *Conversion) addRetrying(ctx context.Context, e *endpoint, t *tap) error {
	recorded, err := c.ledger.IDs(ctx, e.queue())
	if err != nil {
		return err
	}
	for _, filter := range registry.FiltersOf(t.info.Config) {
		err := c.eachEvent(ctx, t, filter, t.info.Delivered.Stream+1, func(msg *streamread.Message, ev *event.Event) (bool, error) {
			if !recorded[ev.ID] {
				return true, nil
			}
			r, _, err := c.ledger.Record(ctx, e.queue(), ev.ID)
			if r != nil && !r.Closed() && !r.Exhausted && r.Generation == ev.Generation {
				t.unacked[msg.Seq] = true
				delete(recorded, ev.ID) // a record stands for one message
			}
			return true, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eachEvent calls fn for a filter's messages from the tap's position on, until fn returns false. A before of 0 means
// the stream's end. The events are as a tap handles them.
func (c *Conversion) eachEvent(ctx context.Context, t *tap, filter string, before uint64, fn func(*streamread.Message, *event.Event) (bool, error)) (failed error) {
	isReplay := filter == c.bus.Names.ReplayFilter(t.name)
	source := streamread.Source{JS: c.bus.JS, Stream: c.bus.Names.EventsStream(), Subject: filter}
	err := source.Between(ctx, t.from, before, func(msg *streamread.Message) (more bool) {
		ev, err := event.ParseMessage(msg.Header, msg.Data)
		if err != nil { // no event, so no endpoint gets it
			return true
		}
		ev.Failures, ev.LastAttempt = 0, 0
		if !isReplay {
			ev.Generation = 0
		}
		more, failed = fn(msg, &ev)
		return more && failed == nil
	})
	return errors.Join(err, failed)
}

// deleteTap deletes the durable after its checkpoint, which alone would be a less exact position.
func (c *Conversion) deleteTap(ctx context.Context, name string) error {
	if err := c.ledger.Delete(ctx, ledger.LeaseKey(name)); err != nil {
		return err
	}
	durable := c.bus.Names.TapDurable(name)
	err := c.registry.Checkpoints.Delete(ctx, floors.Name.Key(name), floors.Retries.Key(name), floors.Recall.Key(name), floors.Readers.Key(name), floors.Types.Key(name), durable)
	if err != nil {
		return err
	}
	return c.registry.DeleteDurable(ctx, durable)
}
