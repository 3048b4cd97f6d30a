//go:build full

package mesh_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func sockets(t *testing.T) (n int) {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skip("no /proc here")
	}
	for _, fd := range list {
		if to, err := os.Readlink("/proc/self/fd/" + fd.Name()); err == nil && strings.HasPrefix(to, "socket:") {
			n++
		}
	}
	return n
}

// protected starts a server that lets in one user.
func protected(t *testing.T) (url string) {
	t.Helper()
	config := filepath.Join(t.TempDir(), "nats.conf")
	if err := os.WriteFile(config, []byte(`authorization { users: [ { user: "a-relay", password: "secret" } ] }`), 0o600); err != nil {
		t.Fatal(err)
	}
	return natstest.Child(t, "-config", config).URL()
}

// attempts counts connections that were made.
type attempts struct {
	net.Dialer
	n atomic.Int64
}

func (a *attempts) Dial(network, address string) (net.Conn, error) {
	a.n.Add(1)
	return a.Dialer.Dial(network, address)
}

// Not parallel: it counts the sockets of this process.
func TestRefusedAttemptsLeaveNoSockets(t *testing.T) {
	url := protected(t)
	before := sockets(t)
	var made attempts
	nc, err := mesh.Connect(strings.Replace(url, "://", "://a-relay:wrong@", 1), nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0),
		nats.SetCustomDialer(&made), nats.ReconnectErrHandler(func(*nats.Conn, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	await(t, "attempts", func() bool { return made.n.Load() >= 100 })
	if n := sockets(t) - before; n > 10 {
		t.Errorf("%d sockets are open after %d attempts", n, made.n.Load())
	}
}

func TestUserOfTheFirstServerCountsForAll(t *testing.T) {
	t.Parallel()
	url := protected(t)
	for _, second := range []string{url, strings.TrimPrefix(url, "nats://")} {
		away := fmt.Sprintf("nats://a-relay:secret@127.0.0.1:%d", freeport.Take())
		nc, err := mesh.Connect(away+", "+second, nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0), nats.DontRandomize())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		await(t, "the connection to "+second, nc.IsConnected)
	}
}
