//go:build full

package command_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func TestServiceLogsFailedCommandsAndEachOutageOnce(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	e := at(t, server.URL())
	var ownHandler atomic.Bool
	nc, err := mesh.Connect(server.URL(), nats.DisconnectErrHandler(func(*nats.Conn, error) { ownHandler.Store(true) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	var log logtest.Log
	var m *mesh.Mesh
	for range 2 { // meshes share the connection's lines
		if m, err = mesh.New(nc, mesh.Config{Logger: zerolog.New(&log)}); err != nil {
			t.Fatal(err)
		}
	}
	m.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	e.run("mesh", engine.Of(m).Run)
	x := command.NewExecutor(m, quick()) // it inherits the mesh's logger
	x.Handle(command.OnRaw("payment", "payment.refund", func(_ context.Context, d command.Delivery[[]byte]) error {
		if d.Attempt == 1 {
			return errors.New("bank is closed")
		}
		return mesh.Permanent(errors.New("no such account"))
	}))
	e.run("executor", x.Run)
	id := e.enqueue(refund()).ID
	meshtest.Await(t, "both failures in the log", func() bool {
		return log.Has(`"warn"`, id, `"attempt":1`, "next_try", "bank is closed") && log.Has("the command is exhausted", id, `"attempt":2`, "no such account")
	})

	e.Mesh.Conn().Close() // it has another logger, which must not get the outage
	server.Kill()
	meshtest.Await(t, "several retries", func() bool { return strings.Count(log.String(), "cannot pull command hints") >= 3 })
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the end of the outage", func() bool { return log.Has(`"info"`, "NATS is back") })
	if text := log.String(); strings.Count(text, "NATS is away") != 1 || strings.Count(text, "NATS is back") != 1 || log.Has(`"warn"`, "outbound buffer limit") {
		t.Errorf("want one entry each for the outage and its end, and no warning about the buffer; got:\n%s", text)
	}
	if !ownHandler.Load() {
		t.Error("the program's own disconnect handler was not called")
	}
}
