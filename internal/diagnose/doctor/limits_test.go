//go:build full

package doctor_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMeshWorksWithinLimitsOfNATSAndDoctorNamesThem(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`
		jetstream { max_file_store: 10GB, limits { max_ack_pending: 200, duplicate_window: "30s", max_request_batch: 2000 } }
		accounts { APP { users: [{user: app, password: p}]
			jetstream { max_bytes_required: true, max_ack_pending: 100, disk_max_stream_bytes: 32MB, max_consumers: 50 } } }
		no_auth_user: app`)})
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.NC = nc
	env.Mesh.CreateStreams = true
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed),
		mesh.Handle(mesh.RawRoute("doomed", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), mesh.Topology{}); err != nil {
		t.Fatal(err)
	}
	written := env.Write(meshtest.Event("orders"), meshtest.Event("doomed"))
	env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)
	env.AwaitStatus(written[1].Row.ID, outbox.StatusFailed)

	_, by := examine(t, doctor.Config{ConnectNATS: connect(server.URL()), Timeout: 20 * time.Second})
	expect(t, by, "streams.configuration", doctor.OK, "")
	expect(t, by, "nats.limits max_bytes_required", doctor.OK, "size")
	expect(t, by, "nats.limits disk_max_stream_bytes", doctor.OK, "32.0 MiB")
	expect(t, by, "nats.limits max_consumers", doctor.OK, "50")
	expect(t, by, "nats.limits max_ack_pending", doctor.Warning, "100:")
	expect(t, by, "nats.limits max_request_batch", doctor.OK, "2000")
	expect(t, by, "nats.limits duplicate_window", doctor.Warning, "30s")
}

func TestLimitsOfConnectionsAndConsumersHaveTheirRemedies(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`
		jetstream { max_file_store: 10GB }
		accounts { APP { users: [{user: app, password: p}], limits { max_connections: 1 }, jetstream { max_consumers: 1 } } }
		no_auth_user: app`)})
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, nil, nc)
	first, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed))
	if err := engine.Of(first).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	second := env.NewMesh()
	second.Handle(mesh.Handle(mesh.RawRoute("audit", mesh.AnyType), succeed))
	if err := engine.Of(second).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "raise max_consumers") {
		t.Errorf("the second subscription ended with %v", err)
	}
	_, by := examine(t, doctor.Config{Conn: nc, Timeout: meshtest.Patience})
	expect(t, by, "nats.limits max_consumers", doctor.Warning, "all are in use")

	_, by = examine(t, doctor.Config{ConnectNATS: connect(server.URL()), Timeout: meshtest.Patience})
	if f := by["nats.connection"]; !strings.Contains(f.Advice, "raise max_connections") {
		t.Errorf("got %+v", f)
	}
}

func TestProcessAtTheLimitOfConsumersIsReportedAndObeysASkip(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`
		jetstream { max_file_store: 10GB }
		accounts { APP { users: [{user: app, password: p}], jetstream { max_consumers: 2 } } }
		no_auth_user: app`)})
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	op := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}
	takeConsumer := func(name string) map[string]doctor.Finding {
		if _, err := op.Mesh.JetStream().CreateConsumer(t.Context(), "KV_mesh-failures", jetstream.ConsumerConfig{Durable: name}); err != nil {
			t.Fatal(err)
		}
		_, by := examine(t, doctor.Config{Conn: nc, Timeout: meshtest.Patience})
		return by
	}
	expect(t, takeConsumer("first"), "nats.limits max_consumers", doctor.OK, "the fullest has 1")
	expect(t, takeConsumer("second"), "nats.limits max_consumers", doctor.Warning, "all are in use on stream KV_mesh-failures")

	skipped, release := context.WithCancel(t.Context())
	defer release()
	var runs atomic.Int32
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		runs.Add(1)
		<-skipped.Done()
		return nil
	})
	sub.Concurrency = 1
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	rows := env.Write(meshtest.Event("orders"), meshtest.Event("orders"), meshtest.Event("orders"))
	env.AwaitCount(outbox.StatusDispatching, 3)
	meshtest.Await(t, "the first run", func() bool { return runs.Load() == 1 })
	if _, err := op.Skip(t.Context(), rows[1].Row.ID, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	release()
	env.AwaitStatus(rows[2].Row.ID, outbox.StatusDispatched)
	if n := runs.Load(); n != 2 {
		t.Errorf("%d of 3 events ran, though one was skipped", n)
	}

	config := env.Pool.Config()
	config.MaxConns = 1
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	var first atomic.Value
	skippedWaiting, free := context.WithCancel(t.Context())
	defer free()
	env.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
		if !first.CompareAndSwap(nil, d.ID) {
			t.Error("an event ran that was skipped while it waited for a connection")
		}
		<-skippedWaiting.Done()
		return nil
	}))
	rows = env.Write(meshtest.Event("mail"), meshtest.Event("mail"))
	env.AwaitCount(outbox.StatusDispatching, 2)
	meshtest.Await(t, "the first mail", func() bool { return first.Load() != nil })
	waiting := slices.IndexFunc(rows, func(w outbox.Written) bool { return w.Row.ID != first.Load() })
	if _, err := op.Skip(t.Context(), rows[waiting].Row.ID, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	free()
	meshtest.Await(t, "both messages to be answered", func() bool {
		durables, err := engine.Of(op.Mesh).Registry.Durables(t.Context())
		return err == nil && !slices.ContainsFunc(durables, func(d meshtype.Durable) bool { return d.Lag() > 0 })
	})
}
