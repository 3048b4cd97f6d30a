package sim

import (
	"cmp"
	"slices"
	"time"
)

// A reader is whatever gets events: an owner, a tap, a subscriber or a webhook endpoint.
type reader struct {
	name  string
	once  bool          // its effects are rows in the home database
	owner func() string // for a tap, the consumer to which it listens
	owes  func(*facts, *event) duty

	subscription string    // its present name in the mesh
	orderedSince time.Time // zero if it is not ordered
	holds        bool
	stopped      string            // why an operator keeps it from running
	excused      map[string]string // why it may miss a mark
	repeats      map[string]int    // how many further effects operators have asked for
	rebuilds     int               // that may send a tap any published event again
}

// anyMark, in a reader's repeats, says that an operator has sent it events out of order.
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
	if w.settings["ordered"] != "no" && r.name != "hook" || r.name == "audit" && w.settings["tap-ordered"] == "yes" {
		r.orderedSince = w.began
		r.holds = w.settings["ordered"] == "hold" && r.owner == nil
	}
	w.readers = append(w.readers, r)
	return r
}

// reader returns nil if the world has none with that name, or whose subscription has it.
func (w *world) reader(name string) *reader {
	if i := slices.IndexFunc(w.readers, func(r *reader) bool { return r.name == name || r.subscription == name }); i >= 0 {
		return w.readers[i]
	}
	return nil
}

// readersOf lists a consumer's owner and taps.
func (w *world) readersOf(consumer string) []*reader {
	return filter(w.readers, func(r *reader) bool { return r.consumer() == consumer })
}

func (r *reader) consumer() string {
	if r.owner != nil {
		return r.owner()
	}
	return r.name
}

// excuse allows a consumer's readers to miss a mark.
func (w *world) excuse(consumer, mark, why string) {
	for _, r := range w.readersOf(consumer) {
		r.excused[mark] = why
	}
}

// duty takes the event's fate and operators' actions into account.
func (w *world) duty(f *facts, r *reader, e *event) duty {
	d := r.owes(f, e)
	switch {
	case e.parent != nil && len(f.effectsOf("orders", e.parent.Mark)) == 0, e.void != "":
		return never
	case r.excused[e.Mark] != "", len(w.twins(r, e)) > 0, r.name == "report" && w.mayBeReset(f, e):
		return min(d, may)
	}
	return d
}

// ownerOf returns the duty of a consumer's owner.
func (w *world) ownerOf(consumer string) func(*facts, *event) duty {
	return func(f *facts, e *event) duty {
		switch e.consumer {
		case consumer:
			if w.mayPrecedeOwner(f, e) {
				return may
			}
			return shall
		case "":
			return w.subscriberDuty(f, consumer, e)
		}
		return never
	}
}
