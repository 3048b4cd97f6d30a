//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

// meshWithLog connects as a service does, with a slog logger.
func meshWithLog(t *testing.T, url string) (*mesh.Mesh, *logtest.Log) {
	t.Helper()
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	log := new(logtest.Log)
	m, err := mesh.New(nc, mesh.Config{Slog: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return m, log
}

func TestFailuresAndDeadLettersAreLogged(t *testing.T) {
	t.Parallel()
	e := start(t)
	m, log := meshWithLog(t, e.js.Conn().ConnectedUrl())
	s := mesh.Handle(mesh.RawRoute("orders", ordered), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 2 {
			return mesh.Permanent(errors.New("no such customer"))
		}
		return fmt.Errorf("order %s is locked", d.ID)
	})
	s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	events := e.publishMany(10, "orders")
	p := e.handleOn(m, s)
	for _, ev := range events {
		await(t, "the dead letter's line", func() bool {
			return log.Has("level=ERROR", "the event is exhausted", "event_id="+ev.ID, "attempt=2", "no such customer")
		})
	}
	if !log.Has("level=WARN", "will be retried", "event_id=", "type="+ordered, "attempt=1", "next_try=2", "is locked", "trace_id=trace-1") {
		t.Errorf("the first failure is missing:\n%s", log)
	}
	p.stop()
	if strings.Count(log.String(), "will be retried") != 1 || !log.Has("keeps failing", "failures=9", "subscription=orders") || log.Has("total") {
		t.Errorf("want one failure, a summary of nine and no payload:\n%s", log)
	}
}

func TestWrongAddressAndPasswordAreLoggedOnce(t *testing.T) {
	t.Parallel()
	port := freeport.Take()
	address := fmt.Sprint("127.0.0.1:", port)
	_, right := meshWithLog(t, "nats://a:s3cret@"+address)
	_, wrong := meshWithLog(t, "nats://a:s3cret-typo@"+address)
	await(t, "the warnings", func() bool {
		return right.Has("cannot connect to NATS", address) && wrong.Has("cannot connect to NATS", address)
	})
	natstest.Run(t, natsd.Config{Port: port, ConfigText: []byte(`authorization { users: [ {user: a, password: s3cret} ] }`)})
	await(t, "the connection and the refusal", func() bool { return right.Has("NATS is connected now") && wrong.Has("does not accept the user") })
	if all := right.String() + wrong.String(); strings.Count(all, "\n") != 4 || strings.Contains(all, "s3cret") {
		t.Errorf("logs:\n%s", all)
	}
}
