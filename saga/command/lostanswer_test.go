//go:build full

package command_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A line leads to a server. When a client has written what the line waits for, no answer comes any more; then it can be cut
// and mended.
type line struct {
	server string
	waits  []byte

	mu      sync.Mutex
	deaf    bool
	cut     bool
	refused int // calls while it was cut
	open    []net.Conn
}

func newLine(t *testing.T, server, waits string) (l *line, url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l = &line{server: strings.TrimPrefix(server, "nats://"), waits: []byte(waits)}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { l.carry(client) })
		}
	})
	t.Cleanup(func() { listener.Close(); l.hangUp(); serving.Wait() })
	return l, "nats://" + listener.Addr().String()
}

func (l *line) carry(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", l.server)
	if err != nil {
		return
	}
	defer server.Close()
	l.mu.Lock()
	if l.cut {
		l.refused++
		l.mu.Unlock()
		return
	}
	l.open = append(l.open, client, server)
	l.mu.Unlock()
	var answers sync.WaitGroup
	answers.Go(func() {
		l.copy(client, server, func([]byte) bool { return !l.deaf })
		client.Close()
	})
	var tail []byte
	l.copy(server, client, func(part []byte) bool {
		tail = append(tail, part...)
		if l.waits != nil && bytes.Contains(tail, l.waits) {
			l.deaf = true
			l.waits = nil
		}
		tail = slices.Clone(tail[max(0, len(tail)-200):])
		return true
	})
	server.Close()
	answers.Wait()
}

// copy passes on what pass lets through, until either end is closed.
func (l *line) copy(to, from net.Conn, pass func([]byte) bool) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		l.mu.Lock()
		ok := pass(buf[:n])
		l.mu.Unlock()
		if ok && n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

func (l *line) hangUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = true
	l.deaf = false
	for _, c := range l.open {
		c.Close()
	}
}

func (l *line) mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = false
}

func (l *line) calls() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refused
}

// A claim, or an outcome, that was stored and whose answer was lost with the connection is its writer's all the same: the command
// does not wait for its lease, and no attempt is counted.
func TestWriteWhoseAnswerWasLostIsOnesOwn(t *testing.T) {
	t.Parallel()
	for _, status := range []string{command.StatusRunning, command.StatusSucceeded} {
		t.Run(status, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			l, url := newLine(t, e.url, "mesh-command: "+status+" ")
			nc, err := mesh.Connect(url, nats.IgnoreDiscoveredServers())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(nc.Close)
			var log logtest.Log
			m, err := mesh.New(nc, mesh.Config{Logger: e.log})
			if err != nil {
				t.Fatal(err)
			}
			cfg := quick()
			cfg.Logger = zerolog.New(&log)
			x := command.NewExecutor(m, cfg)
			calls := make(chan string, 10)
			x.Handle(command.OnRaw("payment", "payment.refund", func(_ context.Context, d command.Delivery[[]byte]) error {
				calls <- d.ID
				return nil
			}))
			e.run("executor", x.Run)
			id := e.enqueue(refund()).ID
			e.awaitStatus(id, status)
			l.hangUp()
			meshtest.Await(t, "it to call in vain for some seconds", func() bool { return l.calls() >= 20 })
			l.mend()
			got := e.awaitStatus(id, command.StatusSucceeded)
			meshtest.Await(t, "the executor to be at rest", func() bool { return x.AtWork() == 0 })
			if got.RetryCount != 0 || len(got.Attempts) != 1 || len(calls) != 1 || strings.Contains(log.String(), "is dropped") {
				t.Errorf("got %d calls and %+v, want one call, one attempt, no failure and no dropped result; log:\n%s", len(calls), got, log.String())
			}
		})
	}
}
