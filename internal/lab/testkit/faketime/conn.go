package faketime

import (
	"bytes"
	"net"
	"os"
	"sync"
	"time"
)

// A conn is a client's connection to Postgres. The client reads from memory, so that its waits and deadlines are on
// fake time. Only the pump reads the socket.
type conn struct {
	db       *database
	socket   net.Conn
	readable chan struct{} // wakes Read
	wake     chan struct{} // wakes the pump
	buf      []byte        // the pump's

	sendMu sync.Mutex // keeps requests on the socket in the order that the session knows

	mu                          sync.Mutex
	session                     session
	inbox                       bytes.Buffer
	readDeadline, writeDeadline time.Time
	closed                      bool
	err                         error // why the socket ended
	stalled                     bool  // the pump lets time pass although Postgres owes an answer
	mail                        bool  // a notification may be on its way
}

func newConn(db *database, socket net.Conn) *conn {
	return &conn{
		db: db, socket: socket, session: session{prepare: db.prepare, skew: &db.skew},
		readable: make(chan struct{}, 1), wake: make(chan struct{}, 1), buf: make([]byte, 32<<10),
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func passed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

func (c *conn) Read(p []byte) (n int, err error) {
	for {
		c.mu.Lock()
		deadline := c.readDeadline
		switch {
		case c.closed:
			err = net.ErrClosed
		case passed(deadline):
			err = os.ErrDeadlineExceeded
		case c.inbox.Len() > 0:
			n, err = c.inbox.Read(p)
		default:
			err = c.err
		}
		c.mu.Unlock()
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		var expired <-chan time.Time
		if !deadline.IsZero() {
			expired = time.After(time.Until(deadline))
		}
		select {
		case <-c.readable:
		case <-expired:
		}
	}
}

func (c *conn) Write(p []byte) (int, error) {
	err := c.send(func() ([]byte, error) {
		switch {
		case c.closed:
			return nil, net.ErrClosed
		case passed(c.writeDeadline):
			return nil, os.ErrDeadlineExceeded
		}
		return c.session.request(p), nil
	})
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// send writes what compose returns. compose runs under mu.
func (c *conn) send(compose func() ([]byte, error)) error {
	c.db.setClock()
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.mu.Lock()
	request, err := compose()
	c.mu.Unlock()
	if len(request) > 0 {
		signal(c.wake)
		// If Postgres has ended the session, the client learns why from its next read.
		_, _ = c.socket.Write(request)
	}
	return err
}

func (c *conn) Close() error {
	c.update(func() { c.closed = true })
	c.endSession()
	return nil
}

// endSession closes only the sending half. The pump reads on until the backend has exited and released its locks.
func (c *conn) endSession() {
	c.db.setClock()
	c.update(func() { c.session.ending = true })
	_ = c.socket.(interface{ CloseWrite() error }).CloseWrite()
	signal(c.wake)
}

// update changes what Read waits for.
func (c *conn) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	signal(c.readable)
}

func (c *conn) SetDeadline(t time.Time) error {
	c.update(func() { c.readDeadline, c.writeDeadline = t, t })
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.update(func() { c.readDeadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.update(func() { c.writeDeadline = t })
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.socket.LocalAddr() }
func (c *conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }
