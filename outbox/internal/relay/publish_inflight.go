package relay

import (
	"math"
	"slices"
	"time"
)

// An inFlightRow is all that the relay keeps of an item from its ack until its outcome or mark. A backlog has tens of thousands,
// and whole items would be most of the relay's memory.
type inFlightRow struct {
	seq                     int64
	id                      string
	generation, lastAttempt int       // as the row was read
	lostSeq                 uint64    // see item
	streamSeq               uint64    // of the acked message
	publishedAt             time.Time // zero: not acked yet
	settled                 bool      // an outcome came before the mark
	unowned                 string    // its consumer, if the message is for taps alone, which send no outcome
}

// track makes an item known before its publish, since its outcome may overtake the ack.
func (p *publisher) track(it *item) {
	if it.row == nil {
		it.row = &inFlightRow{seq: it.seq, id: it.event.ID, generation: it.event.Generation, lastAttempt: it.event.LastAttempt, lostSeq: it.lostSeq}
	}
	p.byID[it.row.id] = it.row
}

// markThreshold is how many events may be published and neither settled nor marked before some are marked at once, and maxUnmarked
// how many before no more are published: a relay publishes faster than it marks.
const (
	markThreshold = 30_000
	maxUnmarked   = markThreshold + 10_000
)

// A mark that an outcome makes needless a moment later costs as much as the settlement itself. So marks wait for twice
// the time in which events are settled now, at least minMarkDelay and at most maxMarkDelay: a backlog is settled later than
// what comes alone.
const (
	minMarkDelay = 200 * time.Millisecond
	maxMarkDelay = 5 * time.Second // or a fourth of the dedupe window: what is not marked a new relay publishes again
)

// Marked events no longer tell how long settling takes, so a backlog is recognised by its outcomes per second. From backlogRate on,
// marks wait for maxMarkDelay. From throttleRate on, they do so even when that holds the publisher at maxUnmarked: the handlers have
// enough to do, and running further ahead would cost every row a second update.
const (
	backlogRate  = 1000
	throttleRate = 10_000
)

// An eventRate is a moving average of events per second.
type eventRate struct {
	value float64
	at    time.Time
}

const rateSeconds = 0.5

func (r *eventRate) perSecond() float64 {
	return r.value * math.Exp(-time.Since(r.at).Seconds()/rateSeconds)
}
func (r *eventRate) add(n int) { *r = eventRate{r.perSecond() + float64(n)/rateSeconds, time.Now()} }

// markDelay is the age at which an event that was published is to be marked.
func (p *publisher) markDelay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := 2 * p.settleTime
	if p.outcomes.perSecond() >= backlogRate {
		wait = maxMarkDelay
	}
	return max(min(wait, maxMarkDelay, p.dedupeWindow/4), minMarkDelay)
}

// decaySettleTime, called twice in each minMarkDelay, lets marks wait half as long after a second without outcomes.
func (p *publisher) decaySettleTime() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settleTime -= p.settleTime / 16
}

// seqsOf returns the rows' numbers, or nil unless all these events are in flight.
func (p *publisher) seqsOf(ids []string) []int64 {
	seqs := make([]int64, len(ids))
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, id := range ids {
		row := p.byID[id]
		if row == nil {
			return nil
		}
		seqs[i] = row.seq
	}
	return seqs
}

// unsettledCount counts the events that are neither settled nor marked.
func (p *publisher) unsettledCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byID)
}

// settledRows notes the outcomes that were committed.
func (p *publisher) settledRows(rows *settleColumns) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outcomes.add(len(rows.ids))
	for i, id := range rows.ids {
		p.settledEvent(id, rows.generations[i], rows.attempts[i], uint64(rows.streamSeqs[i]), rows.succeeded(i))
	}
	for len(p.inFlightRows) > 0 && p.inFlightRows[0].settled {
		p.inFlightRows[0], p.inFlightRows = nil, p.inFlightRows[1:]
	}
	p.signalRoom()
}

// settledEvent notes that an event needs no mark any more. An outcome that its row knew when it was read says nothing about
// the publish that is on its way.
func (p *publisher) settledEvent(id string, generation, attempt int, streamSeq uint64, succeeded bool) {
	if row, ok := p.byID[id]; ok {
		if generation < row.generation || generation == row.generation && (attempt < row.lastAttempt || attempt == row.lastAttempt && !succeeded) {
			return
		}
		if row.lostSeq != 0 && row.lostSeq == streamSeq && !succeeded {
			return // of the message in whose place this one is published
		}
		row.settled = true
		if !row.publishedAt.IsZero() {
			p.settleTime += (time.Since(row.publishedAt) - p.settleTime) / 64
			delete(p.byID, id)
		}
	}
}

// takeDue removes the unsettled events that were published before the given time.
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

// takeOverflow returns the events that must be marked even while outcomes keep arriving: the memory is bounded.
func (p *publisher) takeOverflow() []*inFlightRow {
	p.mu.Lock()
	if len(p.inFlightRows) >= markThreshold {
		p.inFlightRows = slices.DeleteFunc(p.inFlightRows, func(row *inFlightRow) bool { return row.settled })
		p.signalRoom()
	}
	n, paced := len(p.inFlightRows), p.outcomes.perSecond() >= throttleRate
	p.mu.Unlock()
	if n < markThreshold {
		return nil
	}
	if paced {
		return p.takeDue(time.Now().Add(-p.markDelay()))
	}
	return p.takeDue(time.Now().Add(-minMarkDelay))
}

// marked forgets rows after their mark was committed.
func (p *publisher) marked(rows []*inFlightRow) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, row := range rows {
		delete(p.byID, row.id)
	}
	p.marking -= len(rows)
	p.signalRoom()
}

// lowestSeq is the lowest number among the events it knows.
func (p *publisher) lowestSeq() (seq int64, any bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, row := range p.byID {
		if !any || row.seq < seq {
			seq, any = row.seq, true
		}
	}
	return seq, any
}
