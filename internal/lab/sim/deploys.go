package sim

import (
	"slices"
	"time"
)

// batches makes the handlers take batches, and lets a deploy change that.
var batches = feature{
	name:     "batches",
	settings: map[string]string{"batch": "0 3 3 3 10"},
	ops:      []op{{"rebatch batch={0|3}", 1, func(w *world, l line) bool { w.deploy("batch", l.arg("batch")); return false }}},
}

// deploys stops and starts processes.
var deploys = feature{
	name: "deploys", fault: true,
	settings: map[string]string{"absent": "none none none relay handler admin-beta"}, // the processes that the first deploy forgets
	ops: []op{
		{"stop {process}", 4, onProcess((*world).stop)},
		{"start {process}", 4, onProcess((*world).start)},
		{"restart {process}", 2, onProcess(func(w *world, p *process) bool { return w.stop(p) && w.start(p) })},
		{"hand-over {new}", 1, handOver},
		{"redeploy driver={pgx|sql}", 1, func(w *world, l line) bool { return w.deploy("driver", l.arg("driver")) }},
	},
	heal: func(w *world) {
		for _, p := range w.processes {
			w.start(p)
		}
		time.Sleep(2 * time.Second)
	},
}

// handOver restarts the handlers of an idle, healthy mesh. After a clean stop, the next event must not wait for a lease.
func handOver(w *world, l line) bool {
	r := w.reader("orders")
	if w.history.has("script") || w.settings["limit"] != "none" || w.settings["owner"] == "absent" || r.stopped != "" || w.history.has("give-up") {
		return false
	}
	time.Sleep(aftermath)
	if !w.calmSince(time.Now()) || !w.wiresAreClear() {
		return false
	}
	for _, i := range w.instances("handler") {
		w.stop(w.process(i.name))
		w.start(w.process(i.name))
	}
	w.write(line{"write", l.target(), "agg=9"}, "orders")
	time.Sleep(3 * time.Second)
	if len(w.observe().runsOf("orders", l.target())) == 0 {
		w.fail("handover", "orders", "%s has waited 3 s after a clean restart", l.target())
	}
	return true
}

func onProcess(do func(*world, *process) bool) func(*world, line) bool {
	return func(w *world, l line) bool {
		p := w.process(l.target())
		return p != nil && do(w, p)
	}
}

// deploy changes a setting of the handlers' code, and restarts their running processes one by one.
func (w *world) deploy(setting, value string) bool {
	if w.settings[setting] == value {
		return false
	}
	w.settings[setting] = value
	for _, i := range w.instances("handler") {
		w.stop(w.process(i.name))
		w.start(w.process(i.name))
		time.Sleep(time.Second)
	}
	return true
}

// firstStart returns the first start of a handler process whose settings match.
func (f *facts) firstStart(match func(settings) bool) (serviceStart, bool) {
	if i := slices.IndexFunc(f.starts, func(s serviceStart) bool { return match(s.settings) }); i >= 0 {
		return f.starts[i], true
	}
	return serviceStart{}, false
}
