package sim

import (
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// meets names the request of a handler that is under way when NATS stops.
const meets = "meets={|record|outcome|outcome|ack}"

// natsRestarts stops NATS for a while. It keeps its store.
var natsRestarts = feature{
	name: "nats-restarts", fault: true,
	ops:  []op{{"restart-nats after={0s|3s|20s} " + meets, 2, func(w *world, l line) bool { return w.restartNATS(l, func() {}) }}},
	next: map[string]string{"burst": "restart-nats", "failing": "restart-nats", "retrying": "restart-nats", "running": "restart-nats", "asking": "restart-nats"},
}

// natsWipes restarts NATS with an empty store.
var natsWipes = feature{
	name: "nats-wipes", fault: true,
	ops: []op{{"wipe after={0s|3s|20s} apply={|yes|yes} " + meets + "; wait {10ms|6s|6s}", 1, func(w *world, l line) bool {
		if l.arg("apply") != "" {
			defer w.applyTopology()
		}
		return w.restartNATS(l, func() {
			check(os.RemoveAll(w.store))
			*stateOf[wipes](w) = append(*stateOf[wipes](w), time.Now())
		})
	}}},
	// The relay does not know that it has sent the event, and gets its failure before the durable is back.
	situations: []situation{{name: "failure-outlives-store", needs: "losses", lines: "lose-answer relay-alpha1 request=event times=10; " +
		"{emit} script=flaky; {emit}; until {mark} running; wipe after=0s apply=yes meets=outcome; lose handler1 request=api times=3; wait 6s"}},
	next: map[string]string{
		"burst": "wipe", "failing": "wipe wipe", "uncopied": "wipe wipe", "retrying": "wipe", "exhausted": "wipe", "paused": "wipe", "unrelayed": "wipe", "asking": "wipe", "rebuild": "wipe", "skip": "wipe",
	},
}

// applyTopology creates the streams, as an operator may before any process does.
func (w *world) applyTopology() {
	_ = w.direct(w.databases[0], func(ctx context.Context, i *instance, op operator.Operator) error { // otherwise the relays do
		cfg := i.meshConfig(mesh.RoleAdmin)
		return upkeep.AwaitTopology(ctx, must(mesh.New(op.Mesh.Conn(), cfg)), cfg.Topology)
	})
}

type wipes []time.Time

func (w *world) wipedSince(t time.Time) bool { return w.wipedBetween(t, time.Now()) }

func (w *world) wipedBetween(from, to time.Time) bool {
	return slices.ContainsFunc(*stateOf[wipes](w), func(at time.Time) bool { return !at.Before(from) && !at.After(to) })
}

func (w *world) restartNATS(l line, meanwhile func()) bool {
	if handlers := w.instances("handler"); l.arg("meets") != "" && len(handlers) > 0 {
		handlers[0].watchFor(l.arg("meets"), func() fate { return lost })()
	}
	defer w.accident("NATS").endIn(patience)
	w.nats.Stop()
	meanwhile()
	time.Sleep(duration(l.arg("after")))
	w.nats.Start()
	return true
}

// fullStreams leaves the stream of events almost no room for a while.
var fullStreams = feature{
	name: "full-streams", fault: true,
	ops: []op{
		{"fill-stream room={1|1500|5000}", 1, func(w *world, l line) bool { return w.limitStream(number(l.arg("room"))) }},
		{"free-stream", 2, func(w *world, _ line) bool { return w.limitStream(0) }},
	},
	situations: []situation{{name: "full", lines: "fill-stream room={1|1500|5000}; {emit}; {emit}; {emit}; ...; wait {1s|11s}; free-stream"}},
	next:       map[string]string{"retrying": "full", "paused": "full", "lagging": "full", "full": "retrying"},
	heal:       func(w *world) { w.limitStream(0) },
}

const streamBytes = 64 << 20

type fullStream struct{ lasts *span }

// limitStream leaves some bytes of room, or with 0 gives the stream its usual size.
func (w *world) limitStream(room int) bool {
	state := stateOf[fullStream](w)
	if (room == 0) == (state.lasts == nil) {
		return false
	}
	nc := w.nats.Conn()
	defer nc.Close()
	js := must(jetstream.New(nc))
	stream, err := js.Stream(call(), "MESH_EVENTS")
	w.streamLimit.Store(0)
	if err == nil { // or a wipe has taken it
		cfg := stream.CachedInfo().Config
		cfg.MaxBytes = streamBytes
		if room > 0 {
			cfg.MaxBytes = int64(stream.CachedInfo().State.Bytes) + int64(room)
			w.streamLimit.Store(cfg.MaxBytes)
		}
		must(js.UpdateStream(call(), cfg))
	}
	for _, i := range w.instances("") {
		if state.lasts != nil && !i.born.Before(state.lasts.from) { // it was configured with the small size
			w.stop(w.process(i.name))
			w.start(w.process(i.name))
		}
	}
	unnoticed := takeover // with the aftermath, a minute: a relay may miss a trimmed message only at its next check
	if len(w.databases) > 1 {
		unnoticed += time.Minute // if another relay has trimmed it, the check after that rules out an outcome in transit
	}
	state.lasts.endIn(unnoticed)
	state.lasts = nil
	if room > 0 && err == nil {
		state.lasts = w.accident("stream")
	}
	return err == nil
}

// consumerLimits leaves a new process no consumer with which to watch decisions. That excuses nothing.
var consumerLimits = feature{
	name: "consumer-limits", fault: true, needs: []string{"decisions"},
	ops:        []op{{"crowd-out handler1", 1, onProcess(func(w *world, p *process) bool { return w.limitConsumers(1) && w.stop(p) && w.start(p) })}},
	situations: []situation{{name: "crowded", lines: "crowd-out handler1; {emit}"}},
	next:       map[string]string{"crowded": "lagging retrying"},
	heal:       func(w *world) { w.limitConsumers(1000) },
}

// limitConsumers limits the consumers of the failure records. An admin server has one.
func (w *world) limitConsumers(limit int64) bool {
	nc := w.nats.Conn()
	defer nc.Close()
	js := natsconn.Of(must(mesh.New(nc, mesh.Config{})).JetStream())
	return js.SetStreamFields(call(), "KV_mesh-failures", map[string]any{"max_consumers": limit}) == nil // a wipe may have taken it
}

// postgresRestarts crashes Postgres, which recovers all commits, and keeps the processes from it for a while.
var postgresRestarts = feature{
	name: "postgres-restarts", fault: true,
	ops:  []op{{"restart-postgres after={0s|3s|20s}", 2, restartPostgres}},
	next: map[string]string{"burst": "restart-postgres", "retrying": "restart-postgres", "running": "restart-postgres", "scheduled": "restart-postgres", "asking": "restart-postgres"},
}

func restartPostgres(w *world, l line) bool {
	for _, name := range slices.Sorted(maps.Keys(*stateOf[openTxs](w))) {
		w.endTx(name, false)
	}
	lasting := stateOf[lastingState](w)
	for _, tx := range lasting.forgotten {
		tx.rollBack()
	}
	lasting.forgotten = nil
	defer w.accident("Postgres").endIn(patience)
	w.postgresDown.Store(true)
	faketime.CrashPostgres(w.t)
	for _, db := range w.allDatabases() {
		db.pool.Reset()
	}
	time.Sleep(duration(l.arg("after")))
	w.postgresDown.Store(false)
	return true
}

// clocks sets the clock of Postgres apart from that of NATS and the processes.
var clocks = feature{
	name: "clocks", fault: true,
	settings: map[string]string{"skew": "0s -60s -3s 3s 60s"},
	start:    func(w *world) { w.acted("clocks") },
}
