package sim

import (
	"fmt"
	"slices"
	"time"
)

// batches makes the handlers take batches, and lets a deploy change that.
var batches = feature{
	name:     "batches",
	settings: map[string]string{"batch": "0 3 3 3 10"},
	words:    map[string]string{"change": "batch=0 batch=3"},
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
		{"restart-at {step}", 2, restartAt},
		{"redeploy driver={pgx|sql}", 1, func(w *world, l line) bool { return w.deploy("driver", l.arg("driver")) }},
	},
	situations: []situation{
		{name: "unrelayed", lines: "stop relay-alpha1; {emit} in=; ...; start relay-alpha1"},
		{name: "unhandled", lines: "stop handler1; {emit}; ...; start handler1"},
	},
	next:  map[string]string{"burst": "restart", "handled": "unrelayed", "retrying": "restart", "failing": "restart", "running": "restart", "lagging": "restart", "restart": "burst", "restart-at": "burst"},
	words: requestWords,
	heal: func(w *world) {
		for _, p := range w.processes {
			w.start(p)
		}
		time.Sleep(2 * time.Second)
	},
}

// restartAt asks a process to stop while one of its requests is under way, and starts it again. That is no accident.
func restartAt(w *world, l line) bool {
	p := w.process(l.target())
	if p == nil || p.running == nil {
		return false
	}
	i := p.running
	sent := i.watchFor(l.arg("request"), func() fate {
		i.wire.freeze(20 * time.Millisecond) // or the answer would mostly come before the stop
		return arrives
	})
	w.write(line{"write", fmt.Sprint("r", len(w.events)), "agg=9"}, "orders") // so that there are requests
	sent()
	return w.stop(p) && w.start(p)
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
	for _, p := range w.processes {
		delete(p.changes, setting)
	}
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
