package sim

import (
	"time"

	"jetmesh/mesh"
)

// limits bounds the handlers of all processes together.
var limits = feature{
	name:     "limits",
	settings: map[string]string{"limit": "none one one rate rate"},
	ops:      []op{{"relimit limit={none|one|rate}", 1, func(w *world, l line) bool { return w.deploy("limit", l.arg("limit")) }}},
	safety:   checkLimit,
}

func limitOf(s settings) mesh.Limit {
	return map[string]mesh.Limit{"one": {Concurrency: 1}, "rate": {Rate: 2}}[s["limit"]]
}

// checkLimit: while every process reaches NATS, no two handlers run at once, or start within half a second.
func checkLimit(w *world, f *facts) {
	limit := w.settings["limit"]
	if limit == "none" || w.history.has("relimit") || w.history.has("batch") && limit == "rate" {
		return
	}
	last := map[string]run{}
	for _, r := range filter(f.runs, func(r run) bool { return w.reader(r.reader) != nil && r.reader != "hook" }) {
		before, ok := last[r.reader]
		last[r.reader] = r
		if !ok || w.troubled(before.began, r.began) {
			continue
		}
		w.acted("limits")
		if limit == "one" && before.ended.After(r.began) || limit == "rate" && r.began.Sub(before.began) < 390*time.Millisecond {
			w.fail("limit", r.reader, "%s began at %s, and %s ran from %s to %s", r.Mark, w.clock(r.began), before.Mark, w.clock(before.began), w.clock(before.ended))
		}
	}
}
