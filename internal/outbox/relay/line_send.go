package relay

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
)

// offer gives rows that the reader has admitted to their lines. It must get a line's untracked rows in seq order.
func (l *lines) offer(ctx context.Context, items []*item) error {
	if len(items) == 0 {
		return nil
	}
	loaded := make(map[int64]*item, len(items))
	var touched []*lineState
	for _, it := range items {
		ln := l.lineOf(it.line())
		if l.isInFlight(ln, it) {
			continue
		}
		ln = l.lineOf(it.line()) // its message may have ended
		// A follower that is read again must not use up the allowance that its head waits for.
		if i, queued := slices.BinarySearch(ln.queue, it.seq); queued && i > 0 && cmp.Or(it.tracked, store.StatusPending) == store.StatusPending {
			l.routes.refund(it.event.Consumer, len(it.event.Payload))
		}
		it.admitted = true
		loaded[it.seq] = it
		l.enqueue(ln, it.seq)
		touched = append(touched, ln)
		if it.tracked != "" {
			l.doubt(it.event.Consumer)
		}
		if isFlagged := it.tracked != "" && it.tracked != store.StatusPending && it.tracked != store.TrackHeld; isFlagged || it.seq < ln.from {
			ln.from = 0
			ln.mustHold = isFlagged
			if ln.flight != nil {
				ln.flight.place = -1
			}
		}
	}
	err := l.advance(ctx, distinct(touched), loaded)
	for _, it := range items {
		if it.flight == nil {
			l.fair.giveBackTurn(it)
		}
	}
	return err
}

func distinct(all []*lineState) []*lineState {
	seen := make(map[*lineState]bool, len(all))
	return slices.DeleteFunc(all, func(ln *lineState) bool {
		again := seen[ln]
		seen[ln] = true
		return again
	})
}

// isInFlight reports whether a row is in its line's message. It ends a message that the head's row has given up.
func (l *lines) isInFlight(ln *lineState, it *item) bool {
	switch f := ln.flight; {
	case f == nil:
		return false
	case f.seq != it.seq:
		return f.carries(it.seq)
	case it.event.Generation > f.generation:
		l.landIfQuiet(f)
		return false
	case it.event.Republished && f.streamSeq.Load() != 0 && it.lostSeq >= f.streamSeq.Load(): // a move makes a later copy
		if it.tracked == store.TrackRepublish && l.mayOutliveRemoval(f) {
			return true
		}
		l.land(f, false)
		return false
	}
	return true
}

// mayOutliveRemoval reports whether a process may still work on a message that the stream has dropped. A message waits in a
// process for AckWait at most, and its handler gets as long again.
func (l *lines) mayOutliveRemoval(f *flight) bool {
	if f.removedAt.IsZero() {
		f.removedAt = time.Now()
	}
	return f.removedAt.After(f.quietUntil) && time.Since(f.removedAt) < 2*l.routes.ackWait(f.line.key.Consumer)
}

// landIfQuiet ends a message that an operator has superseded, unless a handler may be running on it.
func (l *lines) landIfQuiet(f *flight) {
	if time.Now().Before(f.quietUntil) {
		l.land(f, false)
	}
}

// maxLinesAtOnce bounds the work of one call of serve.
const maxLinesAtOnce = 200

// serve takes the news, and sends the next messages of the lines that are free. It reports whether more lines are ready.
func (l *lines) serve(ctx context.Context) (more bool, err error) {
	if err := l.followOrder(ctx); err != nil {
		return false, err
	}
	l.takeNews()
	list := l.review()
	n := min(len(l.ready), maxLinesAtOnce)
	for _, ln := range l.ready[:n] {
		ln.isReady = false
		list = append(list, ln)
	}
	l.ready = slices.Delete(l.ready, 0, n)
	l.backlog.Store(int64(len(l.ready)))
	if len(list) == 0 {
		return false, nil
	}
	if err := l.advance(ctx, distinct(list), map[int64]*item{}); err != nil {
		return false, err
	}
	return len(l.ready) > 0, l.publisher.flush()
}

// A plan is the next rows of a line that has no message in flight.
type plan struct {
	line  *lineState
	probe *line.Probe // nil if the queue has all rows
	rows  []line.Row  // that may travel, in order
	more  bool        // the table has further rows
	rests bool        // the head cannot be sent now
}

// advance sends the next message of each line that is free, and holds the followers that must not wait in memory. loaded
// has the rows that were just read, by seq.
func (l *lines) advance(ctx context.Context, list []*lineState, loaded map[int64]*item) error {
	var plans []*plan
	for _, ln := range list {
		if ln.flight == nil && l.open.Load() && l.mayLeave(ln, loaded) {
			plans = append(plans, &plan{line: ln})
		}
	}
	if err := l.probe(ctx, plans); err != nil {
		return err
	}
	for len(plans) > 0 {
		n, unreadFrom, err := l.load(ctx, plans, loaded)
		if err != nil {
			return err
		}
		for _, p := range plans[:n] {
			if err := l.start(ctx, p, loaded, unreadFrom); err != nil {
				return err
			}
		}
		plans = plans[n:]
	}
	err := l.hold(ctx, list)
	for _, ln := range list {
		l.file(ln)
	}
	return err
}

// mayLeave reports whether the line's owner takes a message in order now, and no stray may still run.
func (l *lines) mayLeave(ln *lineState, loaded map[int64]*item) bool {
	if !l.routes.inOrder(ln.key.Consumer) {
		ln.mustHold = true // the check releases held rows
		return false
	}
	if !l.strays.hold(ln.key) && (len(ln.queue) > 0 && loaded[ln.queue[0]] != nil || l.routes.accepts(ln.key.Consumer)) {
		return true
	}
	ln.from = 0
	return false
}

// How long the relay trusts that a consumer has tracked rows, and that it has none.
const (
	trackedFor   = 2 * time.Second
	untrackedFor = time.Minute
)

// probe fills in the plans' rows, from their queues and the table.
func (l *lines) probe(ctx context.Context, plans []*plan) error {
	var probes []*line.Probe
	var asked, untracked []string
	low, now, deals := l.low.Load(), time.Now(), l.deals.Load()
	for _, p := range plans {
		ln := p.line
		c := l.consumer(ln.key.Consumer)
		c.untracked = c.untracked && now.Sub(c.checkedAt) < untrackedFor
		if c.untracked && !ln.inTable {
			continue
		}
		if ln.deals != deals || deals%2 == 1 {
			ln.from = 0
		}
		ln.deals = deals
		p.probe = &line.Probe{Key: ln.key, From: ln.from, Limit: l.runLimit(c) + 1, UnknownUpTo: c.unknownUpTo}
		probes = append(probes, p.probe)
		if now.Sub(c.checkedAt) >= trackedFor && c.unknownUpTo < max(low, 1) && !l.hasUnofferedRows(ln.key.Consumer) {
			c.checkedAt = now
			asked = append(asked, ln.key.Consumer)
		}
	}
	if len(probes) > 0 {
		batch := readcommitted.NewBatch()
		batch.Queue(forceGenericPlan)
		line.QueueProbes(batch, l.cfg.Schema, probes, low)
		if len(asked) > 0 {
			batch.Queue(l.cfg.Schema.SQL(line.SelectUntracked), asked).QueryRow(func(row pgx.Row) error { return row.Scan(&untracked) })
		}
		if err := l.db.Send(ctx, batch); err != nil {
			return fmt.Errorf("look for earlier events: %w", err)
		}
	}
	if l.deals.Load() != deals && slices.ContainsFunc(probes, func(p *line.Probe) bool { return p.From > 0 }) {
		return l.probe(ctx, plans)
	}
	for _, consumer := range untracked {
		l.consumer(consumer).untracked = true
	}
	for _, p := range plans {
		l.chooseRows(p)
	}
	return nil
}

func (l *lines) runLimit(c *lineConsumer) int { return min(c.runLimit, l.readLimit()) }

// hasUnofferedRows reports whether the reader has left rows of a consumer for later. An operator may mark one as failed, and
// the reader would not meet it again.
func (l *lines) hasUnofferedRows(consumer string) bool {
	_, passed := l.passed[consumer]
	_, waiting := l.waiting[consumer]
	return passed || waiting || l.fair.hasQueues(consumer)
}

// chooseRows merges a line's queue with the result of its probe, up to the first row that rests.
func (l *lines) chooseRows(p *plan) {
	ln := p.line
	limit := l.runLimit(l.consumer(ln.key.Consumer))
	var found []line.Row
	if p.probe != nil {
		found = p.probe.Rows
	}
	bySeq := make(map[int64]line.Row, len(found))
	for _, row := range found {
		bySeq[row.Seq] = row
	}
	p.rows = slices.Clone(found)
	for _, seq := range ln.queue[:min(len(ln.queue), limit)] {
		if _, known := bySeq[seq]; !known {
			p.rows = append(p.rows, line.Row{Seq: seq, Place: seq})
		}
	}
	if len(found) > 0 {
		slices.SortFunc(p.rows, func(a, b line.Row) int { return cmp.Or(cmp.Compare(a.Place, b.Place), cmp.Compare(a.Seq, b.Seq)) })
		ln.inTable = true
	}
	if i := slices.IndexFunc(p.rows, func(row line.Row) bool { return row.Rests }); i >= 0 && i < limit {
		limit = i
	}
	p.more = slices.ContainsFunc(p.rows[min(limit, len(p.rows)):], func(row line.Row) bool { return bySeq[row.Seq].Seq != 0 })
	if limit == 0 {
		p.rests = true
		ln.mustHold = true
		l.dequeue(ln, p.rows[0].Seq)
	}
	p.rows = p.rows[:min(limit, len(p.rows))]
}

// load reads the rows of the first n plans. If their payloads are too large, it leaves out the seqs from unreadFrom on.
func (l *lines) load(ctx context.Context, plans []*plan, loaded map[int64]*item) (n int, unreadFrom int64, err error) {
	maps.DeleteFunc(loaded, func(_ int64, it *item) bool { return !it.admitted })
	var seqs []int64
	for n < len(plans) && (n == 0 || len(seqs)+len(plans[n].rows) <= l.readLimit()) {
		for _, row := range plans[n].rows {
			if loaded[row.Seq] == nil {
				seqs = append(seqs, row.Seq)
			}
		}
		n++
	}
	if len(seqs) == 0 {
		return n, math.MaxInt64, nil
	}
	slices.Sort(seqs)
	q := l.newQuery(rowsBySeqInOrder, seqs)
	q.settings = forceGenericPlan
	got, err := l.readRows(ctx, q)
	if err != nil {
		return 0, 0, err
	}
	l.recordSizes(got)
	l.watcher.confirmOwners(ctx, got.items)
	uncopied := l.copyReplays(ctx, got.items) // the reader may never meet these rows
	for _, it := range got.items {
		it.due = it.due && !uncopied[it]
		loaded[it.seq] = it
	}
	if got.more {
		return n, got.items[len(got.items)-1].seq + 1, nil
	}
	return n, math.MaxInt64, nil
}

const rowsBySeqInOrder = `{{schema}}.outbox r where r.seq = any($2::bigint[])`

// start sends a line's head, and the followers that fit into its message.
func (l *lines) start(ctx context.Context, p *plan, loaded map[int64]*item, unreadFrom int64) error {
	ln := p.line
	items, allRead := l.sendable(p, loaded, unreadFrom)
	if len(items) == 0 {
		if !p.rests && (len(ln.queue) > 0 || p.more || !allRead) {
			l.makeReady(ln)
		}
		return nil
	}
	head := items[0]
	if sends, err := l.admitHead(ctx, ln, head); !sends {
		return err
	}
	head.after = wire.AfterNothing
	n := l.pack(head, items[1:])
	f := &flight{line: ln, id: head.event.ID, seq: head.seq, generation: head.event.Generation, place: head.event.Sequence, isRun: n > 0, sentAt: time.Now()}
	if l.publisher.stream.CachedInfo().Config.Replicas <= 1 {
		f.server = wire.ServerRun(l.m.Conn())
	}
	for _, it := range items[:1+n] {
		l.highestSent = max(l.highestSent, it.seq)
		l.dequeue(ln, it.seq)
		if it != head {
			f.carried = append(f.carried, &carriedRow{line: ln, seq: it.seq, id: it.event.ID})
		}
	}
	ln.inTable = p.probe != nil && (p.more || len(p.probe.Rows) > 0 && 1+n < len(p.rows))
	ln.mustHold = ln.mustHold && len(ln.queue) > 0
	head.followed = len(ln.queue) > 0 || ln.inTable
	head.flight = f
	l.takeOff(f)
	return l.publisher.publish(ctx, head)
}

// sendable returns a plan's first rows that are still unsettled, as far as they can be sent now.
func (l *lines) sendable(p *plan, loaded map[int64]*item, unreadFrom int64) (items []*item, allRead bool) {
	ln := p.line
	for _, row := range p.rows {
		switch it := loaded[row.Seq]; {
		case it == nil && row.Seq >= unreadFrom:
			l.consumer(ln.key.Consumer).runLimit = 1
			return items, false
		case it == nil, !it.publishable && (it.tracked == "" || it.tracked == store.StatusSkipped), it.line() != ln.key:
			l.dequeue(ln, row.Seq)
		case it.event.Sequence > row.Seq && row.Place == row.Seq: // the queue knows no places, and the probe has not reached this one
			l.dequeue(ln, row.Seq)
		case it.publishable && it.due:
			it.event.Sequence = min(it.event.Sequence, row.Place) // a copy may have moved forward since it was read
			items = append(items, it)
		case len(items) == 0:
			l.noteOutside(it)
			l.dequeue(ln, row.Seq)
			ln.mustHold = true
			p.rests = true
			return nil, true
		default:
			return items, true
		}
	}
	return items, true
}

// admitHead reports whether a head may leave now. Otherwise a scan, its tenant's turn or a review comes back to the line.
func (l *lines) admitHead(ctx context.Context, ln *lineState, head *item) (bool, error) {
	if head.admitted {
		return true, nil
	}
	switch why, err := l.unpublishable(ctx, head, l.maxPayload); {
	case err != nil:
		return false, err
	case why != nil:
		l.enqueue(ln, head.seq)
		l.doubt(ln.key.Consumer)
		return false, l.publisher.park(ctx, head, why)
	case l.publisher.inFlight(head.event.ID), l.lacksOwner(head), !l.routes.accepts(ln.key.Consumer), l.fair.queueRetry(head):
		return false, nil
	}
	head.leadsLine = true
	if l.fair.place(head, false) != sendNow {
		return false, nil
	}
	l.routes.spend(ln.key.Consumer, len(head.event.Payload))
	return true, nil
}

// pack makes head's message a run, and returns how many followers it has taken.
func (l *lines) pack(head *item, followers []*item) (n int) {
	if len(followers) == 0 || head.hasFailed { // it is likely to fail again
		return 0
	}
	room := min(maxRunBytes, l.maxPayload/2) - bounds.WireReserve
	if limit := int(l.publisher.stream.CachedInfo().Config.MaxMsgSize); limit > 0 {
		room = min(room, limit/2)
	}
	body := []byte{'['}
	for i, it := range slices.Concat([]*item{head}, followers) {
		// An erasure finds a message by the tenant of its head.
		if tenant.Of(it.event.Headers) != tenant.Of(head.event.Headers) || i > 0 && l.publisher.inFlight(it.event.ID) {
			break
		}
		part, fits := l.encode(it, room-len(body))
		if !fits {
			l.consumer(head.event.Consumer).runLimit = max(i, 1)
			break
		}
		body = append(append(body, part...), ',')
		n = i
	}
	if n > 0 {
		body[len(body)-1] = ']'
		head.run = body
	}
	return n
}

func (l *lines) encode(it *item, room int) (part []byte, fits bool) {
	if len(it.event.Payload) > room {
		return nil, false
	}
	header := it.event.Header()
	header[nats.MsgIdHdr] = []string{l.publisher.msgID(it)}
	part, err := json.Marshal(cloudevent.Part{Subject: l.publisher.subject(it), Header: header, Data: it.event.Payload})
	return part, err == nil && len(part) <= room
}
