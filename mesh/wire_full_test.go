//go:build full

package mesh_test

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func TestEveryValidEventComesOffTheWireAsItWent(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	sub, err := nc.SubscribeSync("x")
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(1000) {
		want := anyEvent(rand.New(rand.NewPCG(seed, 0)))
		if err := want.Validate(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if err := nc.PublishMsg(want.Message("x", want.MsgID())); err != nil {
			t.Fatal(err)
		}
		msg, err := sub.NextMsg(patience)
		if err != nil {
			t.Fatal(err)
		}
		got, err := mesh.ParseMessage(msg.Header, msg.Data)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, diff)
		}
		if id := msg.Header.Get(nats.MsgIdHdr); id != want.MsgID() {
			t.Fatalf("seed %d: message id %q, want %q", seed, id, want.MsgID())
		}
		again := got.Header()
		again[nats.MsgIdHdr] = []string{got.MsgID()}
		if diff := cmp.Diff(msg.Header, again); diff != "" {
			t.Fatalf("seed %d: written again: %s", seed, diff)
		}
	}
}

// The computed size decides at write time what the server decides much later. It is compared
// with the server's own count, on the bare protocol, since the client counts too.
func TestComputedSizeIsWhatTheServerCounts(t *testing.T) {
	t.Parallel()
	const reserve = 4 << 10
	e := anyEvent(rand.New(rand.NewPCG(1, 1)))
	e.Source = uuid.NewString()
	e.IdempotencyKey = "key"
	e.Time = time.Date(2026, 1, 2, 3, 4, 5, 123456789, time.UTC)
	e.Headers = map[string]string{"x-shop": "Zoë"}
	size := e.NeededMaxPayload() - reserve

	var block strings.Builder
	block.WriteString("NATS/1.0\r\n")
	msg := e.Message("x", e.MsgID())
	for key, values := range msg.Header {
		fmt.Fprintf(&block, "%s: %s\r\n", key, values[0])
	}
	block.WriteString("\r\n")
	for _, c := range []struct {
		maxPayload int
		answer     string
	}{{size, "PONG"}, {size - 1, "-ERR 'Maximum Payload Violation'"}} {
		s := natstest.Run(t, natsd.Config{ConfigText: fmt.Appendf(nil, "max_payload: %d", c.maxPayload)})
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL(), "nats://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "CONNECT {\"verbose\":false,\"headers\":true}\r\nHPUB x %d %d\r\n%s%s\r\nPING\r\n",
			block.Len(), block.Len()+len(e.Payload), block.String(), e.Payload)
		lines := bufio.NewScanner(conn)
		var answer string
		for answer = ""; !strings.HasPrefix(answer, "PONG") && !strings.HasPrefix(answer, "-ERR") && lines.Scan(); {
			answer = lines.Text()
		}
		if answer != c.answer {
			t.Errorf("max_payload %d for a message of %d bytes: %q, want %q", c.maxPayload, size, answer, c.answer)
		}
	}

	// With its reserve the limit holds for what a relay publishes, and not for a byte less.
	s := natstest.Run(t, natsd.Config{ConfigText: fmt.Appendf(nil, "max_payload: %d", e.NeededMaxPayload())})
	nc, err := s.Conn()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := errors.Join(e.CheckSize(int(nc.MaxPayload())), e.CheckWire(int(nc.MaxPayload())), nc.PublishMsg(msg), nc.Flush()); err != nil {
		t.Error(err)
	}
	if err := e.CheckSize(int(nc.MaxPayload()) - 1); err == nil {
		t.Error("the size fits a byte less than it needs")
	}
}
