package tapupgrade

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A division is a point in the events stream. The relays copy all that is sent after it.
type division struct {
	at   time.Time
	next uint64 // the first sequence after it
}

// inherited returns the position of a tap that needs the events from a message on, and those of some earlier periods.
func (d division) inherited(name string, since time.Time, first uint64, earlier ...taps.Period) *taps.Inherited {
	rest := taps.Period{Since: since.UTC(), Until: d.at.UTC(), First: int64(first), Last: math.MaxInt64}
	return &taps.Inherited{Subscription: name, Start: d.at.Add(clockskew.Servers).Truncate(time.Microsecond).UTC(), Periods: append(earlier, rest)}
}

// convertTap makes a tap an ordinary subscriber. A removed one keeps its position until it is declared again.
func (c *Conversion) convertTap(ctx context.Context, name string, d division) error {
	t, err := c.readTap(ctx, name)
	if err != nil {
		return err
	}
	stands, err := c.stands(ctx, t)
	if err != nil {
		return err
	}
	var types struct{ Handled map[string][]string } // a tap of 0.5 or earlier has none, and its next process tells them
	if _, _, err := c.registry.Checkpoints.Load(ctx, typesKey(name), &types); err != nil {
		return err
	}
	declared := taps.All{}
	var consumers []string
	for _, source := range t.consumers() {
		consumer := taps.Consumer(name, source)
		consumers = append(consumers, consumer)
		if t.checkpoint != nil && t.checkpoint.RenamedTo != "" {
			continue
		}
		position, err := c.positionIn(ctx, t, source, d)
		if err != nil {
			return err
		}
		declared[consumer] = taps.Tap{Source: source, Inherited: position}
		if stands {
			declared.Declare(consumer, taps.Declaration{Source: source, Types: types.Handled[source]})
		}
	}
	if err := c.recordUnacked(ctx, t); err != nil {
		return err
	}
	if _, err := c.declare(ctx, declared); err != nil {
		return err
	}
	return c.replace(ctx, t, consumers, stands)
}

// declare adds the taps that an interrupted conversion has not added, and returns all.
func (c *Conversion) declare(ctx context.Context, declared taps.All) (taps.All, error) {
	return taps.Change(ctx, c.registry.Checkpoints.Bucket, func(all taps.All) (changed bool) {
		for consumer, t := range declared {
			if _, known := all[consumer]; !known {
				all[consumer] = t
				changed = true
			}
		}
		return changed
	})
}

// positionIn returns the periods of a source's events that the tap has not received.
func (c *Conversion) positionIn(ctx context.Context, t *tap, source string, d division) (*taps.Inherited, error) {
	var trimmed []taps.Period
	for _, g := range t.gaps() {
		if slices.Contains(g.Open, source) {
			trimmed = append(trimmed, taps.Period{Since: g.Since, Until: g.Until, First: int64(g.From), Last: int64(g.To)})
		}
	}
	if t.from == 0 && t.checkpoint != nil && !t.checkpoint.At.IsZero() { // the stream has lost messages since
		return d.inherited(t.name, t.checkpoint.At.Add(-clockskew.Cluster), 0, trimmed...), nil
	}
	first := max(t.from, t.delivered+1)
	msg, err := streamread.First(ctx, t.events, c.bus.Names.ConsumerFilter(source), first)
	if msg == nil || msg.Sequence >= d.next {
		return d.inherited(t.name, d.at, max(first, d.next), trimmed...), err
	}
	return d.inherited(t.name, msg.Time, first, trimmed...), nil
}

// recordUnacked stores a record of each unacked event that no period covers: those that were delivered, and replays.
func (c *Conversion) recordUnacked(ctx context.Context, t *tap) error {
	record := func(msg *streamread.Message, e *mesh.Event) (more bool, err error) {
		if t.awaits(msg.Seq) {
			_, err = c.ledger.Store(ctx, ledger.NewRecord(e, t.name, c.bus.Now()), 0)
		}
		if errors.Is(err, mesh.ErrConflict) {
			err = nil
		}
		return true, err
	}
	for _, source := range t.consumers() {
		if len(t.unacked) > 0 && t.delivered > 0 {
			if err := c.eachEvent(ctx, t, c.bus.Names.ConsumerFilter(source), t.delivered+1, record); err != nil {
				return err
			}
		}
	}
	return c.eachEvent(ctx, t, c.bus.Names.ReplayFilter(t.name), 0, func(msg *streamread.Message, e *mesh.Event) (bool, error) {
		if !slices.Contains(t.consumers(), e.Consumer) { // an interrupted conversion has let the relays begin
			return true, nil
		}
		return record(msg, e)
	})
}

// replace gives the tap an owner's checkpoint, and a durable if it has one. It then deletes the old ones.
func (c *Conversion) replace(ctx context.Context, t *tap, consumers []string, stands bool) error {
	f := meshtype.Checkpoint{Subscription: t.name, Kind: meshtype.KindOwner, Consumers: consumers}
	if old := t.checkpoint; old != nil {
		f.Ordered, f.Service = old.Ordered, old.Service
		f.PausedUntil, f.PausedBy = old.PausedUntil, old.PausedBy
		f.Renames, f.RenamedTo = old.Renames, old.RenamedTo
	}
	if t.info != nil {
		f.Ordered = registry.OrderOf(t.info.Config).Ordered
	}
	for _, source := range t.consumers() {
		if _, err := c.bus.JS.PurgeSubject(ctx, c.bus.Names.EventsStream(), c.bus.Names.ReplaySubject(t.name, source, ">")); err != nil {
			return err
		}
	}
	if err := c.registry.Convert(ctx, f, stands, t.ackWait); err != nil {
		return err
	}
	return c.deleteTap(ctx, t.name)
}

// dropUnowned deletes the messages that were sent for taps alone. Nobody would ack them, so they would stop the trimming.
func (c *Conversion) dropUnowned(ctx context.Context, events jetstream.Stream, source string, d division) error {
	if owner, err := c.registry.ClaimedBy(ctx, source); err != nil || owner != "" {
		return err
	}
	return events.Purge(ctx, jetstream.WithPurgeSubject(c.bus.Names.ConsumerFilter(source)), jetstream.WithPurgeSequence(d.next))
}
