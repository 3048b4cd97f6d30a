package tapupgrade

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// spareBytes leaves the stream less than half full. Beyond that, all queues are cut short.
func spareBytes(queues *jetstream.StreamInfo) int64 {
	if queues.Config.MaxBytes <= 0 {
		return math.MaxInt64
	}
	return queues.Config.MaxBytes/5*2 - int64(queues.State.Bytes)
}

// A queue is an endpoint's queue while it is filled.
type queue struct {
	js      *natsconn.JS
	stream  jetstream.Stream
	subject string
	copied  map[string]bool // by message id
	routed  []uint64        // the sequences of the newer events, if the endpoint was moving to its queue
}

func (c *Conversion) openQueue(ctx context.Context, name string) (*queue, error) {
	names := hookstream.Of(c.bus.Names)
	stream, err := c.bus.Open(ctx, names.Queues())
	if err != nil {
		return nil, err
	}
	q := &queue{js: c.bus.JS, stream: stream, subject: names.QueueSubject(name), copied: map[string]bool{}}
	return q, streamread.Source{JS: q.js, Stream: names.Queues(), Subject: q.subject, HeadersOnly: true}.All(ctx, func(msg *streamread.Message) bool {
		if id := msg.Header.Get(jetstream.MsgIDHeader); strings.HasSuffix(id, wire.ConvertedSuffix) {
			q.copied[id] = true
		} else {
			q.routed = append(q.routed, msg.Seq)
		}
		return true
	})
}

// takeRoom reports whether a message fits, or is copied already. It keeps one place free, which [queue.moveRoutedBack] needs.
func (c *Conversion) takeRoom(q *queue, msg *nats.Msg) bool {
	depth := q.stream.CachedInfo().Config.MaxMsgsPerSubject
	hasPlace := depth <= 0 || int64(len(q.copied)+len(q.routed)) < depth-1
	return q.copied[msg.Header.Get(jetstream.MsgIDHeader)] || hasPlace && c.spareBytes.Add(-int64(msg.Size())) >= 0
}

func (q *queue) add(ctx context.Context, msg *nats.Msg) error {
	id := msg.Header.Get(jetstream.MsgIDHeader)
	if q.copied[id] {
		return nil
	}
	q.copied[id] = true
	err := q.js.PublishWithRetry(ctx, msg)
	if natsconn.IsStreamFull(err) {
		return fmt.Errorf("%w; raise --webhook-queue-depth or --webhook-queue-bytes with `jetmesh topology apply --change`, and try again", err)
	}
	return err
}

// moveRoutedBack puts the newer events behind the copied ones.
func (q *queue) moveRoutedBack(ctx context.Context) error {
	for _, seq := range q.routed {
		msg, err := q.stream.GetMsg(ctx, seq)
		if err != nil {
			return err
		}
		msg.Header.Set(jetstream.MsgIDHeader, fmt.Sprint(msg.Header.Get(jetstream.MsgIDHeader), "#moved", wire.ConvertedSuffix))
		if err := q.add(ctx, &nats.Msg{Subject: q.subject, Header: msg.Header, Data: msg.Data}); err != nil {
			return err
		}
		if err := q.stream.DeleteMsg(ctx, seq); err != nil {
			return err
		}
	}
	return nil
}

// copyBacklog gives the queue all that a tap has yet to handle of a period. The tap is the endpoint's own, or its router.
func (c *Conversion) copyBacklog(ctx context.Context, e *endpoint, t *tap, since, until time.Time) error {
	isOwn := t.name == e.queue()
	q, err := c.openQueue(ctx, e.queue())
	if err != nil {
		return err
	}
	missed, err := c.trimmed(ctx, t, since, until)
	if err != nil {
		return err
	}
	replays, err := c.copyReplays(ctx, e, t, q) // first, because a gap is a poor substitute for them
	if err != nil {
		return err
	}
	missed = append(missed, replays...)
	oldest := until
	for _, consumer := range e.Consumers {
		if !isOwn && !slices.Contains(t.consumers(), consumer) {
			continue
		}
		err := c.eachEvent(ctx, t, c.bus.Names.ConsumerFilter(consumer), 0, func(msg *streamread.Message, ev *mesh.Event) (bool, error) {
			if !msg.Time.Before(until) {
				return false, nil
			}
			if msg.Time.Before(since) || !t.awaits(msg.Seq) || !e.passes(ev) {
				return true, nil
			}
			oldest = slices.MinFunc([]time.Time{oldest, msg.Time}, time.Time.Compare)
			queued := ev.Message(q.subject, wire.QueuedID(ev.ID, e.queue(), wire.ConvertedSuffix))
			if !c.takeRoom(q, queued) {
				missed = append(missed, gap{Consumer: consumer, Since: msg.Time, Until: until, Holds: e.Ordered && (!isOwn || len(q.routed) == 0)})
				return false, nil
			}
			return true, q.add(ctx, queued)
		})
		if err != nil {
			return err
		}
	}
	_, err = kv.Change(ctx, c.registry.Checkpoints.Bucket, floors.Queue.Key(e.queue()), func(stored *meshtype.Queue, found bool) bool {
		stored.CopiedSince = slices.MinFunc([]time.Time{cmp.Or(stored.CopiedSince, oldest), oldest}, time.Time.Compare).UTC()
		return found
	})
	if err != nil {
		return err
	}
	if err := c.storeGaps(ctx, e.queue(), missed); err != nil || !isOwn || !e.Ordered || len(q.copied) == 0 {
		return err
	}
	return q.moveRoutedBack(ctx)
}

// copyReplays copies the tap's replays and refills. For those that do not fit, it returns a gap from the oldest event on.
func (c *Conversion) copyReplays(ctx context.Context, e *endpoint, t *tap, q *queue) (gaps []gap, err error) {
	since, until := map[string]time.Time{}, time.Time{} // by consumer
	err = c.eachEvent(ctx, t, c.bus.Names.ReplayFilter(t.name), 0, func(msg *streamread.Message, ev *mesh.Event) (bool, error) {
		isEarlier := t.name != e.queue() && hookstream.WrittenAt(ev.ID, ev.Time).Before(e.CreatedAt.Add(-clockskew.Servers)) // a router's refill
		if !t.awaits(msg.Seq) || !e.passes(ev) || isEarlier || !slices.Contains(e.Consumers, ev.Consumer) {
			return true, nil
		}
		if queued := ev.Message(q.subject, wire.QueuedID(ev.ID, e.queue(), fmt.Sprint("#", msg.Seq, wire.ConvertedSuffix))); c.takeRoom(q, queued) {
			return true, q.add(ctx, queued)
		}
		until = msg.Time
		since[ev.Consumer] = slices.MinFunc([]time.Time{cmp.Or(since[ev.Consumer], until), hookstream.WrittenAt(ev.ID, ev.Time)}, time.Time.Compare)
		r, revision, err := c.ledger.Record(ctx, t.name, ev.ID)
		if r != nil && r.Generation > 0 && r.Generation == ev.Generation {
			r.Generation = 0 // that of a refill's copy, which would otherwise count as outdated
			_, err = c.ledger.Store(ctx, r, revision)
		}
		return true, err
	})
	for consumer, from := range since {
		gaps = append(gaps, gap{Consumer: consumer, Since: from, Until: until})
	}
	return gaps, err
}

// A gap is a period whose events a queue gets from one outbox; see hookqueue.Gap.
type gap struct {
	Consumer string    `json:"consumer"`
	Source   string    `json:"source"`
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
	Holds    bool      `json:"holds,omitempty"`
	After    int64     `json:"after,omitempty"`
	Refusals int       `json:"refusals,omitempty"`
	Events   int       `json:"events,omitempty"`
}

// trimmed returns the tap's open gaps within a period. Each ends at the next message that the stream has kept, which is copied.
func (c *Conversion) trimmed(ctx context.Context, t *tap, since, until time.Time) (list []gap, err error) {
	for _, g := range t.gaps() {
		g.Since = slices.MaxFunc([]time.Time{g.Since, since}, time.Time.Compare)
		for _, consumer := range g.Open {
			ends := []time.Time{g.Until, until}
			kept, err := streamread.First(ctx, t.events, c.bus.Names.ConsumerFilter(consumer), g.To+1)
			if err != nil {
				return nil, err
			}
			if kept != nil {
				ends = append(ends, kept.Time)
			}
			if until := slices.MinFunc(ends, time.Time.Compare); !until.Before(g.Since) {
				list = append(list, gap{Consumer: consumer, Since: g.Since, Until: until})
			}
		}
	}
	return list, nil
}

// storeGaps stores each period for each outbox.
func (c *Conversion) storeGaps(ctx context.Context, queue string, periods []gap) error {
	if len(periods) == 0 {
		return nil
	}
	outboxes, err := c.registry.OutcomeReaders(ctx)
	if err != nil {
		return err
	}
	_, err = kv.Change(ctx, c.registry.Checkpoints.Bucket, floors.QueueGaps.Key(queue), func(stored *[]gap, _ bool) bool {
		for _, g := range periods {
			for _, o := range outboxes {
				g.Source = o.Source
				isStored := func(old gap) bool {
					return old.Consumer == g.Consumer && old.Source == g.Source && old.Since.Equal(g.Since)
				}
				if !slices.ContainsFunc(*stored, isStored) {
					*stored = append(*stored, g)
				}
			}
		}
		slices.SortStableFunc(*stored, func(a, b gap) int { return a.Since.Compare(b.Since) })
		return true
	})
	return err
}
