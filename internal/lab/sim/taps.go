package sim

import (
	"cmp"
	"time"

	"github.com/google/uuid"

	tapping "jetmesh/internal/engine/taps"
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
		w.addReader(&reader{name: "audit", once: true, source: consumer, owes: func(f *facts, e *event) duty {
			start, ok := f.tapStart()
			if ok && len(f.runsOf("audit", e.Mark)) > 0 {
				w.acted("taps")
			}
			reach := min(w.settings.duration("retention"), time.Hour) - w.settings.duration("skew").Abs() // of its default start
			if !ok || e.committed.Before(start.started) && time.Since(e.written) > reach {
				return min(w.dutyOf(f, consumer, e), may)
			}
			return w.dutyOf(f, consumer, e)
		}})
	},
	subscriptions: func(_ *world, i *instance) (subs []mesh.Subscription) {
		if i.settings["tap"] == "yes" {
			for _, s := range i.handlers("audit", i.settings["tapped"], true) {
				s.Unordered = s.Unordered && i.settings["tap-ordered"] != "yes"
				subs = append(subs, mesh.Tap("audit", s))
			}
		}
		return subs
	},
	safety: checkOriginals,
	heal:   func(w *world) { addOwner(w, nil) },
}

func addOwner(w *world, _ line) bool {
	if w.settings["owner"] != "absent" {
		return false
	}
	w.deploy("owner", "orders")
	return true
}

func (f *facts) tapStart() (serviceStart, bool) {
	return f.firstStart(func(s settings) bool { return s["tap"] == "yes" })
}

// An identity is what a handler is told about an event.
type identity struct {
	consumer, id, key string
}

// rowOf returns the id of the row that a reader's handler runs. It is unknown for a tap's edited event.
func (w *world) rowOf(reader string, d mesh.Delivery[payload]) string {
	r := w.reader(reader)
	switch {
	case r == nil || !r.isTap():
		return d.ID
	case d.Data.Edited:
		return ""
	}
	return tapping.CopyID(uuid.MustParse(d.ID), r.rowConsumer()).String()
}

// checkOriginals: a tap is told the consumer, id and key that the writer and the source's owner know.
func checkOriginals(w *world, f *facts) {
	tap := w.reader("audit")
	for _, r := range filter(f.runs, func(r run) bool { return r.reader == tap.name && !r.Edited }) {
		e := w.event(r.Mark)
		if e == nil || !w.checks("misinformed", false, r.Mark) {
			continue
		}
		want := identity{tap.source, r.told.id, r.told.key}
		if e.consumer != "" && e.parent == nil {
			want.id = cmp.Or(e.id, want.id)
			want.key = cmp.Or(e.key, want.key)
		}
		for _, own := range f.runsOf(tap.source, r.Mark) {
			if own.told.id == want.id {
				want = own.told
			}
		}
		if r.told != want {
			w.fail("misinformed", tap.name, "it has got %s as %+v, not as %+v", r.Mark, r.told, want)
		}
	}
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
