package outbox

import (
	"slices"
	"time"
)

// inFlightRowsMost is how many events may be published and neither settled nor marked before some are marked at once, and awaitedMost
// how many before no more are published: a relay publishes faster than it marks.
const (
	inFlightRowsMost = 50_000
	awaitedMost      = inFlightRowsMost + 10_000
)

// A mark that an outcome makes needless a moment later costs as much as the settlement itself. So marks wait for twice
// the time in which events are settled now, at least markLeast and at most markMost: a backlog is settled later than
// what comes alone.
const (
	markLeast = 200 * time.Millisecond
	markMost  = 5 * time.Second // or a fourth of the dedupe window: what is not marked a new relay publishes again
)

// markAfter is the age at which an event that was published is to be marked.
func (p *publisher) markAfter() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(min(2*p.settling, markMost, p.stream.CachedInfo().Config.Duplicates/4), markLeast)
}

// calm, called twice in each markLeast, lets marks wait half as long after a second without outcomes.
func (p *publisher) calm() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settling -= p.settling / 16
}

// settledEvent notes that an event needs no mark any more. An outcome that its row knew when it was read says nothing about
// the publish that is on its way.
func (p *publisher) settledEvent(id string, generation, attempt int, streamSeq uint64, succeeded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if it, ok := p.byID[id]; ok {
		read := &it.event
		if generation < read.Generation || generation == read.Generation && (attempt < read.LastAttempt || attempt == read.LastAttempt && !succeeded) {
			return
		}
		if it.lost != 0 && it.lost == streamSeq && !succeeded {
			return // of the message in whose place this one is published
		}
		it.settled = true
		if !it.publishedAt.IsZero() {
			p.settling += (time.Since(it.publishedAt) - p.settling) / 64
			delete(p.byID, id)
		}
	}
}

// due removes the unsettled events that were published before the given time.
func (p *publisher) due(before time.Time) []*item {
	p.mu.Lock()
	defer p.mu.Unlock()
	var due []*item
	n := 0
	for _, it := range p.inFlightRows {
		if !it.publishedAt.Before(before) {
			break
		}
		n++
		if !it.settled {
			due = append(due, it)
		}
	}
	p.inFlightRows = append(p.inFlightRows[:0:0], p.inFlightRows[n:]...)
	p.marking += len(due)
	p.tellRoom()
	return due
}

// overdue returns the events that cannot stay unmarked even while outcomes keep arriving: the memory is bounded.
func (p *publisher) overdue() []*item {
	p.mu.Lock()
	if len(p.inFlightRows) >= inFlightRowsMost {
		p.inFlightRows = slices.DeleteFunc(p.inFlightRows, func(it *item) bool { return it.settled })
		p.tellRoom()
	}
	n := len(p.inFlightRows)
	p.mu.Unlock()
	if n < inFlightRowsMost {
		return nil
	}
	return p.due(time.Now().Add(-markLeast))
}

// marked forgets items after their mark was committed.
func (p *publisher) marked(items []*item) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, it := range items {
		delete(p.byID, it.event.ID)
	}
	p.marking -= len(items)
	p.tellRoom()
}

// lowest is the lowest number among the events it knows.
func (p *publisher) lowest() (seq int64, any bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, it := range p.byID {
		if !any || it.seq < seq {
			seq, any = it.seq, true
		}
	}
	return seq, any
}
