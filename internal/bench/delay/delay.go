package delay

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Each direction of a connection buffers up to maxChunks reads of chunkSize bytes. After that, the sender blocks.
const (
	chunkSize = 64 << 10
	maxChunks = 4096
)

// A Proxy listens on loopback and forwards each connection to one server.
type Proxy struct {
	listener net.Listener
	cancel   context.CancelFunc
	running  sync.WaitGroup

	out, back atomic.Int64 // delays to and from the server, as time.Duration
}

// Start starts a proxy that adds at least roundTrip to each exchange with a server. The network and address are as for
// [net.Dial].
func Start(network, address string, roundTrip time.Duration) (*Proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start a delaying proxy: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{listener: listener, cancel: cancel}
	p.SetRoundTrip(roundTrip)
	p.running.Go(func() {
		defer listener.Close() // after an error, refuse clients rather than let them hang
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() {
				server, err := new(net.Dialer).DialContext(ctx, network, address)
				if err != nil {
					client.Close()
					return
				}
				p.join(ctx, client, server)
			})
		}
	})
	return p, nil
}

// SetRoundTrip changes the delay of bytes that arrive from now on.
func (p *Proxy) SetRoundTrip(roundTrip time.Duration) {
	// An idle Go process wakes in whole milliseconds: two waits of 2.5 ms would take 6.
	out := (roundTrip / 2).Truncate(time.Millisecond)
	p.out.Store(int64(out))
	p.back.Store(int64(roundTrip - out))
}

// Addr is the host and port that clients connect to.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Close cuts all connections and waits for the proxy's goroutines.
func (p *Proxy) Close() {
	p.cancel()
	p.listener.Close()
	p.running.Wait()
}

// join forwards in both directions. When a side closes, the other gets its remaining bytes and is closed too.
func (p *Proxy) join(ctx context.Context, client, server net.Conn) {
	defer context.AfterFunc(ctx, func() { client.Close(); server.Close() })()
	requests, replies := make(chan chunk, maxChunks), make(chan chunk, maxChunks)
	var wg sync.WaitGroup
	wg.Go(func() { receive(client, requests, &p.out) })
	wg.Go(func() { deliver(ctx, server, requests) })
	wg.Go(func() { receive(server, replies, &p.back) })
	wg.Go(func() { deliver(ctx, client, replies) })
	wg.Wait()
}

type chunk struct {
	data []byte
	due  time.Time
}

func receive(from net.Conn, queue chan<- chunk, delay *atomic.Int64) {
	defer close(queue)
	buffer := make([]byte, chunkSize)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			queue <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(time.Duration(delay.Load()))}
		}
		if err != nil {
			return
		}
	}
}

// deliver writes all chunks that are due with one system call.
func deliver(ctx context.Context, to net.Conn, queue <-chan chunk) {
	defer to.Close()
	const maxChunksPerWrite = 64
	var due net.Buffers
	flush := func() {
		_, _ = due.WriteTo(to) // the opposite direction notices a broken connection and ends both
		due = nil
	}
	for c := range queue {
		if time.Until(c.due) > 0 {
			flush()
			select {
			case <-time.After(time.Until(c.due)):
			case <-ctx.Done():
				continue // drain the queue, so that receive can end
			}
		}
		due = append(due, c.data)
		if len(queue) == 0 || len(due) == maxChunksPerWrite {
			flush()
		}
	}
}
