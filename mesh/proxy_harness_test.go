//go:build full

package mesh_test

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/mesh"
)

// A line is a mesh behind a proxy that can delay or lose what the server sends.
type line struct {
	*mesh.Mesh
	log     logtest.Log
	stalled sync.Mutex
	loses   atomic.Bool
}

func newLine(t *testing.T, serverURL string) *line {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := new(line)
	var copying sync.WaitGroup
	t.Cleanup(func() { listener.Close(); copying.Wait() })
	copying.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", strings.TrimPrefix(serverURL, "nats://"))
			if err != nil {
				client.Close()
				continue
			}
			l.loses.Store(false)
			copying.Go(func() { _, _ = io.Copy(server, client); server.Close() })
			copying.Go(func() { _, _ = io.Copy(downstream{l, client}, server); client.Close() })
		}
	})
	nc, err := mesh.Connect(listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	if l.Mesh, err = mesh.New(nc, mesh.Config{Logger: zerolog.New(io.MultiWriter(&l.log, logtest.Tail(t)))}); err != nil {
		t.Fatal(err)
	}
	return l
}

// stall delays what the server sends until during returns.
func (l *line) stall(during func()) {
	l.stalled.Lock()
	defer l.stalled.Unlock()
	during()
}

type downstream struct {
	*line
	client net.Conn
}

func (d downstream) Write(p []byte) (int, error) {
	d.stalled.Lock()
	defer d.stalled.Unlock()
	if d.loses.Load() {
		return len(p), nil
	}
	return d.client.Write(p)
}
