package relay

import (
	"slices"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/line"
)

// lineNews is what the other loops have to tell the reader about lines.
type lineNews struct {
	answers    []answer
	woken      []line.Key // they may have a head in the table that can be sent
	superseded []*flight  // their heads' rows have moved on
	ended      []*flight  // no outcome will come
}

// An answer is the part of a committed outcome that concerns a line.
type answer struct {
	id        string
	streamSeq uint64
	kind      answerKind
	applied   bool // the row has surely taken the outcome
	took      time.Duration
	due       time.Time // of a retry
}

type answerKind uint8

const (
	answerSucceeded answerKind = iota
	answerRetries              // the message stays in the stream
	answerExhausted
	answerWaitsInRow
	answerReturned
)

func kindOf(o *wire.Outcome) answerKind {
	switch {
	case o.Succeeded():
		return answerSucceeded
	case o.IsReturned():
		return answerReturned
	case o.Postponed:
		return answerWaitsInRow
	case o.Exhausted:
		return answerExhausted
	}
	return answerRetries
}

// tell changes the news, and wakes the reader.
func (l *lines) tell(change func(*lineNews)) {
	l.mu.Lock()
	change(&l.news)
	l.mu.Unlock()
	l.wake.signalNewRows()
}

// answered passes on outcomes that are committed. It wakes the reader only if a line waits for one.
//
// If locked rows were skipped, the outcomes come again, and a run ends only then. Otherwise one of its events could be sent
// again after the later ones.
func (l *lines) answered(got []outcomeMsg, applied, skipsLocked bool, woken []line.Key) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.news.woken = append(l.news.woken, woken...)
	wakes := len(woken) > 0
	for _, a := range got {
		for i := range a.batch.Outcomes {
			o := &a.batch.Outcomes[i]
			f := l.flights[o.EventID]
			if o.Working != nil || o.Command != "" || skipsLocked && !applied && (f != nil && f.isRun || l.carried[o.EventID] != nil) {
				continue
			}
			l.news.answers = append(l.news.answers, answer{o.EventID, o.StreamSeq, kindOf(o), applied, o.Duration, now.Add(o.RetryIn)})
			wakes = wakes || f != nil && (f.isAwaited() || !o.Succeeded() || !applied)
		}
	}
	if wakes {
		l.wake.signalNewRows()
	}
}

// awaits reports whether a line waits for one of the outcomes.
func (l *lines) awaits(outcomes []wire.Outcome) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range outcomes {
		if f := l.flights[outcomes[i].EventID]; f != nil && f.isAwaited() {
			return true
		}
	}
	return false
}

// notInFlight returns those of the events that are in no line's message.
func (l *lines) notInFlight(ids []string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return l.lineOfEvent(id) != nil })
}

// isAwaited reports whether the line may have rows to send when the message ends. A run may end early.
func (f *flight) isAwaited() bool { return f.isRun || f.followed.Load() }

func (l *lines) takeNews() {
	l.mu.Lock()
	news := l.news
	l.news = lineNews{}
	l.mu.Unlock()

	answers := append(l.early, news.answers...)
	l.early = nil
	for _, a := range answers { // a run's outcomes come together
		if c := l.carried[a.id]; c != nil && a.kind == answerSucceeded && a.applied && !c.succeeded {
			c.succeeded = true
			l.stats.published.Add(1)
		}
		if a.kind == answerWaitsInRow {
			l.wakeWhenDue(l.lineOfEvent(a.id), a.due)
		}
		if a.streamSeq <= l.streamEarly { // an earlier session's run may have settled rows that were prefetched
			l.endPrefetch()
		}
	}
	for _, a := range answers {
		switch f := l.flights[a.id]; {
		case f == nil:
		case f.streamSeq.Load() == 0:
			l.early = append(l.early, a)
		case f.streamSeq.Load() == a.streamSeq:
			l.take(f, a)
		}
	}
	for _, f := range news.superseded {
		if seq := f.streamSeq.Load(); seq == f.line.answered { // NATS has dropped the publish as a duplicate of that message
			l.land(f, false)
		}
		l.landIfQuiet(f)
	}
	for _, f := range news.ended {
		l.land(f, false)
	}
	for _, key := range news.woken {
		if ln := l.lineOf(key); ln.flight == nil {
			ln.inTable = true
			l.makeReady(ln)
		}
	}
}

// maxTimedWait is the longest wait in a row that a timer ends. A scan finds the others, up to a poll interval late.
const maxTimedWait = 30 * time.Second

// take applies the answer to a line's message.
func (l *lines) take(f *flight, a answer) {
	ln := f.line
	if a.kind == answerRetries {
		f.failed = true
		f.quietUntil = a.due.Add(-clockskew.Retry)
		l.doubt(ln.key.Consumer)
		l.unload(f)
		l.file(ln)
		return
	}
	l.adaptRunLimit(f, a)
	ln.answered = a.streamSeq
	l.land(f, a.kind == answerSucceeded && a.applied)
}

// lineOfEvent returns the line in whose message an event is, or nil.
func (l *lines) lineOfEvent(id string) *lineState {
	if c := l.carried[id]; c != nil {
		return c.line
	}
	if f := l.flights[id]; f != nil {
		return f.line
	}
	return nil
}

// wakeWhenDue wakes a line whose event waits in its row, if that wait is short.
func (l *lines) wakeWhenDue(ln *lineState, due time.Time) {
	if wait := time.Until(due); ln != nil && wait < maxTimedWait {
		key := ln.key
		time.AfterFunc(wait, func() { l.tell(func(n *lineNews) { n.woken = append(n.woken, key) }) })
	}
}

// adaptRunLimit sizes the consumer's next runs, so that few events travel in vain.
func (l *lines) adaptRunLimit(f *flight, a answer) {
	c := l.consumer(f.line.key.Consumer)
	sent, handled := 1+len(f.carried), 1
	for _, row := range f.carried {
		if row.succeeded {
			handled++
		}
	}
	switch {
	case a.kind == answerReturned && sent > 1:
		c.runLimit = sent / 2
	case a.kind != answerSucceeded || !a.applied:
	case a.took >= wire.MaxRunTime:
		c.runLimit = 1
	case handled < sent:
		c.runLimit = max(handled+handled/4+1, c.runLimit/2)
	case sent >= c.runLimit:
		c.runLimit = 2 * sent
	}
	c.runLimit = min(c.runLimit, maxRunEvents)
}
