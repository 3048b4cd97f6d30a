package outbox_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/internal/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// fill leaves no room in the events stream, also when messages are trimmed from it; the returned
// function gives it back.
func fill(t *testing.T, env *meshtest.Env) (empty func()) {
	t.Helper()
	before := eventsInfo(t, env.NC).Config.MaxBytes
	limitEvents(t, env.NC, 1)
	return func() { limitEvents(t, env.NC, before) }
}

func eventsInfo(t *testing.T, nc *nats.Conn) *jetstream.StreamInfo {
	t.Helper()
	js := patientJetStream(t, nc)
	stream, err := js.Stream(t.Context(), "MESH_EVENTS")
	if err != nil {
		t.Fatal(err)
	}
	return stream.CachedInfo()
}

// limitEvents changes the room in the events stream.
func limitEvents(t *testing.T, nc *nats.Conn, maxBytes int64) {
	t.Helper()
	cfg := eventsInfo(t, nc).Config
	cfg.MaxBytes = maxBytes
	js := patientJetStream(t, nc)
	if _, err := js.UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
}

// on is a mesh on a server of the given configuration.
func on(t *testing.T, config string, topology mesh.Topology) *meshtest.Env {
	t.Helper()
	nc, err := natstest.Run(t, natsd.Config{ConfigText: []byte(config)}).Conn()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.NC = nc
	m, err := mesh.New(nc, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.ApplyTopology(t.Context(), topology); err != nil {
		t.Fatal(err)
	}
	return env
}

const server = "jetstream { max_memory_store: 64MB, max_file_store: 4GB }\n"

// What the server refuses for the event's own sake costs an attempt each time; a stream that is full costs none.
func TestRefusedEventFailsAfterItsAttempts(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s sink
	m, _ := env.Handle(s.on("orders"))
	relay, _ := env.Relay(outbox.RelayConfig{MaxAttempts: 3, Grace: longGrace})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	empty := fill(t, env)
	waited := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "more refusals than attempts", func() bool { return relay.Stats().Retried > 3 })
	empty()
	env.AwaitStatus(waited, outbox.StatusDispatched)

	stream, err := m.JetStream().Stream(t.Context(), m.Names.EventsStream())
	if err != nil {
		t.Fatal(err)
	}
	cfg := stream.CachedInfo().Config
	cfg.MaxMsgSize = 10_000
	if _, err := m.JetStream().UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	before := relay.Stats().Retried
	large := meshtest.Event("orders")
	large.Payload = []byte(`"` + strings.Repeat("a", 20_000) + `"`)
	written := env.Write(large, meshtest.Event("orders"))
	if row := env.AwaitStatus(written[0].Row.ID, outbox.StatusFailed); row.ErrorCode != mesh.CodeUnpublished || !strings.Contains(row.ErrorMessage, "maximum") {
		t.Errorf("row %+v; want error code unpublishable and a message that names the maximum", row)
	}
	env.AwaitStatus(written[1].Row.ID, outbox.StatusDispatched)
	got := promtest.Await(t, relay.Collector(), map[string]float64{metric("parked_total"): 1}) // counted after the row's change
	if now := relay.Stats(); now.Parked != 1 || now.Retried != before+2 {
		t.Errorf("%+v, %d were repeated before; want 1 parked and 2 more repeats", now, before)
	}
	if failed := got[metric("publish_errors_total")]; failed < float64(before)+3 {
		t.Errorf("%v publishes failed, %d were repeated before", failed, before)
	}
}

func TestOverloadedServerParksNoEvent(t *testing.T) {
	t.Parallel()
	env := on(t, strings.Replace(server, "}", ", max_buffered_msgs: 50 }", 1), mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 1 << 20, MaxLedger: 5 << 20})
	own(t, env, "orders")
	relay, _ := env.Relay(outbox.RelayConfig{})
	written := 0
	for rounds := 0; rounds == 0 || relay.Stats().Retried == 0 && rounds < 20; rounds++ { // until the relay is faster than the server
		bulk(t, env, "orders", 100, 3000)
		written += 3000
		meshtest.Await(t, "everything to be published", func() bool { return env.Count(outbox.StatusPending) == 0 })
	}
	stats := relay.Stats()
	if n := env.Count(outbox.StatusDispatching); n != written || stats.Parked > 0 || stats.Retried == 0 {
		t.Errorf("%d published, %+v; want all published, none parked, some repeated", n, stats)
	}
}
