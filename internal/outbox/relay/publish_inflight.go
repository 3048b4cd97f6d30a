package relay

import (
	"slices"
	"time"

	"jetmesh/internal/engine/wire"
)

// An inFlightRow is the part of an item that the relay keeps from the publish ack until the row is settled or marked as
// dispatching. A backlog has tens of thousands of them, and whole items would take most of the relay's memory.
type inFlightRow struct {
	seq                     int64
	id                      string
	generation, lastAttempt int       // the row's generation and attempt when it was read
	lostSeq                 uint64    // stream sequence of the lost message that this publish replaces; 0 if none
	streamSeq               uint64    // stream sequence from the publish ack
	publishedAt             time.Time // time of the publish ack; zero until it arrives
	settled                 bool      // an outcome settled the row, so it need not become dispatching
	waitedItsTurn           bool      // see [publisher.lowestSeq]
	tenant                  tenantKey // see [lagRoom]
}

// track registers an item before its publish, because its outcome may arrive before the ack.
func (p *publisher) track(it *item) {
	if it.row == nil {
		it.row = &inFlightRow{seq: it.seq, id: it.event.ID, generation: it.event.Generation, lastAttempt: it.event.LastAttempt, lostSeq: it.lostSeq,
			waitedItsTurn: it.waitedItsTurn, tenant: it.tenant}
	}
	p.byID[it.row.id] = it.row
}

// The relay publishes events faster than it marks their rows as dispatching. When markThreshold published events are
// neither settled nor marked, it marks some early. At maxUnmarked it stops publishing.
const (
	markThreshold = 30_000
	maxUnmarked   = markThreshold + 10_000
)

// Marking a row as dispatching costs as much as settling it, and is wasted if the outcome arrives a moment later. So
// the relay waits twice the current time to settle, which grows in a backlog, within these bounds.
const (
	minMarkDelay = 200 * time.Millisecond
	maxMarkDelay = 5 * time.Second // also capped at a quarter of the dedupe window: a new relay republishes unmarked rows
)

// Once a row is marked, its outcome no longer counts towards the settle time estimate. So the relay detects a backlog
// by the number of outcomes per second instead. At backlogRate or above, it delays marks by maxMarkDelay. At
// throttleRate or above, it does so even if that blocks the publisher at maxUnmarked: the handlers have enough work,
// and publishing further ahead would cost every row a second update.
const (
	backlogRate  = 1000
	throttleRate = 10_000
)

// dispatchingMarkDelay returns how long after its publish an unsettled row is marked as dispatching.
func (p *publisher) dispatchingMarkDelay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := 2 * p.settleTime
	if p.outcomes.PerSecond(time.Now()) >= backlogRate {
		wait = maxMarkDelay
	}
	return max(min(wait, maxMarkDelay, p.dedupeWindow/4), minMarkDelay)
}

// decaySettleTime lowers the settle time estimate. Called twice per minMarkDelay, it halves the estimate after a second
// without outcomes.
func (p *publisher) decaySettleTime() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settleTime -= p.settleTime / 16
}

// seqsOf returns the seqs of the events' rows, or nil unless all the events are in flight.
func (p *publisher) seqsOf(ids []string) []int64 {
	seqs := make([]int64, len(ids))
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, id := range ids {
		if row := p.byID[id]; row != nil {
			seqs[i] = row.seq
		} else if seq, isCarried := p.lines.seqOf(id); isCarried {
			seqs[i] = seq
		} else {
			return nil
		}
	}
	return seqs
}

// unsettledCount counts the published events whose rows are neither settled nor marked as dispatching.
func (p *publisher) unsettledCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byID)
}

// settledRows updates the in-flight rows after their outcomes have been committed.
func (p *publisher) settledRows(rows *settleColumns) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outcomes.Add(time.Now(), len(rows.ids))
	for i, id := range rows.ids {
		p.settledEvent(id, rows.generations[i], rows.attempts[i], uint64(rows.streamSeqs[i]), rows.succeeded(i))
	}
	for len(p.inFlightRows) > 0 && p.inFlightRows[0].settled {
		p.inFlightRows[0] = nil
		p.inFlightRows = p.inFlightRows[1:]
	}
	p.signalRoom()
}

// returnedRows forgets the rows of returned messages, which are flagged for another publish.
func (p *publisher) returnedRows(returned []*wire.Outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range returned {
		p.settledEvent(o.EventID, o.Generation, o.Attempt, o.StreamSeq, false)
	}
}

// settledEvent records that an event's row is settled, and need not be marked as dispatching. It ignores an outcome
// that the row already reflected when it was read, because that outcome belongs to an earlier publish.
func (p *publisher) settledEvent(id string, generation, attempt int, streamSeq uint64, succeeded bool) {
	if row, ok := p.byID[id]; ok {
		if generation < row.generation || generation == row.generation && (attempt < row.lastAttempt || attempt == row.lastAttempt && !succeeded) {
			return
		}
		if row.lostSeq != 0 && row.lostSeq == streamSeq && !succeeded {
			return // the failure belongs to the lost message that this publish replaces
		}
		row.settled = true
		if !row.publishedAt.IsZero() {
			p.settleTime += (time.Since(row.publishedAt) - p.settleTime) / 64
			delete(p.byID, id)
		}
	}
}

// takeDue removes and returns the unsettled rows that were published before the given time.
func (p *publisher) takeDue(before time.Time) []*inFlightRow {
	p.mu.Lock()
	defer p.mu.Unlock()
	var due []*inFlightRow
	n := 0
	for _, row := range p.inFlightRows {
		if !row.publishedAt.Before(before) {
			break
		}
		n++
		if !row.settled {
			due = append(due, row)
		}
	}
	clear(p.inFlightRows[:n])
	p.inFlightRows = p.inFlightRows[n:]
	p.marking += len(due)
	p.signalRoom()
	return due
}

// takeOverflow returns the rows that must be marked as dispatching now to bound memory, even while outcomes keep
// arriving.
func (p *publisher) takeOverflow() []*inFlightRow {
	p.mu.Lock()
	if len(p.inFlightRows) >= markThreshold {
		p.inFlightRows = slices.DeleteFunc(p.inFlightRows, func(row *inFlightRow) bool { return row.settled })
		p.signalRoom()
	}
	n := len(p.inFlightRows)
	paced := p.outcomes.PerSecond(time.Now()) >= throttleRate
	p.mu.Unlock()
	if n < markThreshold {
		return nil
	}
	if paced {
		return p.takeDue(time.Now().Add(-p.dispatchingMarkDelay()))
	}
	return p.takeDue(time.Now().Add(-minMarkDelay))
}

// marked removes rows from memory after their update to dispatching was committed.
func (p *publisher) marked(rows []*inFlightRow) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, row := range rows {
		delete(p.byID, row.id)
	}
	p.marking -= len(rows)
	p.signalRoom()
}

// lowestSeq returns the lowest seq among the events in flight. It leaves out rows from tenants' queues: the head of a
// flood is always in flight, and would keep the sweep from tracking any later row.
func (p *publisher) lowestSeq() (seq int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, row := range p.byID {
		if !row.waitedItsTurn && (!ok || row.seq < seq) {
			seq = row.seq
			ok = true
		}
	}
	return seq, ok
}
