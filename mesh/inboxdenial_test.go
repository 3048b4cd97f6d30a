//go:build full

package mesh_test

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

func TestConnectionRecoversAfterItsInboxWasDenied(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	options := func(inbox string) *server.Options {
		rights := &server.Permissions{Subscribe: &server.SubjectPermission{Allow: []string{inbox}}}
		return &server.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: store, NoLog: true, NoSigs: true,
			Users: []*server.User{{Username: "app", Password: "x", Permissions: rights}}}
	}
	s, err := server.NewServer(options("nothing"))
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.WaitForShutdown()
	defer s.Shutdown()
	if !s.ReadyForConnections(meshtest.Patience) {
		t.Fatal("NATS did not start")
	}
	address, _ := url.Parse(s.ClientURL())
	nc, err := mesh.Connect(fmt.Sprint("nats://app:x@", address.Host), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Logger: meshtest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the denial", func() bool {
		return errors.Is(engine.Of(m).Topology.CheckServer(t.Context()), nats.ErrPermissionViolation)
	})
	if err := s.ReloadOptions(options("_INBOX.>")); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "an answer", func() bool { return engine.Of(m).Topology.CheckServer(t.Context()) == nil })
}
