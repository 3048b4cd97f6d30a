package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh/meshtype"
)

// maxTapGaps limits the ranges of missed events in a tap's checkpoint. Above it, the oldest two are merged.
const maxTapGaps = 100

// addTapGap adds a range of missed events to the checkpoint, merging it into an adjacent range that is not refilled
// yet.
func addTapGap(f *meshtype.Checkpoint, g meshtype.Gap) {
	f.Gaps = slices.Clone(f.Gaps)
	for i := range f.Gaps {
		if old := &f.Gaps[i]; old.RefilledAt.IsZero() && g.From <= old.To+1 && old.From <= g.To+1 && slices.Equal(old.Consumers, g.Consumers) {
			joinGap(old, g)
			return
		}
	}
	f.Gaps = append(f.Gaps, g)
	if len(f.Gaps) > maxTapGaps {
		joinGap(&f.Gaps[1], f.Gaps[0])
		f.Gaps = f.Gaps[1:]
	}
}

func joinGap(g *meshtype.Gap, o meshtype.Gap) {
	g.Consumers = union(g.Consumers, o.Consumers)
	g.Open = union(g.Open, o.Open)
	g.From = min(g.From, o.From)
	g.To = max(g.To, o.To)
	g.Count += o.Count
	if o.Since.Before(g.Since) {
		g.Since = o.Since
	}
	if o.Until.After(g.Until) {
		g.Until = o.Until
	}
	if len(g.Open) > 0 {
		g.RefilledAt = time.Time{}
	}
}

// Gaps lists the ranges of events that a tap has missed, the oldest first; see [meshtype.Gap].
func (reg *Registry) Gaps(ctx context.Context, subscription string) ([]meshtype.Gap, error) {
	var f meshtype.Checkpoint
	_, _, err := reg.Checkpoints.Load(ctx, reg.bus.Names.TapDurable(subscription), &f)
	return f.Gaps, err
}

// NoteTrim is called before the events of consumers below a stream sequence are purged. It counts the
// events that each tap will miss, and stores the count as the tap's [meshtype.Gap]. Events counted for an
// earlier purge that failed or is still pending are not counted again.
func (reg *Registry) NoteTrim(ctx context.Context, before uint64, consumers ...string) error {
	if len(consumers) == 0 {
		return nil
	}
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	list, err := reg.Durables(ctx)
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.Kind != meshtype.KindTap || d.AckFloor+1 >= before {
			continue
		}
		for _, consumer := range consumers {
			if !slices.Contains(d.Consumers, consumer) {
				continue
			}
			if err := reg.recordGap(ctx, stream, d, consumer, before); err != nil {
				return err
			}
		}
	}
	return nil
}

func (reg *Registry) recordGap(ctx context.Context, stream jetstream.Stream, d meshtype.Durable, consumer string, before uint64) error {
	var g meshtype.Gap
	var fault error
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, d.Name, func(f *meshtype.Checkpoint, _ bool) bool {
		if !sameStream(f, stream.CachedInfo()) {
			SetPosition(f, d, stream.CachedInfo())
		}
		g, fault = reg.predictGap(ctx, stream, d, consumer, f.Counted[consumer], before)
		if fault != nil || g.Count == 0 {
			return false
		}
		addTapGap(f, g)
		if f.Counted == nil {
			f.Counted = map[string]uint64{}
		}
		f.Counted[consumer] = g.To
		f.Ahead = nil // otherwise DetectGap would count these messages again
		return true
	})
	if err = errors.Join(err, fault); err == nil && g.Count > 0 {
		LogGap(reg.bus, d.Subscription, g)
	}
	return err
}

// predictGap counts the tap's undelivered and unacked messages in the range to be trimmed. Messages up to the sequence
// counted were counted earlier. The number of unacked messages is an upper bound.
func (reg *Registry) predictGap(ctx context.Context, stream jetstream.Stream, d meshtype.Durable, consumer string, counted, before uint64) (meshtype.Gap, error) {
	filter := reg.bus.Names.ConsumerFilter(consumer)
	ahead, err := countBetween(ctx, stream, natsrights.TrimCounter, []string{filter}, max(d.Delivered, counted)+1, before-1)
	if err != nil {
		return meshtype.Gap{}, err
	}
	if d.AckPending > 0 {
		behind, err := countBetween(ctx, stream, natsrights.TrimCounter, []string{filter}, max(d.AckFloor, counted)+1, min(d.Delivered, before-1))
		if err != nil {
			return meshtype.Gap{}, err
		}
		ahead += min(behind, uint64(d.AckPending))
	}
	after := max(d.AckFloor, counted)
	if ahead == 0 { // a replica that is catching up may have counted, so the leader must confirm that there is none
		after = max(d.Delivered, counted)
	}
	first, err := streamread.First(ctx, stream, filter, after+1)
	if first == nil || first.Sequence >= before {
		return meshtype.Gap{}, err // another process may just have counted and purged them
	}
	return meshtype.Gap{
		Consumers: []string{consumer}, Open: []string{consumer}, From: first.Sequence, To: before - 1, Count: max(ahead, 1),
		Since: first.Time, Until: stream.CachedInfo().TimeStamp,
	}, nil
}

// LogGap logs that a tap has missed events.
func LogGap(b *bus.Bus, subscription string, g meshtype.Gap) {
	b.Log.Error().Str("subscription", subscription).Strs("consumer", g.Consumers).Uint64("from", g.From).Uint64("to", g.To).Uint64("count", g.Count).
		Msg("events were removed from the stream before the tap had handled them: resend them from the outbox with `jetmesh subs resend`")
}

// RemovedMessages counts the messages that the stream has lost.
func RemovedMessages(stream jetstream.Stream) uint64 {
	state := stream.CachedInfo().State
	return state.LastSeq - min(state.LastSeq, state.Msgs)
}

// DetectGap compares a tap's last known pending messages with the stream, updates f.Ahead, and returns the gap, if any.
// before is the stream's count of removed messages when the durable was looked up: the next call checks for later
// purges.
func DetectGap(ctx context.Context, stream jetstream.Stream, tap string, before uint64, info *jetstream.ConsumerInfo, f *meshtype.Checkpoint, holds bool) (*meshtype.Gap, error) {
	now := meshtype.Ahead{
		Durable: info.Created, Deliveries: info.Delivered.Consumer, Delivered: info.Delivered.Stream, Pending: info.NumPending,
		Last: stream.CachedInfo().State.LastSeq, Removed: before,
	}
	var found *meshtype.Gap
	if old := f.Ahead; holds && old != nil && old.Pending > 0 && old.Durable.Equal(now.Durable) && RemovedMessages(stream) > old.Removed {
		lost, err := countLostMessages(ctx, stream, FiltersOf(info.Config), *old, now)
		if err != nil {
			return nil, err
		}
		if lost > 0 {
			found = &meshtype.Gap{
				Consumers: f.Consumers, Open: f.Consumers, From: old.Delivered + 1, To: old.Last, Count: lost,
				Since: old.Since, Until: stream.CachedInfo().TimeStamp,
			}
			addTapGap(f, *found)
		}
	}
	f.Ahead = nil
	// The pending messages may include some that were already counted as missed.
	trimmed := slices.ContainsFunc(slices.Collect(maps.Values(f.Counted)), func(seq uint64) bool { return seq > now.Delivered })
	if found == nil && !trimmed && now.Pending > 0 {
		// The stream's next message is at least as old as the tap's next message.
		msg, err := streamread.Head(ctx, stream, now.Delivered+1, jetstream.WithGetMsgSubject(">"))
		switch {
		case err == nil:
			now.Since = msg.Time
			f.Ahead = &now
		case !errors.Is(err, jetstream.ErrMsgNotFound): // not found means that the message was just purged
			return nil, fmt.Errorf("mesh: look ahead of tap %s: %w", tap, err)
		}
	}
	return found, nil
}

// countLostMessages counts the messages that were pending in old and are now neither delivered nor stored.
func countLostMessages(ctx context.Context, stream jetstream.Stream, filters []string, old, now meshtype.Ahead) (uint64, error) {
	stored, err := countBetween(ctx, stream, "", filters, now.Delivered+1, old.Last)
	if err != nil {
		return 0, err
	}
	fresh, err := countBetween(ctx, stream, "", filters, old.Last+1, now.Delivered)
	if err != nil {
		return 0, err
	}
	delivered := now.Deliveries - old.Deliveries
	delivered -= min(delivered, fresh)
	return old.Pending - min(old.Pending, delivered+stored), nil
}

// NoteErased keeps [DetectGap] from taking an erased message for one that a tap has missed.
func (reg *Registry) NoteErased(ctx context.Context, tap meshtype.Durable, seq uint64) error {
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, tap.Name, func(f *meshtype.Checkpoint, _ bool) bool {
		counted := f.Ahead != nil && f.Ahead.Pending > 0 && f.Ahead.Delivered < seq && seq <= f.Ahead.Last
		if counted {
			f.Ahead.Pending--
		}
		return counted
	})
	return err
}

// MarkRefilled records that a consumer's events between from and to were republished to a tap. It closes the gaps
// within that range for the consumer.
func (reg *Registry) MarkRefilled(ctx context.Context, subscription, consumer string, from, to time.Time) error {
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, reg.bus.Names.TapDurable(subscription), func(f *meshtype.Checkpoint, _ bool) (changed bool) {
		for i := range f.Gaps {
			g := &f.Gaps[i]
			at := slices.Index(g.Open, consumer)
			if at < 0 || g.Since.Before(from) || g.Until.After(to) {
				continue
			}
			g.Open = slices.Delete(g.Open, at, at+1)
			changed = true
			if len(g.Open) == 0 {
				g.RefilledAt = time.Now()
			}
		}
		return changed
	})
	return err
}
