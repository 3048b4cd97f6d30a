package sim

import (
	"slices"
	"strings"
	"time"
)

// A registration is one subscription of a consumer to a type, or its end.
type registration struct {
	consumer, kind  string
	asked, answered time.Time
	from            time.Time // zero for the oldest event
	repeatsUntil    time.Time // as its answer has warned
	fromNow, ends   bool
	sure            bool // it was answered, and has changed something
}

type topicState struct {
	registrations []registration
	passedOver    map[*event]time.Time // when a rebuild of report first began after the event
	retained      int                  // how often operators have set a retention
	shortest      time.Duration        // of the retentions that operators have set
}

func (w *world) register(r registration, changed bool, err error) bool {
	r.answered = time.Now()
	r.sure = changed && err == nil
	if !refused(err) {
		state := stateOf[topicState](w)
		state.registrations = append(state.registrations, r)
	}
	return r.sure
}

// registrations lists those of a consumer and type, by operators and in code, oldest first.
func (w *world) registrations(f *facts, consumer, kind string) []registration {
	list := filter(stateOf[topicState](w).registrations, func(r registration) bool { return r.consumer == consumer && r.kind == kind })
	setting := strings.TrimPrefix(kind, "order.")
	if consumer != "report" || w.settings[setting] == "no" {
		return list
	}
	code := registration{asked: w.began, answered: time.Now(), fromNow: w.settings[setting] == "now"}
	if start, ok := f.firstStart(func(s settings) bool { return s[setting] != "no" }); ok {
		code.answered = start.started
		code.sure = !slices.ContainsFunc(list, func(r registration) bool { return r.asked.Before(start.started) })
		code.asked = filter(f.launches, func(s serviceStart) bool { return s.settings[setting] != "no" })[0].began
	}
	if code.fromNow {
		code.from = code.asked
	}
	list = append(list, code)
	slices.SortFunc(list, func(a, b registration) int { return a.answered.Compare(b.answered) })
	return list
}

// subscriberDuty says whether a consumer gets a published event.
func (w *world) subscriberDuty(f *facts, consumer string, e *event) (d duty) {
	const slack = 6 * time.Second // a start from now may take events of the 5 s before it
	for _, r := range w.registrations(f, consumer, e.kind) {
		start := r.from
		if r.fromNow {
			start = r.answered
		}
		kept := e.entered().Add(w.shortestTopicRetention() - slack).After(r.answered)
		secure := !w.wipedSince(r.asked) || !slices.ContainsFunc(w.databases, func(db *database) bool {
			return w.delayed(r.answered, r.answered.Add(5*time.Second), "relay-"+db.name)
		})
		switch {
		case r.ends:
			d = min(d, may)
		case r.sure && secure && kept && e.entered().After(start) && !w.mayBeWithheld(f, consumer, r, e):
			d = shall
		case e.entered().After(r.from.Add(-slack)), !e.notBefore.IsZero(), w.wipedSince(r.asked), w.rebuilt(), w.mayBeLoggedAfter(e.outbox, r.from.Add(-slack)):
			d = max(d, may)
		}
	}
	return d
}

// mayBeWithheld reports whether e is in a type's history of which some event precedes one of another type.
func (w *world) mayBeWithheld(f *facts, consumer string, added registration, e *event) bool {
	r := w.reader(consumer)
	if r == nil || added.fromNow || !w.isOrdered(r) {
		return false
	}
	published := filter(w.events, func(o *event) bool { return o.consumer == "" && o.outbox == e.outbox })
	return slices.ContainsFunc(published, func(a *event) bool {
		return a.kind == e.kind && slices.ContainsFunc(published, func(b *event) bool {
			return b.kind != a.kind && b.Aggregate == a.Aggregate && w.mayCatchUp(f, r, a, b) && w.mayCatchUp(f, r, a, &event{kind: b.kind, committed: e.committed})
		})
	})
}

// timesAskedAgain counts how often an operator has subscribed a consumer anew from before an event whose copy may have
// been purged, and was warned that it may repeat.
func (w *world) timesAskedAgain(f *facts, consumer string, e *event) int {
	purged := e.entered().Add(w.settings.duration("retention"))
	return len(filter(w.registrations(f, consumer, e.kind), func(r registration) bool {
		return e.entered().After(r.from) && e.entered().Before(r.repeatsUntil) && r.answered.After(purged)
	}))
}

// timesAskedAfterRebuild is like timesAskedAgain, for an event that a rebuild has left out. The new run has no copy of it.
func (w *world) timesAskedAfterRebuild(f *facts, consumer string, e *event) int {
	rebuilt, passedOver := stateOf[topicState](w).passedOver[e]
	return len(filter(w.registrations(f, consumer, e.kind), func(r registration) bool {
		return consumer == "report" && passedOver && r.asked.After(rebuilt) && e.entered().After(r.from) && e.entered().Before(r.repeatsUntil)
	}))
}

// notePassedOver notes the events that lie before a rebuild's start.
func (w *world) notePassedOver(start time.Time) {
	state := stateOf[topicState](w)
	if state.passedOver == nil {
		state.passedOver = map[*event]time.Time{}
	}
	for _, e := range w.events {
		if _, noted := state.passedOver[e]; !noted && e.entered().Before(start.Add(time.Second)) {
			state.passedOver[e] = time.Now()
		}
	}
}

// mayBeLoggedAfter reports whether an event may have waited for a relay until a time. Its commit time is then unknown.
func (w *world) mayBeLoggedAfter(db *database, t time.Time) bool {
	return w.delayed(t, t, "relay-"+db.name)
}

// joinedApart reports whether a reader may have subscribed to the types of two events at different times, or anew.
func (w *world) joinedApart(f *facts, r *reader, a, b *event) bool {
	first, second := w.registrations(f, r.consumer(), a.kind), w.registrations(f, r.consumer(), b.kind)
	return len(first) != 1 || len(second) != 1 || !first[0].answered.Equal(second[0].answered)
}

// mayCatchUp reports whether a may arrive after b, as a past event of a type that the reader has added. Once the relay
// knows of that type, it copies its past events before any newer event.
func (w *world) mayCatchUp(f *facts, r *reader, a, b *event) bool {
	if !w.joinedApart(f, r, a, b) {
		return false
	}
	relay := "relay-" + a.outbox.name
	holdups := w.vacancies(relay)
	for _, s := range filter(w.troublesOf(relay, "admin"), func(s span) bool { return s.accident }) {
		holdups = append(holdups, s.longer(aftermath))
	}
	return slices.ContainsFunc(w.registrations(f, r.consumer(), a.kind), func(joined registration) bool {
		known, _ := uncovered(joined.answered, b.committed, holdups)
		return !joined.ends && known <= patience
	})
}

// gotHistoryApart reports whether a reader may have subscribed to the types of two published events at different times.
func (w *world) gotHistoryApart(f *facts, r *reader) bool {
	published := filter(w.events, func(e *event) bool { return e.consumer == "" })
	return slices.ContainsFunc(published, func(a *event) bool {
		return slices.ContainsFunc(published, func(b *event) bool { return a.kind != b.kind && w.joinedApart(f, r, a, b) })
	})
}
