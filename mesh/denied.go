package mesh

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/logging"
)

// PermissionError says that the server does not let this connection's user use a subject. It wraps
// [nats.ErrPermissionViolation].
type PermissionError struct {
	Subject   string
	Subscribe bool   // it may not receive from the subject; false: not publish to it
	User      string // as the URL names it; "" where none does
	Inbox     bool   // it may not receive answers, so that every request is in vain
}

func (e *PermissionError) Error() string {
	user := "this NATS user"
	if e.User != "" {
		user = "NATS user " + e.User
	}
	switch {
	case e.Inbox:
		return fmt.Sprintf("mesh: %s may not receive replies on %s: set the inbox prefix that its permissions name", user, e.Subject)
	case e.Subscribe:
		return fmt.Sprintf("mesh: %s may not subscribe to %s: its permissions on the server do not allow it", user, e.Subject)
	}
	return fmt.Sprintf("mesh: %s may not publish to %s: its permissions on the server do not allow it", user, e.Subject)
}

func (e *PermissionError) Unwrap() error { return nats.ErrPermissionViolation }

// The server never replies to a denied request. It sends a separate error that names the subject.
var deniedText = regexp.MustCompile(`(?i)permissions violation for (publish|subscription) to "(\S+)"`)

// denials receives the permission errors of one connection. A caller waiting for a reply fails at once instead of timing out.
type denials struct {
	mu       sync.Mutex
	watching map[*denialWatch]struct{}
	inbox    *PermissionError // the answers to all requests are denied,
	inboxAt  uint64           // since this reconnect

	noUserInfo atomic.Bool // the user may not ask for its rights; asking again would fill the server's log
}

// A denialWatch is told of denials until it ends.
type denialWatch struct {
	heed func(*PermissionError) bool // reports whether it deals with it
	last bool                        // it is asked about what nobody else deals with
}

// One for each connection, however many meshes there are on it.
var connDenials struct {
	sync.Mutex
	of map[weak.Pointer[nats.Conn]]*denials
}

// denialsOf receives the permission errors of a connection from the first call on. The connection's own
// error handler goes on being called; one that is set later takes this one's place, and then a
// denial is noticed only by the timeout it ends in.
func denialsOf(nc *nats.Conn) *denials {
	connDenials.Lock()
	defer connDenials.Unlock()
	key := weak.Make(nc)
	if d := connDenials.of[key]; d != nil {
		return d
	}
	d := &denials{watching: map[*denialWatch]struct{}{}}
	if connDenials.of == nil {
		connDenials.of = map[weak.Pointer[nats.Conn]]*denials{}
	}
	connDenials.of[key] = d
	runtime.AddCleanup(nc, func(key weak.Pointer[nats.Conn]) {
		connDenials.Lock()
		defer connDenials.Unlock()
		delete(connDenials.of, key)
	}, key)
	next := nc.ErrorHandler()
	nc.SetErrorHandler(func(nc *nats.Conn, sub *nats.Subscription, err error) {
		if denied := deniedBy(nc, err); denied != nil {
			d.tell(nc, denied)
		}
		if next != nil {
			next(nc, sub, err)
		}
	})
	return d
}

// deniedBy is nil for an error of another kind.
func deniedBy(nc *nats.Conn, err error) *PermissionError {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return nil
	}
	found := deniedText.FindStringSubmatch(err.Error())
	if found == nil {
		return nil
	}
	e := &PermissionError{Subject: found[2], Subscribe: strings.EqualFold(found[1], "subscription"), User: userOf(nc.ConnectedUrl())}
	inbox := nats.InboxPrefix
	if p := nc.Opts.InboxPrefix; p != "" {
		inbox = p + "."
	}
	e.Inbox = e.Subscribe && strings.HasPrefix(e.Subject, inbox)
	return e
}

func (d *denials) tell(nc *nats.Conn, e *PermissionError) {
	d.mu.Lock()
	if e.Inbox {
		d.inbox, d.inboxAt = e, nc.Stats().Reconnects
	}
	var first, last []*denialWatch
	for w := range d.watching {
		if w.last {
			last = append(last, w)
		} else {
			first = append(first, w)
		}
	}
	d.mu.Unlock()
	heeded := false
	for _, w := range first {
		heeded = w.heed(e) || heeded
	}
	for _, w := range last {
		if heeded {
			break
		}
		w.heed(e)
	}
}

// watch calls heed with each permission error until stop is called.
func (d *denials) watch(w *denialWatch) (stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watching[w] = struct{}{}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.watching, w)
	}
}

// answersDenied is the error of every request while the connection's inbox is denied to it.
func (d *denials) answersDenied(nc *nats.Conn) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inbox == nil || d.inboxAt != nc.Stats().Reconnects {
		return nil
	}
	return d.inbox
}

// about reports whether the error is about a subject, or all below one that ends in ".>".
func (e *PermissionError) about(subject string) bool {
	below, many := strings.CutSuffix(subject, ">")
	return !e.Subscribe && (e.Subject == subject || many && strings.HasPrefix(e.Subject, below)) || e.Inbox
}

// OnDenied calls fn, until stop is called, with every permission error on the mesh's
// connection. fn reports whether it handles the error, and must return soon.
// The errors may come from other users of the same connection.
func (m *Mesh) OnDenied(fn func(*PermissionError) bool) (stop func()) {
	return m.denials.watch(&denialWatch{heed: fn})
}

// deniedEvery is the least time between two log entries about denials that no caller waits for.
const deniedEvery = 10 * time.Second

// logDenials logs denials that no caller waits for, such as of acks, until stop is called.
func (m *Mesh) logDenials() (stop func()) {
	var mu sync.Mutex
	var last time.Time
	return m.denials.watch(&denialWatch{last: true, heed: func(e *PermissionError) bool {
		if !m.Names.mentionedIn(e.Subject) && !e.Inbox {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		if last.IsZero() || time.Since(last) > deniedEvery {
			last = time.Now()
			logFault(m.log, e).Msg("the NATS user lacks a permission")
		}
		return true
	}})
}

// logFault is an entry about a fault that is tried again: an error, with its subject, where it takes a person to mend
// the permissions, else a warning.
func logFault(log zerolog.Logger, err error) *zerolog.Event {
	if denied := (*PermissionError)(nil); errors.As(err, &denied) {
		return log.Error().Err(err).Str("subject", denied.Subject)
	}
	return logging.Retry(log, err)
}

// logRare is logFault for faults that mend themselves and are told at debug level only.
func logRare(log zerolog.Logger, err error) *zerolog.Event {
	if errors.Is(err, nats.ErrPermissionViolation) {
		return logFault(log, err)
	}
	return log.Debug().Err(err)
}
