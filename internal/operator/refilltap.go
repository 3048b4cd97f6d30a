package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/tapcopy"
	"jetmesh/mesh"
)

// refillTap refills a tap's own consumer, and then makes the copies that it lacks.
func (o checkedOperator) refillTap(ctx context.Context, s *meshtype.SubscriptionState, consumer string, t taps.Tap, from, to time.Time, opts RefillOptions) (Refilled, error) {
	done, err := o.Refill(ctx, s.Name, consumer, from, to, opts)
	if err != nil {
		return done, err
	}
	for seq := int64(0); ; {
		batch, err := store.QueryAll(ctx, o.db(), store.ScanRow, o.schema().SQL(refillRows), t.Source, seq, from, to, refillBatch, store.MaxReadBytes, true,
			opts.Types, opts.AggregateType, opts.AggregateID)
		if err == nil {
			batch, err = o.schema().withSharedPayloads(ctx, o.db(), batch)
		}
		if err != nil {
			return done, fmt.Errorf("outbox: read events of %s: %w", t.Source, err)
		}
		if len(batch) == 0 {
			return done, o.noteFormerTapRefill(ctx, s.Name, t.Source, from, to, opts)
		}
		seq = batch[len(batch)-1].Seq
		if err := o.copyMissing(ctx, s.Name, consumer, t, batch, opts, &done); err != nil {
			return done, err
		}
		done.OutOfOrder = done.Published > 0 && s.Durable.Ordered
	}
}

func (o checkedOperator) copyMissing(ctx context.Context, tap, consumer string, t taps.Tap, batch []store.Row, opts RefillOptions, done *Refilled) error {
	_, takesAll := t.Types[mesh.AnyType]
	var ids []string
	for _, r := range batch {
		if _, takes := t.Types[r.Type]; takes || takesAll {
			ids = append(ids, r.ID)
		}
	}
	ids, err := tapcopy.Uncopied(ctx, o.db(), store.Schema(o.schema()), consumer, ids)
	if err != nil {
		return err
	}
	batch = slices.DeleteFunc(batch, func(r store.Row) bool { return !slices.Contains(ids, r.ID) || r.Purged() })
	done.Missing += len(ids) - len(batch)
	ids = nil
	var events []mesh.Event
	for _, r := range batch {
		ids = append(ids, r.ID)
		events = append(events, r.Event)
	}
	inbox, n := opts.Inbox.or(o.database()), 0
	switch { // the tap has notes without copies if an old release has handled the events
	case opts.ForgetNotes:
		n, err = inbox.forgetNotes(ctx, tap, batch)
		done.Forgotten += n
	case opts.CountIgnored:
		n, err = inbox.countNotes(ctx, tap, t.Source, events)
		done.Noted += n
	}
	if err != nil {
		return err
	}
	n, err = tapcopy.Copy(ctx, o.db(), store.Schema(o.schema()), consumer, ids)
	done.Published += n
	return err
}

// noteFormerTapRefill ends the alarm of a loss that an old release has stored for a tap.
func (o checkedOperator) noteFormerTapRefill(ctx context.Context, tap, source string, from, to time.Time, opts RefillOptions) error {
	if len(opts.Types) > 0 || opts.AggregateType+opts.AggregateID != "" {
		return nil
	}
	sources, err := o.schema().Sources(ctx, o.DB)
	if err != nil {
		return err
	}
	reader := marks.Reader{Subscription: tap, Consumer: source, Tap: true}
	refill := marks.Refill{Reader: reader.Key(), Sources: append(sources.Former, sources.Source), From: from.Add(marks.TapLag), To: to}
	if err := marks.In(engine.Of(o.Mesh).Registry.Checkpoints.Bucket, o.Mesh.Now).NoteRefill(ctx, refill); err != nil {
		return fmt.Errorf("outbox: note the refill of %s: %w", tap, err)
	}
	return nil
}
