package sim

import (
	"os"
	"time"
)

// natsRestarts stops NATS for a while. It keeps its store.
var natsRestarts = feature{
	name: "nats-restarts", fault: true,
	ops: []op{{"restart-nats after={0s|3s|20s}", 2, func(w *world, l line) bool { return w.restartNATS(l, func() {}) }}},
}

// natsWipes restarts NATS with an empty store.
var natsWipes = feature{
	name: "nats-wipes", fault: true,
	ops: []op{{"wipe after={0s|3s|20s}", 1, func(w *world, l line) bool {
		return w.restartNATS(l, func() {
			check(os.RemoveAll(w.store))
			stateOf[lastWipe](w).Time = time.Now()
		})
	}}},
}

type lastWipe struct{ time.Time }

func (w *world) wipedSince(t time.Time) bool { return !stateOf[lastWipe](w).Before(t) }

func (w *world) restartNATS(l line, meanwhile func()) bool {
	defer w.trouble("NATS").end()
	w.nats.Stop()
	meanwhile()
	time.Sleep(duration(l.arg("after")))
	w.nats.Start()
	return true
}

// clocks sets the clock of Postgres apart from that of NATS and the processes.
var clocks = feature{
	name: "clocks", fault: true,
	settings: map[string]string{"skew": "0s -60s -3s 3s 60s"},
	start:    func(w *world) { w.acted("clocks") },
}
