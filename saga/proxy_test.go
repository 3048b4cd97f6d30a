//go:build full

package saga_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"
)

// A proxy stands between a service and Postgres, and understands as much of what is said as it needs to lose one answer.
type proxy struct {
	t        testing.TB
	listener net.Listener
	server   string
	wg       sync.WaitGroup

	mu       sync.Mutex
	conns    map[net.Conn]bool
	requests int
	lose     func(n int, request []byte) bool // the n-th request: its answer is lost, and with it the connection
	refuse   bool                             // new connections
	after    func()                           // called once an answer is lost
	delay    time.Duration                    // of each answer
}

func newProxy(t testing.TB, database string) (p *proxy, through string) {
	t.Helper()
	return newSlowProxy(t, database, 0)
}

func newSlowProxy(t testing.TB, database string, delay time.Duration) (p *proxy, through string) {
	t.Helper()
	u, err := url.Parse(database)
	if err != nil {
		t.Fatal(err)
	}
	p = &proxy{t: t, server: u.Host, conns: map[net.Conn]bool{}, delay: delay}
	if p.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	u.Host = p.listener.Addr().String()
	p.wg.Go(p.accept)
	t.Cleanup(func() {
		p.listener.Close()
		p.cut(true)
		p.wg.Wait()
	})
	return p, u.String()
}

func (p *proxy) accept() {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		refused := p.refuse
		p.mu.Unlock()
		if refused {
			c.Close()
			continue
		}
		s, err := net.Dial("tcp", p.server)
		if err != nil {
			c.Close()
			continue
		}
		p.mu.Lock()
		p.conns[c], p.conns[s] = true, true
		p.mu.Unlock()
		swallow := make(chan struct{})
		p.wg.Go(func() { p.requestsOf(c, s, swallow) })
		p.wg.Go(func() { p.answersTo(c, s, swallow) })
	}
}

// requestsOf passes on what a client says: first a start without a type, then messages of type, length and body.
func (p *proxy) requestsOf(c, s net.Conn, swallow chan struct{}) {
	defer s.(*net.TCPConn).CloseWrite()
	for started := false; ; {
		header := make([]byte, 4)
		if started {
			header = make([]byte, 5)
		}
		if _, err := io.ReadFull(c, header); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(header[len(header)-4:])-4)
		if _, err := io.ReadFull(c, body); err != nil {
			return
		}
		lost := false
		if started && (header[0] == 'Q' || header[0] == 'S') {
			p.mu.Lock()
			p.requests++
			lost = p.lose != nil && p.lose(p.requests, body)
			p.mu.Unlock()
		}
		if lost {
			close(swallow)
		}
		if _, err := s.Write(append(header, body...)); err != nil || lost {
			return // the server sees the end after the request
		}
		started = started || !bytes.Equal(body, []byte{4, 210, 22, 47}) // a request for TLS
	}
}

// answersTo passes answers on, until one is to be lost: then it waits until the server has said everything.
func (p *proxy) answersTo(c, s net.Conn, swallow chan struct{}) {
	defer func() {
		c.Close()
		s.Close()
		p.mu.Lock()
		delete(p.conns, c)
		delete(p.conns, s)
		p.mu.Unlock()
	}()
	buffer := make([]byte, 32<<10)
	for {
		n, err := s.Read(buffer)
		if err != nil {
			select {
			case <-swallow:
				p.mu.Lock()
				after := p.after
				p.mu.Unlock()
				if after != nil {
					after()
				}
			default:
			}
			return
		}
		select {
		case <-swallow:
			continue
		default:
		}
		time.Sleep(p.delay)
		if _, err := c.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// cut ends all connections.
func (p *proxy) cut(refuse bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse = refuse
	for c := range p.conns {
		c.Close()
	}
}

func (p *proxy) losing(lose func(n int, request []byte) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lose = lose
	p.requests = 0
}

func (p *proxy) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests
}
