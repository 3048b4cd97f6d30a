package sim

import (
	"bytes"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"syscall"
	"time"
)

type protocol int

const (
	natsProtocol protocol = iota
	postgresProtocol
	httpProtocol
)

// A link is one connection of a [wire], whose lock guards it. Like a socket it has buffers, so Write never waits.
type link struct {
	net.Conn // to the server
	wire     *wire
	protocol protocol

	readable, sendable chan struct{}
	in                 bytes.Buffer
	out                []byte
	deadline           time.Time
	greeted            bool // NATS has answered the first PING; a freeze begins only then
	closed             bool // by the client
	ended              bool // by the server
	broken             bool // by a fault
}

func (l *link) wake() {
	signal(l.readable)
	signal(l.sendable)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// await waits for a signal or the earliest of the times that are still to come.
func await(c chan struct{}, times ...time.Time) {
	var timeout <-chan time.Time
	times = slices.DeleteFunc(times, func(t time.Time) bool { return !t.After(time.Now()) })
	if len(times) > 0 {
		timeout = time.After(time.Until(slices.MinFunc(times, time.Time.Compare)))
	}
	select {
	case <-c:
	case <-timeout:
	}
}

func (l *link) frozen() bool {
	return time.Now().Before(l.wire.frozenUntil) && (l.greeted || l.protocol != natsProtocol)
}

func (l *link) Read(p []byte) (n int, err error) {
	for {
		l.wire.mu.Lock()
		switch {
		case l.closed:
			err = net.ErrClosed
		case l.broken:
			err = syscall.ECONNRESET
		case !l.deadline.IsZero() && !time.Now().Before(l.deadline):
			err = os.ErrDeadlineExceeded
		case l.frozen():
		case l.in.Len() > 0:
			n, _ = l.in.Read(p)
			l.greeted = l.greeted || bytes.Contains(p[:n], []byte("PONG"))
		case l.ended:
			err = io.EOF
		}
		deadline, thaw := l.deadline, l.wire.frozenUntil
		l.wire.mu.Unlock()
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		await(l.readable, deadline, thaw)
	}
}

func (l *link) Write(p []byte) (int, error) {
	l.wire.mu.Lock()
	defer l.wire.mu.Unlock()
	if l.closed || l.broken {
		return 0, syscall.EPIPE
	}
	l.out = append(l.out, p...)
	signal(l.sendable)
	return len(p), nil
}

func (l *link) update(change func()) error {
	l.wire.mu.Lock()
	defer l.wire.mu.Unlock()
	change()
	l.wake()
	return nil
}

func (l *link) Close() error                      { return l.update(func() { l.closed = true }) }
func (l *link) SetDeadline(t time.Time) error     { return l.SetReadDeadline(t) }
func (l *link) SetReadDeadline(t time.Time) error { return l.update(func() { l.deadline = t }) }
func (l *link) SetWriteDeadline(time.Time) error  { return nil }

func (l *link) receive() {
	buf := make([]byte, 16<<10)
	for {
		n, err := l.Conn.Read(buf)
		l.wire.mu.Lock()
		l.in.Write(buf[:n])
		l.ended = err != nil
		l.wire.mu.Unlock()
		signal(l.readable)
		if err != nil {
			return
		}
	}
}

// latency lets time pass between two requests to NATS, as code that compares their times expects.
const latency = 100 * time.Microsecond

// roundExpiry is made a nanosecond longer: the server spins while a pull request expires at the very time of a redelivery.
var roundExpiry = regexp.MustCompile(`("expires":\d+)0\b`)

func (l *link) greetedNow() bool {
	l.wire.mu.Lock()
	defer l.wire.mu.Unlock()
	return l.greeted
}

func (l *link) send() {
	defer l.update(func() { delete(l.wire.links, l) })
	defer l.Conn.Close()
	for request := l.next(); request != nil; request = l.next() {
		fate := arrives
		if t := l.wire.catch(func() string { return l.describe(request) }); t != nil {
			fate = t.spring()
			l.wire.mu.Lock()
			thaw := l.wire.frozenUntil
			l.wire.mu.Unlock()
			time.Sleep(time.Until(thaw))
		}
		switch {
		case fate == fatal:
			l.wire.cut(true)
		case fate != arrives && l.protocol == postgresProtocol:
			_ = l.update(func() { l.broken = true })
		case fate == unanswered:
			request = bytes.Replace(request, []byte(" _INBOX."), []byte(" _NOBOX."), 1)
		}
		if l.protocol == natsProtocol && l.greetedNow() {
			time.Sleep(latency)
			request = roundExpiry.ReplaceAll(request, []byte("${1}1"))
		}
		if fate != lost {
			_, _ = l.Conn.Write(request) // receive reports the end of the connection
		}
	}
}

// next waits for a whole request. It returns nil if none will come.
func (l *link) next() (request []byte) {
	for {
		l.wire.mu.Lock()
		frozen, thaw, n := l.frozen(), l.wire.frozenUntil, len(l.out)
		if l.protocol == natsProtocol && len(l.wire.traps) > 0 {
			n = natsMessage(l.out)
		} else if l.protocol == natsProtocol { // without traps, all whole messages go at once
			for n = 0; natsMessage(l.out[n:]) > 0; {
				n += natsMessage(l.out[n:])
			}
		}
		over := l.broken || l.closed && n == 0 && !frozen
		if !over && !frozen {
			request = l.out[:n]
			l.out = l.out[n:]
		}
		l.wire.mu.Unlock()
		if over {
			return nil
		}
		if len(request) > 0 {
			return request
		}
		await(l.sendable, thaw)
	}
}

// natsMessage returns the length of the first message, or 0 if it is incomplete.
func natsMessage(buf []byte) int {
	head, _, whole := bytes.Cut(buf, []byte("\r\n"))
	n := len(head) + 2
	if whole && (bytes.HasPrefix(head, []byte("PUB ")) || bytes.HasPrefix(head, []byte("HPUB "))) {
		n += number(string(head[bytes.LastIndexByte(head, ' ')+1:])) + 2
	}
	if !whole || n > len(buf) {
		return 0
	}
	return n
}

// describe returns what [requestKinds] match.
func (l *link) describe(request []byte) string {
	if l.protocol == postgresProtocol {
		return "sql " + string(request)
	}
	if words := bytes.SplitN(request, []byte(" "), 3); l.protocol == natsProtocol && len(words) == 3 && bytes.HasSuffix(words[0], []byte("PUB")) {
		return string(words[1])
	}
	return ""
}
