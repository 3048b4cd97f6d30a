package sim

import (
	"cmp"
	"slices"
	"time"

	tapping "jetmesh/internal/engine/taps"
)

// A reader is whatever gets events: an owner, a tap, a subscriber or a webhook endpoint.
type reader struct {
	name   string
	once   bool   // its effects are rows in the home database
	source string // for a tap or an endpoint, the consumer to which it listens
	owes   func(*facts, *event) duty

	subscription string            // its present name in the mesh
	orderedSince time.Time         // zero if it is not ordered
	holds        bool              // an exhausted event holds its aggregate
	released     time.Time         // when it last became unordered
	stopped      string            // why an operator keeps it from running
	heldUp       []*span           // when that was so, or a command or its database kept it waiting
	stop         *span             // the present one of those
	unordered    map[string]bool   // the marks that an operator has sent it after later ones
	excused      map[string]string // why it may miss a mark
	repeats      map[string]int    // how many further effects operators have asked for
	rebuilds     int               // that may send a tap any published event again
	refilledAt   time.Time         // when its last refill ended
}

// anyMark stands for all marks.
const anyMark = "*"

// A duty says whether a reader gets an event. It is may wherever the history leaves the answer open.
type duty int

const (
	never duty = iota
	may
	shall
)

func (w *world) addReader(r *reader) *reader {
	r.subscription = cmp.Or(r.subscription, r.name)
	r.excused = map[string]string{}
	r.repeats = map[string]int{}
	r.unordered = map[string]bool{}
	if w.followsOrdering(r) && w.settings["ordered"] != "no" || r.isTap() && w.settings["tap-ordered"] == "yes" {
		r.orderedSince = w.began
		r.holds = !r.hasQueue()
	}
	w.readers = append(w.readers, r)
	return r
}

// reader returns nil if the world has none with that name, or whose subscription or rows have it.
func (w *world) reader(name string) *reader {
	named := func(r *reader) bool {
		return r.name == name || r.subscription == name || r.isTap() && r.rowConsumer() == name
	}
	if i := slices.IndexFunc(w.readers, named); i >= 0 {
		return w.readers[i]
	}
	return nil
}

// handlerOf returns the name under which the runs of a consumer's rows are noted.
func (w *world) handlerOf(consumer string) string {
	if r := w.reader(consumer); r != nil {
		return r.name
	}
	return consumer
}

// readersOf lists the readers that get a consumer's rows, or copies of them.
func (w *world) readersOf(consumer string) []*reader {
	return filter(w.readers, func(r *reader) bool { return r.consumer() == consumer || r.rowConsumer() == consumer })
}

// consumer returns the consumer for which the reader's events are written.
func (r *reader) consumer() string { return cmp.Or(r.source, r.name) }

// rowConsumer returns the consumer of the reader's rows. An endpoint has only those of its router.
func (r *reader) rowConsumer() string {
	switch {
	case r.hasQueue():
		return tapping.RouterConsumer(r.source)
	case r.isTap():
		return tapping.Consumer(r.name, r.source)
	}
	return r.name
}

func (r *reader) hasQueue() bool { return r.name == "hook" }
func (r *reader) isTap() bool    { return r.source != "" && !r.hasQueue() }

// role returns the prefix of the names of the reader's processes.
func (r *reader) role() string {
	if r.name == "hook" {
		return "sender"
	}
	return "handler"
}

// holdUp notes that the reader's events begin to wait.
func (r *reader) holdUp() *span {
	s := &span{from: time.Now()}
	r.heldUp = append(r.heldUp, s)
	return s
}

// noteStops notes which readers an operator has stopped or let go on since a time.
func (w *world) noteStops(since time.Time) {
	for _, r := range w.readers {
		if r.stopped != "" && r.stop == nil {
			r.stop = r.holdUp()
			r.stop.from = since
		} else if r.stopped == "" {
			r.stop.end()
			r.stop = nil
		}
	}
}

// resend notes that an operator sends a reader old events. One that it has not handled so far comes out of order.
func (w *world) resend(before *facts, r *reader) {
	for _, e := range w.events {
		if e.void == "" && len(before.effectsOf(r.name, e.Mark)) == 0 {
			r.unordered[e.Mark] = true
		}
	}
}

// isExcused reports whether any reader may miss an event.
func (w *world) isExcused(e *event) bool {
	return slices.ContainsFunc(w.readers, func(r *reader) bool { return r.excused[e.Mark] != "" })
}

// excuse allows a consumer's readers to miss a mark.
func (w *world) excuse(consumer, mark, why string) {
	for _, r := range w.readersOf(consumer) {
		r.excused[mark] = why
	}
}

// duty takes the event's fate and operators' actions into account.
func (w *world) duty(f *facts, r *reader, e *event) duty {
	if r.excused[e.Mark] != "" {
		return min(w.dutyUnlessExcused(f, r, e), may)
	}
	return w.dutyUnlessExcused(f, r, e)
}

func (w *world) dutyUnlessExcused(f *facts, r *reader, e *event) duty {
	d := r.owes(f, e)
	switch {
	case e.parent != nil && len(f.effectsOf("orders", e.parent.Mark)) == 0, e.void != "":
		return never
	case len(w.twins(r, e)) > 0, r.name == "report" && w.mayBeReset(f, e), w.mayStayLost(r, e):
		return min(d, may)
	}
	return d
}

// ownerOf returns the duty of a consumer's owner.
func (w *world) ownerOf(consumer string) func(*facts, *event) duty {
	return func(f *facts, e *event) duty {
		if e.consumer == consumer && w.mayPrecedeOwner(f, e) {
			return may
		}
		return w.dutyOf(f, consumer, e)
	}
}

// dutyOf says whether a consumer gets a row for an event.
func (w *world) dutyOf(f *facts, consumer string, e *event) duty {
	switch e.consumer {
	case consumer:
		return shall
	case "":
		return w.subscriberDuty(f, consumer, e)
	}
	return never
}
