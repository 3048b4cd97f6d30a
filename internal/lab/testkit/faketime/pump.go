package faketime

import (
	"errors"
	"net"
	"os"
	"time"
)

const (
	// answerWait is the real time after which the pump asks whether a silent backend waits for something.
	answerWait = 5 * time.Millisecond
	// pollInterval is the fake time within which the pump notices what no connection of the kit announces, such as a
	// session that was terminated.
	pollInterval    = 250 * time.Millisecond
	deadlockTimeout = time.Second // Postgres's default
)

// pump reads the socket until it ends, and decides when time may pass. While Postgres works on a request, the pump
// blocks on the socket, which stops the bubble's clock. Otherwise it blocks on a channel.
func (c *conn) pump() {
	defer c.socket.Close()
	for {
		c.mu.Lock()
		ended, busy, listening := c.err != nil, c.session.busy(), c.session.listening
		fetch := c.mail && c.session.idle()
		idleLimit, idleSince := c.session.current.idle, c.session.readySince
		limited := c.session.inTransaction && idleLimit > 0
		c.mu.Unlock()
		switch {
		case ended:
			return
		case busy:
			if !c.receive(answerWait) {
				c.stall()
			}
		case fetch: // Postgres sends pending notifications before it answers any request
			_ = c.send(func() ([]byte, error) {
				c.mail = false
				return c.session.prepareIfIdle(nil), nil
			})
		case limited && time.Since(idleSince) >= idleLimit:
			c.endSession()
		case limited:
			c.sleep(time.After(idleLimit - time.Since(idleSince)))
		case listening:
			if !c.sleep(time.After(pollInterval)) {
				c.receive(0)
			}
		default:
			c.sleep(nil)
		}
	}
}

// sleep lets time pass, and reports whether there is news for the pump.
func (c *conn) sleep(until <-chan time.Time) (woken bool) {
	select {
	case <-until:
		return false
	case <-c.wake:
	case <-c.db.ended:
		c.update(func() { c.err = net.ErrClosed })
	}
	return true
}

// lookAgain wakes the pump if another session's work may concern it.
func (c *conn) lookAgain(notified bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mail = c.mail || notified && c.session.listening
	if c.stalled || c.mail {
		signal(c.wake)
	}
}

// receive hands the client what arrives within a real time. It returns false if nothing did.
func (c *conn) receive(within time.Duration) bool {
	n, err := read(c.socket, c.buf, within)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	var notified bool
	c.update(func() {
		notified = c.session.answer(&c.inbox, c.buf[:n])
		c.err = err
	})
	c.db.changed(c, notified)
	return true
}

// stall lets time pass for as long as the backend waits for a lock or sleeps, and enforces its timeouts.
func (c *conn) stall() {
	c.mu.Lock()
	c.stalled = true
	pid := c.session.pid
	c.mu.Unlock()
	defer c.update(func() { c.stalled = false })
	for pid != 0 {
		c.db.setClock()
		wait, deadlocked := c.db.lockWait(pid)
		if c.receive(0) { // what the backend sent before it began to wait, such as its timeouts
			return
		}
		c.mu.Lock()
		until, cancel := c.session.waitUntil(wait, deadlocked)
		c.mu.Unlock()
		if cancel {
			c.db.cancel(pid)
		}
		if until.IsZero() {
			return
		}
		c.sleep(time.After(min(time.Until(until), pollInterval)))
	}
}

// readWithin reads with a timeout in real time: a socket takes only the duration from a deadline.
func readWithin(socket net.Conn, p []byte, within time.Duration) (int, error) {
	if err := socket.SetReadDeadline(time.Now().Add(within)); err != nil {
		return 0, err
	}
	return socket.Read(p)
}
