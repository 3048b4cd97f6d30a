package hookkeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/outbox"
)

// refillBudget bounds how long refills delay the next checkpoint.
const refillBudget = 2 * watchInterval

// refillGaps goes on with this outbox's oldest gap of each queue that has room.
func (w *watcher) refillGaps(ctx context.Context) error {
	all, err := w.queues.Gaps(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	own, err := w.refillableSources(ctx)
	if err != nil {
		return err
	}
	depths, err := w.queues.Depths(ctx, "*")
	if err != nil {
		return err
	}
	began := time.Now()
	for name, gaps := range all { // in random order, so each gets its turn
		if time.Since(began) > refillBudget {
			break
		}
		i := slices.IndexFunc(gaps, func(g hookqueue.Gap) bool { return slices.Contains(own, g.Source) })
		if i >= 0 && w.isDue(gaps[i], depths, name) {
			err = errors.Join(err, w.refillGap(ctx, name, gaps[i], depths.Room(name)))
		}
	}
	return err
}

func (w *watcher) isDue(gap hookqueue.Gap, depths hookqueue.Depths, queue string) bool {
	if !gap.Holds && w.deps.Mesh.Now().Before(gap.Until.Add(clockskew.Servers)) { // only the other gaps reach into the future
		return false
	}
	if !gap.Lost {
		return depths.Waiting[queue] <= depths.Limit/2 // the router extends the gap until then
	}
	// The router goes first with the events that NATS still has, or they would arrive twice.
	c := w.checkpoint.Load()
	if c == nil || depths.Room(queue) < 2 {
		return false
	}
	since, behind := c.Routed.Behind[gap.Consumer]
	return !behind || !since.Before(gap.Until)
}

func (w *watcher) refillGap(ctx context.Context, queue string, gap hookqueue.Gap, room int) error {
	id, _ := endpoints.IDOf(queue)
	e, err := w.deps.Endpoints.Get(ctx, id)
	if errors.Is(err, endpoints.ErrNotFound) {
		return w.remove(ctx, queue, true)
	}
	if err != nil {
		return err
	}
	wide, err := widen(ctx, w.deps.Operator, gap)
	if err != nil {
		return err
	}
	if err := w.notePurged(ctx, gap, wide, e); err != nil {
		return err
	}
	r := &refill{o: w.deps.Operator, queues: w.queues, endpoint: &e, queue: queue, gap: wide, last: map[aggregate]int{}, sent: map[aggregate]int64{}}
	if err = r.readPlaces(ctx); err == nil {
		err = r.catchUp(ctx, gap, room)
	}
	if r.missing > 0 {
		w.log.Warn().Str("endpoint", id).Int("events", r.missing).Msg("events that waited for a webhook endpoint were purged and are not sent")
	}
	if r.enqueued > 0 {
		w.log.Info().Str("endpoint", id).Int("events", r.enqueued).Msg("the queue of a webhook endpoint was refilled from the outbox")
	}
	return err
}

// A refill enqueues the next events of one gap. It leaves out those that the queue holds, or that the delivery log shows
// as delivered, unless an ordered endpoint needs them again behind an older event.
type refill struct {
	o        operator.Operator
	queues   hookqueue.Store
	endpoint *endpoints.Endpoint
	queue    string
	gap      hookqueue.Gap // with the times of Postgres; run advances After

	places map[string]int // by id: the order in which the endpoint has got, or will get, the events that NATS knows of

	// Only an ordered endpoint has these.
	known []periodRow         // the rows of places that the refill has not reached, oldest first
	last  map[aggregate]int   // the latest place among an aggregate's events that it has reached
	sent  map[aggregate]int64 // the seq of each aggregate's latest row in this run

	enqueued, missing int
}

const enqueuedNow = math.MaxInt // the place of an event that the refill has enqueued

var errQueueLimit = errors.New("the queue has no more room")

// catchUpTime bounds how long a refill goes on with the events that join its gap meanwhile.
const catchUpTime = time.Second

// catchUp refills a gap and stores the progress. A gap that holds events closes only after a run during which none has
// joined it, so further runs follow at once. Each is shorter than the last, as long as the refill outpaces the events.
func (r *refill) catchUp(ctx context.Context, gap hookqueue.Gap, room int) error {
	margin := r.gap.Until.Sub(gap.Until)
	var deadline time.Time
	for {
		before := r.enqueued + r.missing
		err := r.run(ctx, room)
		whole := err == nil
		if errors.Is(err, hookqueue.ErrFull) {
			gap.Refusals++
		}
		if errors.Is(err, errQueueLimit) || errors.Is(err, hookqueue.ErrFull) {
			err = nil
		}
		gap.After = r.gap.After
		rest, failed := r.queues.AdvanceGap(ctx, r.queue, gap, r.enqueued+r.missing-before, whole)
		deadline = cmp.Or(deadline, time.Now().Add(catchUpTime))
		if !whole || failed != nil || !rest.Holds || time.Now().After(deadline) {
			return errors.Join(err, failed)
		}
		gap = rest
		r.gap.Until = rest.Until.Add(margin)
	}
}

func (r *refill) run(ctx context.Context, room int) error {
	if r.gap.Repeat {
		return r.followRepeats(ctx)
	}
	overtaken := r.endpoint.Ordered && !r.gap.Holds
	if overtaken {
		room = max(room/2, 1) // each event may need a successor
	}
	after := r.gap.After
	err := eachRowInPeriod(ctx, r.o, r.gap, rowsSentInPeriod, passing(r.endpoint), func(row periodRow) error {
		if r.enqueued >= room {
			return errQueueLimit
		}
		if err := r.send(ctx, row, true); err != nil {
			return err
		}
		after = row.Seq
		return nil
	})
	if overtaken {
		if err != nil && !errors.Is(err, errQueueLimit) {
			return err
		}
		if err := r.endOnNewest(ctx, err == nil); err != nil {
			return err
		}
	}
	r.gap.After = after
	return err
}

// followRepeats sends the newest event of each aggregate whose last place has an older one.
func (r *refill) followRepeats(ctx context.Context) error {
	for _, row := range r.known {
		if a := row.aggregate(); r.places[row.ID] > r.last[a] {
			r.last[a] = r.places[row.ID]
			r.sent[a] = row.Seq
		}
	}
	return r.endOnNewest(ctx, true)
}

func (r *refill) readPlaces(ctx context.Context) error {
	queued, err := r.queues.EventIDs(ctx, r.queue) // first, since events move from the queue to the log
	if err != nil {
		return err
	}
	delivered, err := endpoints.Attempts{Mesh: r.o.Mesh}.Delivered(ctx, r.endpoint.ID)
	if err != nil {
		return err
	}
	r.places = map[string]int{}
	for i, id := range slices.Concat(delivered, queued) {
		r.places[id] = i + 1
	}
	if r.endpoint.Ordered {
		r.known, err = rowsOf(ctx, r.o, r.gap, slices.Collect(maps.Keys(r.places)))
	}
	return err
}

// send enqueues a row unless the endpoint has it in its order. If NATS does not know of it, needed decides.
func (r *refill) send(ctx context.Context, row periodRow, needed bool) error {
	for ; len(r.known) > 0 && r.known[0].Seq < row.Seq; r.known = r.known[1:] {
		before := r.known[0]
		r.last[before.aggregate()] = max(r.last[before.aggregate()], r.places[before.ID])
	}
	place, last := r.places[row.ID], r.last[row.aggregate()]
	if r.endpoint.Ordered {
		r.sent[row.aggregate()] = row.Seq
	}
	if place > 0 && place >= last || place == 0 && !needed && last != enqueuedNow {
		return nil
	}
	// An exhausted or discarded event is not sent again, so no successor need follow it.
	if rec, _, err := engine.Of(r.o.Mesh).Ledger.Record(ctx, r.queue, row.ID); err != nil || rec != nil && (rec.Exhausted || rec.Status == meshtype.RecordSkipped) {
		return err
	}
	suffix := wire.GapSuffix(r.gap.Refusals)
	if place > 0 || last == enqueuedNow || r.gap.Repeat {
		suffix += fmt.Sprint("~", time.Now().UnixNano()) // the stream must not drop it as a duplicate
	} else if r.gap.Lost && r.gap.Refusals == 0 {
		suffix = "" // the stream drops the router's copy, if that is still to come
	}
	stored, _, err := operator.Schema(cmp.Or(r.o.Schema, operator.DefaultSchema)).Get(ctx, r.o.DB, row.RowID)
	if errors.Is(err, outbox.ErrNotFound) || err == nil && stored.Purged() {
		r.missing++
		return nil
	}
	if err != nil {
		return err
	}
	stored.Source = r.gap.Source
	stored.Generation, stored.Failures, stored.LastAttempt = 0, 0, 0 // those are the router's
	if err := r.queues.Enqueue(ctx, r.queue, *taps.Original(&stored.Event), suffix); err != nil {
		return err
	}
	r.enqueued++
	if r.endpoint.Ordered {
		r.last[row.aggregate()] = enqueuedNow
	}
	return nil
}

// endOnNewest sends each aggregate's newest event again, if the refill has come after it. The router may enqueue a newer
// one meanwhile, so it looks again at the aggregates that it has just sent.
func (r *refill) endOnNewest(ctx context.Context, whole bool) error {
	for len(r.sent) > 0 {
		newest, err := newestRows(ctx, r.o, r.gap, passing(r.endpoint), r.sent)
		if err != nil {
			return err
		}
		clear(r.sent)
		later := map[aggregate]bool{} // a later run reaches these
		for _, row := range newest {
			if row.InPeriod && !whole || later[row.aggregate()] {
				later[row.aggregate()] = true
				delete(r.sent, row.aggregate())
				continue
			}
			if err := r.send(ctx, row, row.Earlier); err != nil {
				return err
			}
			if r.last[row.aggregate()] != enqueuedNow {
				delete(r.sent, row.aggregate())
			}
		}
	}
	return nil
}
