//go:build full

package mesh_test

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/faketime"
	"jetmesh/mesh"
)

// The process holds as many messages as NATS counts as unacked, but not the same ones.
func TestAckedMessageDoesNotStandInForALostOne(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		link := &lossyLink{server: faketime.NATS(t, natsd.Config{})}
		e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) {
			return mesh.Connect("nats://in-process", append(opts, nats.InProcessServer(link))...)
		})
		r := newRuns()
		sub := inOrder(r.around(succeed))
		sub.AckWait = 4 * time.Second
		e.handle(sub)
		e.awaitPull("orders")

		e.publish(e.eventOf("other"))
		await(t, "the first ack to be held back", func() bool { return link.heldAck.Load() != nil })
		time.Sleep(sub.AckWait / 2)
		events := []mesh.Event{e.eventOf("o"), e.eventOf("o")}
		link.losesDelivery.Store(true)
		e.publish(events[0])
		await(t, "the acked message to come again", func() bool { return e.durable("orders").NumRedelivered > 0 })
		if _, err := link.server.Conn().Request(*link.heldAck.Load(), []byte("+ACK"), patience); err != nil {
			t.Fatal(err)
		}
		e.publish(events[1])

		await(t, "both", func() bool { return len(r.of("o")) >= 2 })
		if !slices.Equal(r.of("o"), ids(events)) {
			t.Errorf("handled %v, want %v", r.of("o"), ids(events))
		}
	})
}

// A lossyLink connects clients to a server. It holds back the first ack of an event, loses all naks, and loses one
// delivery on demand.
type lossyLink struct {
	server        *faketime.Server
	heldAck       atomic.Pointer[string] // its subject
	losesDelivery atomic.Bool
}

func (l *lossyLink) InProcessConn() (net.Conn, error) {
	conn, err := l.server.InProcessConn()
	return &lossyConn{Conn: conn, link: l, in: bufio.NewReader(conn)}, err
}

type lossyConn struct {
	net.Conn
	link   *lossyLink
	in     *bufio.Reader
	passed bytes.Buffer
}

var answerFrame = regexp.MustCompile(`PUB (\$JS\.ACK\.MESH_EVENTS\.\S+) 4\r\n(\+ACK|-NAK)\r\n`)

func (c *lossyConn) Write(p []byte) (int, error) {
	_, err := c.Conn.Write(answerFrame.ReplaceAllFunc(p, func(frame []byte) []byte {
		parts := answerFrame.FindSubmatch(frame)
		if string(parts[2]) == "-NAK" || c.link.heldAck.CompareAndSwap(nil, new(string(parts[1]))) {
			return []byte("PONG\r\n")
		}
		return frame
	}))
	return len(p), err
}

func (c *lossyConn) Read(p []byte) (int, error) {
	for c.passed.Len() == 0 {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return 0, err
		}
		var body []byte
		if fields := strings.Fields(line); fields[0] == "MSG" || fields[0] == "HMSG" {
			size, _ := strconv.Atoi(fields[len(fields)-1])
			body = make([]byte, size+len("\r\n"))
		}
		if _, err := io.ReadFull(c.in, body); err != nil {
			return 0, err
		}
		if !strings.Contains(line, " $JS.ACK.MESH_EVENTS.") || !c.link.losesDelivery.Swap(false) {
			c.passed.WriteString(line)
			c.passed.Write(body)
		}
	}
	return c.passed.Read(p)
}
