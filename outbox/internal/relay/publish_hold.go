package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox/internal/hold"
)

// aggregateHolder keeps events behind their aggregate's dead letter, and releases them. Package hold describes the
// protocol.
type aggregateHolder struct {
	*session
	routes    *routes
	publisher *publisher

	mu        sync.Mutex
	consumers map[string]bool // the consumers that may have held rows
	added     bool            // more rows became held since the current scan began

	scan statusScan // position of the scan that looks for held rows to release
	seen int        // rows that the current scan has left held
}

// heldScanPause is the least time between two passes over the held rows.
const heldScanPause = 200 * time.Millisecond

func (s *session) openHolds(ctx context.Context, routes *routes) (*aggregateHolder, error) {
	h := &aggregateHolder{session: s, routes: routes}
	s.stats.held.Store(0)
	return h, h.loadConsumers(ctx)
}

// loadConsumers reloads h.consumers from the table. It keeps the old set if more rows became held meanwhile, because
// the query may have missed them.
func (h *aggregateHolder) loadConsumers(ctx context.Context) error {
	found := map[string]bool{}
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	hold.QueueConsumers(batch, h.cfg.Schema, found)
	if err := h.db.Send(ctx, batch); err != nil {
		return fmt.Errorf("look for held events: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.added {
		h.consumers = found
	}
	h.added = false
	return nil
}

// add remembers consumers that now have held rows.
func (h *aggregateHolder) add(consumers map[string]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.Copy(h.consumers, consumers)
	h.added = true
}

// applies reports whether a consumer's rows must go through [aggregateHolder.publish]. They must if the consumer's
// owner has HoldOnFailure, or if the consumer still has held rows.
func (h *aggregateHolder) applies(consumer string) bool {
	h.mu.Lock()
	has := h.consumers[consumer]
	h.mu.Unlock()
	return has || h.routes.holdsOnFailure(consumer)
}

// publish publishes or holds each item, by the state of its predecessor. The items must be in seq order.
func (h *aggregateHolder) publish(ctx context.Context, items []*item) error {
	if len(items) == 0 {
		return nil
	}
	rows := make([]hold.Row, len(items))
	for i, it := range items {
		e := &it.event
		rows[i] = hold.Row{Seq: it.seq, Generation: e.Generation, Consumer: e.Consumer, AggregateType: e.AggregateType, AggregateID: e.AggregateID}
	}
	predecessors := map[int64]hold.Predecessor{}
	batch := readcommitted.NewBatch()
	batch.Queue(forceGenericPlan)
	hold.QueuePredecessors(batch, h.cfg.Schema, rows, predecessors)
	if err := h.db.Send(ctx, batch); err != nil {
		return fmt.Errorf("look up the predecessors of events: %w", err)
	}
	var holding []hold.Row
	holdsNow := make(map[string]bool, len(items)) // by event id: whether an earlier item of this call will be held
	for i, it := range items {
		p, follows := predecessors[it.seq]
		waits, inBatch := holdsNow[p.ID]
		if follows && !inBatch {
			waits = p.Held || p.Exhausted && h.routes.holdsOnFailure(it.event.Consumer) || p.Waiting && !h.publisher.inFlight(p.ID)
		}
		holdsNow[it.event.ID] = waits
		if waits {
			holding = append(holding, rows[i])
		}
		it.after = p.ID
		if !follows {
			it.after = sibling.AfterNothing
		}
	}
	held, err := h.hold(ctx, holding)
	if err != nil {
		return err
	}
	for _, it := range items {
		if held[it.seq] {
			continue
		}
		// This includes a row that could not be held because it was locked. The handler's process returns such a
		// message unhandled; see holdReturned.
		if err := h.publisher.publish(ctx, it); err != nil {
			return err
		}
	}
	return nil
}

func (h *aggregateHolder) hold(ctx context.Context, rows []hold.Row) (held map[int64]bool, err error) {
	if len(rows) == 0 {
		return nil, nil
	}
	held = make(map[int64]bool, len(rows))
	batch := h.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	hold.QueueHold(batch, h.cfg.Schema, rows, held)
	if err := h.lease.commit(ctx, batch); err != nil {
		return nil, fmt.Errorf("hold events: %w", err)
	}
	consumers := map[string]bool{}
	for _, r := range rows {
		consumers[r.Consumer] = true
	}
	h.add(consumers)
	return held, nil
}

// holdReturned marks rows as held after a handler's process has returned their messages unhandled. condition is "" or
// skipLocked.
func (h *aggregateHolder) holdReturned(ctx context.Context, returned []*wire.Outcome, condition string) error {
	if len(returned) == 0 {
		return nil
	}
	consumers := map[string]bool{}
	batch := h.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	hold.QueueReturned(batch, h.cfg.Schema, returned, condition, consumers)
	if err := h.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("hold returned events: %w", err)
	}
	h.add(consumers)
	p := h.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range returned {
		p.settledEvent(o.EventID, o.Generation, o.Attempt, o.StreamSeq, false)
	}
	return nil
}

// step reads the next page of held rows, and releases the rows that need not wait any longer. It runs no statement if
// no row is held. While the scan finds nothing to release, it pauses so that it runs at most a tenth of the time.
func (h *aggregateHolder) step(ctx context.Context) error {
	began := time.Now()
	h.mu.Lock()
	consumers := slices.Collect(maps.Keys(h.consumers))
	h.mu.Unlock()
	if len(consumers) == 0 || began.Before(h.scan.next) {
		return nil
	}
	optionOff := slices.DeleteFunc(consumers, func(c string) bool { return h.routes.subscription(c) == "" || h.routes.holdsOnFailure(c) })
	var page hold.Page
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	hold.QueuePage(batch, h.cfg.Schema, h.scan.from, optionOff, &page)
	if err := h.db.Send(ctx, batch); err != nil {
		return fmt.Errorf("read held events: %w", err)
	}
	var free []int64
	for i, seq := range page.Seqs {
		// Keep a row held while its publish is in flight. If it were released now, the reader would skip it as in
		// flight. It would then be marked as dispatching, and the reader would not find it again.
		if !h.publisher.inFlight(page.IDs[i]) {
			free = append(free, seq)
		}
	}
	if err := h.release(ctx, free, slices.DeleteFunc(optionOff, h.routes.inOrder)); err != nil {
		return err
	}
	h.seen += page.Rows - len(free)
	h.scan.from = page.Last
	h.scan.took += time.Since(began)
	h.scan.found = h.scan.found || len(free) > 0
	if page.Rows == hold.PageSize {
		return nil
	}
	h.stats.held.Store(int64(h.seen))
	h.scan.endPass(heldScanPause)
	h.seen = 0
	return h.loadConsumers(ctx)
}

func (h *aggregateHolder) release(ctx context.Context, seqs []int64, unordered []string) error {
	if len(seqs) == 0 {
		return nil
	}
	consumers := map[string]bool{}
	batch := h.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	hold.QueueRelease(batch, h.cfg.Schema, seqs, unordered, consumers)
	if err := h.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("release held events: %w", err)
	}
	h.routes.rereadWaiting(slices.Collect(maps.Keys(consumers)))
	h.wake.signal()
	return nil
}

// withHolding appends to durables the owners with HoldOnFailure whose state was fetched more than maxDurableAge ago. An
// idle owner is otherwise refreshed only by a full listing. The relay must notice when the option is switched off, so
// that it can release the owner's held rows.
func (t *routes) withHolding(durables []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, o := range t.durables {
		if o.durable.HoldOnFailure && time.Since(o.refreshedAt) >= maxDurableAge && !slices.Contains(durables, name) {
			durables = append(durables, name)
		}
	}
	return durables
}

// holdsOnFailure reports whether a consumer's owner holds an aggregate behind an exhausted event.
func (t *routes) holdsOnFailure(consumer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[consumer]
	return o != nil && o.durable.HoldOnFailure
}
