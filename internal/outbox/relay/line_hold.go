package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/line"
)

// maxHeldAtOnce bounds the rows that one statement holds, since the reader waits for it.
const maxHeldAtOnce = 2000

// review looks at the lines with followers in memory, every reviewPause. It returns those that must hold their followers,
// and makes those ready again that could not send their head.
func (l *lines) review() (holding []*lineState) {
	open := l.open.Load()
	if time.Since(l.reviewedAt) < reviewPause && open == l.wasOpen {
		return nil
	}
	l.reviewedAt = time.Now()
	l.wasOpen = open
	for ln := range l.unfinished {
		switch consumer := ln.key.Consumer; {
		case l.mustHoldAll(ln):
			holding = append(holding, ln)
		case ln.flight == nil && open && l.routes.accepts(consumer) && !l.strays.hold(ln.key) && !l.fair.isQueued(ln.key, ln.queue[0]):
			l.makeReady(ln)
		}
	}
	return holding
}

func (l *lines) mustHoldAll(ln *lineState) bool {
	f := ln.flight
	return ln.mustHold || f != nil && (f.failed || time.Since(f.sentAt) > slowFlight)
}

// hold moves followers from memory to the table: all those of a line that rests or is slow, and the latest of the other
// lines while too many wait.
func (l *lines) hold(ctx context.Context, list []*lineState) error {
	var seqs, heads []int64
	holding := map[*lineState]int{} // by line: how many rows of its queue stay
	for _, ln := range list {
		n := max(l.followers-len(seqs)-maxFollowers, 0)
		if l.mustHoldAll(ln) {
			n = len(ln.queue)
		}
		n = min(n, len(ln.queue), maxHeldAtOnce-len(seqs))
		if n == 0 {
			ln.mustHold = ln.mustHold && len(ln.queue) > 0
			continue
		}
		holding[ln] = len(ln.queue) - n
		seqs = append(seqs, ln.queue[holding[ln]:]...)
		if ln.flight != nil && !ln.flight.failed {
			heads = append(heads, ln.flight.seq)
		}
	}
	if len(seqs) == 0 {
		return nil
	}
	// If a crash loses this transaction, the next relay reads the rows again.
	var locked []int64
	batch := l.lease.fenced(3 * time.Second)
	batch.Queue(forceGenericPlan + `, set_config('synchronous_commit', 'off', true)`)
	batch.Queue(l.cfg.Schema.SQL(line.Hold), seqs).QueryRow(func(row pgx.Row) error { return row.Scan(&locked) })
	if len(heads) > 0 {
		batch.Queue(l.cfg.Schema.SQL(line.TrackHeads), heads)
	}
	if err := l.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("hold events: %w", err)
	}
	if len(seqs) == maxHeldAtOnce && len(locked) < len(seqs) {
		l.reviewedAt = time.Time{}
		l.wake.signalNewRows()
	}
	slices.Sort(locked)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heldAt = time.Now()
	for ln, stay := range holding {
		left := slices.DeleteFunc(ln.queue[stay:], func(seq int64) bool {
			_, isLocked := slices.BinarySearch(locked, seq)
			return !isLocked
		})
		l.followers -= len(ln.queue) - stay - len(left)
		ln.queue = ln.queue[:stay+len(left)]
		ln.inTable = true
		ln.mustHold = ln.mustHold && len(ln.queue) > 0
		l.holding[ln.key.Consumer] = true
		l.doubt(ln.key.Consumer)
	}
	return nil
}

// holdingConsumers lists the consumers that may have held rows.
func (l *lines) holdingConsumers() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.holding))
}

// followOrder keeps meta.ordered_consumers up to date. When a consumer enters that list, its exhausted events are from a time
// without order, and so hold nothing.
func (l *lines) followOrder(ctx context.Context) error {
	var entering, heldBefore []string
	changed := false
	for _, d := range l.routes.takeListing() {
		for _, consumer := range d.Consumers {
			if l.ordered[consumer] == d.Ordered {
				continue
			}
			changed = true
			if !d.Ordered {
				delete(l.ordered, consumer)
				continue
			}
			l.ordered[consumer] = true
			entering = append(entering, consumer)
			if d.HeldBefore {
				heldBefore = append(heldBefore, consumer)
			}
		}
	}
	if !changed {
		return nil
	}
	if len(entering) > 0 {
		l.wake.topics.AwaitSync(ctx) // a new subscriber registers its topics before it has a durable
	}
	batch := l.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(l.cfg.Schema.SQL(line.LetPass), entering, append([]string{}, heldBefore...))
	batch.Queue(l.cfg.Schema.SQL(`update {{schema}}.meta set ordered_consumers = $1`), slices.AppendSeq([]string{}, maps.Keys(l.ordered)))
	if err := l.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("store the ordered consumers: %w", err)
	}
	return l.awaitCopies(ctx, entering)
}
