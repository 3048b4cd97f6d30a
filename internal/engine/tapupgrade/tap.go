package tapupgrade

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A tap is the stored position of a tap, a router or an endpoint.
type tap struct {
	name       string
	events     jetstream.Stream
	checkpoint *checkpoint             // nil if there is none
	info       *jetstream.ConsumerInfo // nil without a durable
	ackWait    time.Duration           // 0 without a durable

	from, delivered uint64          // messages below from are acked, and those above delivered are not
	unacked         map[uint64]bool // of the messages in between
}

type checkpoint struct {
	meshtype.Checkpoint
	Gaps []trimmedRange `json:"gaps"`
}

// A trimmedRange is a part of the stream that was removed before the tap had it.
type trimmedRange struct {
	From, To     uint64
	Since, Until time.Time
	Open         []string // the consumers that are not refilled
}

func (t *tap) gaps() []trimmedRange {
	if t.checkpoint == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.checkpoint.Gaps), func(g trimmedRange) bool { return len(g.Open) == 0 })
}

func (t *tap) consumers() []string {
	switch {
	case t.info != nil:
		return strings.Split(t.info.Config.Metadata["mesh.consumers"], ",")
	case t.checkpoint != nil:
		return t.checkpoint.Consumers
	}
	return nil
}

func typesKey(name string) string { return "types." + name }

// ackWaitKey is in the metadata of a durable whose AckWait the conversion has lowered.
const ackWaitKey = "mesh.ack-wait"

// storedTaps lists the names that have a tap's durable or checkpoint.
func (c *Conversion) storedTaps(ctx context.Context) (names []string, err error) {
	add := func(durable string) {
		if name, isTap := strings.CutPrefix(durable, taps.FormerDurable("")); isTap {
			names = append(names, name)
		}
	}
	infos, unanswered, err := c.bus.JS.Durables(ctx, c.bus.Names.EventsStream())
	if err == nil {
		err = c.registry.Checkpoints.All(ctx, "*", func(key string, _ []byte, _ uint64) { add(key) })
	}
	if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, err
	}
	for _, info := range infos {
		if info.Config.Metadata["mesh.kind"] == taps.FormerKind {
			add(info.Name)
		}
	}
	for _, durable := range unanswered {
		add(durable)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// stands reports whether a tap has been neither removed nor renamed.
func (c *Conversion) stands(ctx context.Context, t *tap) (bool, error) {
	var claim struct{ Kind string }
	_, _, err := c.registry.Checkpoints.Load(ctx, floors.Name.Key(t.name), &claim)
	return t.info != nil || claim.Kind == taps.FormerKind && t.checkpoint != nil && t.checkpoint.RenamedTo == "", err
}

func (t *tap) awaits(seq uint64) bool { return seq > t.delivered || t.unacked[seq] }

func (t *tap) pausedUntil() time.Time {
	if t.checkpoint == nil { // a pause is stored there first
		return time.Time{}
	}
	return t.checkpoint.PausedUntil
}

func (c *Conversion) readTap(ctx context.Context, subscription string) (*tap, error) {
	name, t := taps.FormerDurable(subscription), &tap{name: subscription, checkpoint: new(checkpoint)}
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
	var position *meshtype.Checkpoint
	if t.checkpoint != nil {
		position = &t.checkpoint.Checkpoint
	}
	if t.info != nil {
		saved, _ := time.ParseDuration(t.info.Config.Metadata[ackWaitKey]) // 0 unless a conversion was interrupted
		t.ackWait = cmp.Or(saved, t.info.Config.AckWait)
		d := meshtype.Durable{Consumers: t.consumers(), Delivered: t.info.Delivered.Stream, AckFloor: t.info.AckFloor.Stream}
		misplaced, _, err := registry.Misplaced(ctx, t.events, d, position)
		if err != nil {
			return nil, err
		}
		if misplaced == "" {
			return t, c.findUnacked(ctx, t)
		}
	}
	if t.checkpoint != nil {
		var start jetstream.ConsumerConfig
		err = registry.StartAtCheckpoint(ctx, position, t.events, &start)
		t.from = start.OptStartSeq // 0 if the stream has lost messages, so that the tap's position is unknown
	}
	return t, err
}

// findUnacked sets the tap's position from its durable. One failing event keeps the ack floor down, and NATS does not
// list the unacked messages above it. They are those that it delivers again, and those that wait for a retry. If these
// do not add up to its count, all messages above the floor count as unacked.
func (c *Conversion) findUnacked(ctx context.Context, t *tap) (err error) {
	if t.info.NumAckPending == 0 {
		t.from = t.info.Delivered.Stream + 1
		return nil
	}
	t.from = t.info.AckFloor.Stream + 1
	if t.unacked, err = c.redelivered(ctx, t); err != nil {
		return err
	}
	if len(t.unacked) < t.info.NumAckPending {
		err = c.addRetrying(ctx, t)
	}
	if len(t.unacked) >= t.info.NumAckPending {
		t.delivered = t.info.Delivered.Stream
	}
	return err
}

// redelivered returns the sequences of the unacked messages that the durable delivers within a few seconds.
func (c *Conversion) redelivered(ctx context.Context, t *tap) (map[uint64]bool, error) {
	cfg := t.info.Config
	cfg.Metadata[ackWaitKey] = t.ackWait.String()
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
func (c *Conversion) addRetrying(ctx context.Context, t *tap) error {
	recorded, err := c.ledger.IDs(ctx, t.name)
	if err != nil {
		return err
	}
	for _, filter := range registry.FiltersOf(t.info.Config) {
		err := c.eachEvent(ctx, t, filter, t.info.Delivered.Stream+1, func(msg *streamread.Message, ev *mesh.Event) (bool, error) {
			if !recorded[ev.ID] {
				return true, nil
			}
			r, _, err := c.ledger.Record(ctx, t.name, ev.ID)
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
func (c *Conversion) eachEvent(ctx context.Context, t *tap, filter string, before uint64, fn func(*streamread.Message, *mesh.Event) (bool, error)) (failed error) {
	isReplay := filter == c.bus.Names.ReplayFilter(t.name)
	source := streamread.Source{JS: c.bus.JS, Stream: c.bus.Names.EventsStream(), Subject: filter}
	err := source.Between(ctx, t.from, before, func(msg *streamread.Message) (more bool) {
		ev, err := mesh.ParseMessage(msg.Header, msg.Data)
		if err != nil { // no event, so nobody gets it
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
	if err := c.ledger.Delete(ctx, name+".order.lease"); err != nil {
		return err
	}
	durable := taps.FormerDurable(name)
	if err := c.registry.Checkpoints.Delete(ctx, floors.Recall.Key(name), typesKey(name), durable); err != nil {
		return err
	}
	return c.registry.DeleteDurable(ctx, durable)
}
