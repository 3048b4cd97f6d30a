package sim

import (
	"math"
	"time"

	"jetmesh/mesh"
)

// limits bounds the handlers of all processes together.
var limits = feature{
	name:     "limits",
	settings: map[string]string{"limit": "none one one rate rate"},
	words:    map[string]string{"steps-burst": "handler:slot handler:slot", "steps-running": "handler:slot"},
	ops: []op{
		{"relimit limit={none|one|rate}", 1, func(w *world, l line) bool { return w.deploy("limit", l.arg("limit")) }},
		{"starve {handler1|handler2}", 0, starve},
	},
	situations: []situation{{name: "starved", needs: "losses", lines: "set handlers=2; starve {handler1|handler2}; {emit}; {emit} agg=3; {emit} agg=2"}},
	repair: func(w *world) {
		for _, i := range w.instances("handler") {
			i.wire.change(func() { i.wire.traps = nil })
		}
	},
	safety: checkLimit,
}

func limitOf(s settings) mesh.Limit {
	return map[string]mesh.Limit{"one": {Concurrency: 1}, "rate": {Rate: 2}}[s["limit"]]
}

// starve lets one of several processes lose all its requests for a slot, until the repair. The others must do its work.
func starve(w *world, l line) bool {
	p := w.process(l.target())
	if p == nil || p.running == nil || w.settings["handlers"] == "1" || w.history.has("abandon") {
		return false
	}
	if starved := stateOf[starvedProcess](w); starved.name == "" || starved.name == p.name {
		starved.name = p.name
		p.running.wire.change(func() {
			p.running.wire.traps = append(p.running.wire.traps, &trap{kind: "slot", times: math.MaxInt, lasting: true, spring: func() fate {
				w.accident(p.name).endIn(patience)
				return lost
			}})
		})
	}
	return false
}

type starvedProcess struct{ name string }

// checkLimit: no two handlers run at once, or start within half a second, unless one of their processes lost NATS.
func checkLimit(w *world, f *facts) {
	last := map[string]run{}
	for _, r := range filter(f.runs, func(r run) bool { return w.reader(r.reader) != nil && r.reader != "hook" }) {
		before, limit := last[r.reader], r.settings["limit"]
		last[r.reader] = r
		if limit == "none" || before.settings["limit"] != limit || limit == "rate" && r.settings["batch"]+before.settings["batch"] != "00" {
			continue
		}
		w.acted("limits")
		excused := w.hit(before.began.Add(-patience), r.began, before.process, r.process) || !before.spoiled.IsZero()
		tooSoon := limit == "one" && before.ended.After(r.began) || limit == "rate" && r.began.Sub(before.began) < 390*time.Millisecond
		if w.checks("limit", excused, r.reader, r.began) && tooSoon {
			w.fail("limit", r.reader, "%s began at %s, and %s ran from %s to %s", r.Mark, w.clock(r.began), before.Mark, w.clock(before.began), w.clock(before.ended))
		}
	}
}
