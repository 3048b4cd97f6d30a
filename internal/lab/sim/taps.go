package sim

import (
	"slices"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/mesh"
)

// taps adds the tap audit, at the start or later. The owner of orders may come after it.
var taps = feature{
	name:     "taps",
	settings: map[string]string{"tap": "no yes yes yes", "tapped": "orders orders mail", "owner": "orders orders orders absent", "tap-ordered": "no yes"},
	words:    map[string]string{"subscription": "audit"},
	ops: []op{
		{"add-tap", 1, func(w *world, _ line) bool { return w.deploy("tap", "yes") }},
		{"add-owner", 1, addOwner},
	},
	situations: []situation{{name: "unowned", lines: "set owner=absent; set tap=yes; {emit}; {emit}; ...; add-owner"}},
	next:       map[string]string{"burst": "add-tap", "retrying": "add-tap"},
	start: func(w *world) {
		if w.settings["tapped-copies"] == "yes" {
			w.settings["tapped"] = "report"
		}
		consumer := w.settings["tapped"]
		w.addReader(&reader{name: "audit", once: true, owner: func() string { return consumer }, owes: func(f *facts, e *event) duty {
			start, ok := f.firstStart(func(s settings) bool { return s["tap"] == "yes" })
			if ok && len(f.runsOf("audit", e.Mark)) > 0 {
				w.acted("taps")
			}
			d := w.ownerOf(consumer)(f, e)
			if !ok || e.committed.Before(start.started) || w.mayHaveGap(f, e) || len(w.twins(w.reader(consumer), e)) > 0 {
				return min(d, may)
			}
			return d
		}})
	},
	subscriptions: func(_ *world, i *instance) (subs []mesh.Subscription) {
		if i.settings["tap"] == "yes" {
			for _, s := range i.handlers("audit", i.settings["tapped"], true) {
				s.MaxAttempts = maxAttempts
				s.HoldOnFailure = false
				s.FairBy = ""
				s.Ordered = s.Ordered || i.settings["tap-ordered"] == "yes"
				subs = append(subs, mesh.Tap("audit", s))
			}
		}
		return subs
	},
	heal: func(w *world) { addOwner(w, nil) },
}

func addOwner(w *world, _ line) bool {
	if w.settings["owner"] != "absent" {
		return false
	}
	w.deploy("owner", "orders")
	return true
}

// mayHaveGap reports whether the tap may have missed an event. Unless NATS has lost its store, doctor must say so.
func (w *world) mayHaveGap(f *facts, e *event) bool {
	if !w.mayBeDropped(f, w.reader("audit"), e) {
		return false
	}
	return w.wipedSince(e.written) || len(f.effectsOf("audit", e.Mark)) > 0 || w.history.has("refill+audit") ||
		slices.ContainsFunc(f.findings(), func(found doctor.Finding) bool { return found.Check == "subscription.gap" && found.Subject == "audit" })
}

// mayBeDropped reports whether the stream may have dropped an event while a tap still had a reason to wait with it:
// after its retention, for want of room, or in a wipe.
func (w *world) mayBeDropped(f *facts, r *reader, e *event) bool {
	drops := slices.Clone(*stateOf[wipes](w))
	if end := w.readyAt(f, r, e, time.Now()).Add(w.streamKeeps(r)); end.Before(time.Now()) {
		drops = append(drops, end)
	}
	for _, full := range filter(w.troublesOf("stream"), func(s span) bool { return s.of == "stream" && s.overlaps(e.written, time.Now()) }) {
		drops = append(drops, slices.MaxFunc([]time.Time{full.from, e.written}, time.Time.Compare))
	}
	return e.void == "" && slices.ContainsFunc(drops, func(at time.Time) bool { return !at.Before(e.written) && w.mayStillWait(f, r, e, at) })
}

// streamKeeps returns for how long a stream with room keeps the events that a tap or an endpoint has not handled.
func (w *world) streamKeeps(r *reader) time.Duration {
	if r.name == "hook" { // its router is ordered
		return max(w.settings.duration("stream-retention"), w.settings.duration("retention"))
	}
	return w.settings.duration("stream-retention")
}

// mayPrecedeOwner reports whether an event's row may have been purged while its consumer had only taps.
func (w *world) mayPrecedeOwner(f *facts, e *event) bool {
	start, ok := f.firstStart(func(s settings) bool { return s["owner"] != "absent" })
	if w.wipedSince(w.began) && w.delayed(e.written, time.Now(), "handler") { // the owner's durable may have come back late
		start.started = time.Now()
	}
	tapped := w.history.has("tap") || w.history.has("add-tap") || w.history.has("hooked")
	return tapped && (!ok || start.started.Add(aftermath).Sub(e.written) > w.settings.duration("retention"))
}
