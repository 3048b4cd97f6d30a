package sim

import (
	"errors"
	"net"
	"regexp"
	"slices"
	"sync"
	"time"
)

// A wire is all the connections of one process. Faults happen here, so they reach every point between two writes
// without a hook in the product.
type wire struct {
	mu          sync.Mutex
	links       map[*link]bool
	frozenUntil time.Time
	dead        bool
	traps       []*trap
}

// A trap waits for requests of a kind.
type trap struct {
	kind  string // a key of requestKinds
	times int
	// spring says what becomes of the request.
	spring func() fate

	alternate bool // every second request passes, such as the repeat of an unanswered one
	seen      int
	caught    string // the latest request that has sprung it
	lasting   bool   // only the repair removes it
}

type fate int

const (
	arrives    fate = iota
	lost            // Postgres's connection breaks instead
	unanswered      // likewise, after the request
	fatal           // the request arrives, and the process is killed
)

// requestKinds match the subject of a message to NATS, or "sql " and the bytes for Postgres.
var requestKinds = map[string]*regexp.Regexp{
	"event":   regexp.MustCompile(`^mesh\.(events|replay|hooks)`),
	"outcome": regexp.MustCompile(`^mesh\.outcomes`),
	"letter":  regexp.MustCompile(`^mesh\.dead`),
	"ack":     regexp.MustCompile(`^\$JS\.ACK`),
	"record":  regexp.MustCompile(`^\$KV\.mesh-failures`),
	"state":   regexp.MustCompile(`^\$KV\.`),
	"read":    regexp.MustCompile(`^\$JS\.API\.(DIRECT|STREAM\.MSG\.GET)`),
	"change":  regexp.MustCompile(`^\$JS\.API\.(CONSUMER\.(CREATE|DELETE|PAUSE)|STREAM\.(PURGE|MSG\.DELETE))`),
	"pull":    regexp.MustCompile(`^\$JS\.API\.CONSUMER\.MSG\.NEXT`),
	"slot":    regexp.MustCompile(`^\$KV\..*\.limit\b`),
	"api":     regexp.MustCompile(`^\$JS\.API`),
	"commit":  regexp.MustCompile(`(?is)^sql .*\bcommit\b`),
	"sql":     regexp.MustCompile(`^sql `),
}

// catch returns the trap that a request springs, or nil.
func (w *wire) catch(request func() string) *trap {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, t := range w.traps {
		if requestKinds[t.kind].MatchString(request()) {
			t.seen++
			if t.alternate && t.seen%2 == 0 {
				continue
			}
			t.caught = request()
			t.times--
			if t.times <= 0 {
				w.traps = slices.Delete(w.traps, i, i+1)
			}
			return t
		}
	}
	return nil
}

// change runs under the wire's lock, and then wakes everything that waits on a link.
func (w *wire) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
	for l := range w.links {
		l.wake()
	}
}

// freeze holds back all traffic. What was sent meanwhile arrives late, even if the sender has given up.
func (w *wire) freeze(d time.Duration) { w.change(func() { w.frozenUntil = time.Now().Add(d) }) }

func (w *wire) heal() {
	w.change(func() {
		w.frozenUntil = time.Time{}
		w.traps = filter(w.traps, func(t *trap) bool { return t.lasting })
	})
}

// cut breaks the connections. With forGood, the process cannot open others.
func (w *wire) cut(forGood bool) {
	w.change(func() {
		w.dead = w.dead || forGood
		for l := range w.links {
			l.broken = true
		}
	})
}

func (w *wire) isDead() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dead
}

var errUnreachable = errors.New("the network is unreachable")

func (w *wire) dial(p protocol, open func() (net.Conn, error)) (net.Conn, error) {
	w.mu.Lock()
	// nats.go holds a mutex while it waits for the server's greeting, which would stop the clock.
	refused := w.dead || p == natsProtocol && time.Now().Before(w.frozenUntil)
	w.mu.Unlock()
	if refused {
		return nil, errUnreachable
	}
	server, err := open()
	if err != nil {
		return nil, err
	}
	l := &link{Conn: server, wire: w, protocol: p, readable: make(chan struct{}, 1), sendable: make(chan struct{}, 1)}
	w.mu.Lock()
	w.links[l] = true
	l.broken = w.dead
	w.mu.Unlock()
	go l.send()
	go l.receive()
	return l, nil
}
