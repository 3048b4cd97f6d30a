package natsconn

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/jsx/natsrights"
)

// A Denial is a subject that the server has refused to a connection. It has the fields of mesh.PermissionError.
type Denial struct {
	Subject   string
	Subscribe bool
	User      string
	Inbox     bool
}

// About reports whether the denial is about a subject, or all below one that ends in ".>".
func (e *Denial) About(subject string) bool {
	below, many := strings.CutSuffix(subject, ">")
	return !e.Subscribe && (e.Subject == subject || many && strings.HasPrefix(e.Subject, below)) || e.Inbox
}

// The server never replies to a denied request. It sends a separate error that names the subject.
var deniedText = regexp.MustCompile(`(?i)permissions violation for (publish|subscription) to "(\S+)"`)

// denials receives the permission errors of one connection. A caller waiting for a reply fails at once instead of timing out.
type denials struct {
	hooked sync.Once

	mu       sync.Mutex
	watching map[*denialWatch]struct{}
	inbox    *Denial // the answers to all requests are denied,
	inboxAt  uint64  // since this reconnect

	noUserInfo atomic.Bool                       // the user may not ask for its rights; asking again would fill the server's log
	rights     atomic.Pointer[natsrights.Rights] // for MayPublish; nil until it has asked
}

// A denialWatch is told of denials until it ends.
type denialWatch struct {
	heed func(*Denial) bool // reports whether it deals with it
	last bool               // it is asked about what nobody else deals with
}

// denialsOf receives the permission errors of a connection from the first call on. The connection's own
// error handler goes on being called; one that is set later takes this one's place, and then a
// denial is noticed only by the timeout it ends in.
func denialsOf(nc *nats.Conn) *denials {
	d := &sharedBy(nc, new(connLog)).denials
	d.hooked.Do(func() { d.hook(nc) })
	return d
}

func (d *denials) hook(nc *nats.Conn) {
	d.watching = map[*denialWatch]struct{}{}
	next := nc.ErrorHandler()
	nc.SetErrorHandler(func(nc *nats.Conn, sub *nats.Subscription, err error) {
		if denied := deniedBy(nc, err); denied != nil {
			d.tell(nc, denied)
		}
		if next != nil {
			next(nc, sub, err)
		}
	})
}

// deniedBy is nil for an error of another kind.
func deniedBy(nc *nats.Conn, err error) *Denial {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return nil
	}
	found := deniedText.FindStringSubmatch(err.Error())
	if found == nil {
		return nil
	}
	e := &Denial{Subject: found[2], Subscribe: strings.EqualFold(found[1], "subscription"), User: UserOf(nc.ConnectedUrl())}
	inbox := nats.InboxPrefix
	if p := nc.Opts.InboxPrefix; p != "" {
		inbox = p + "."
	}
	e.Inbox = e.Subscribe && strings.HasPrefix(e.Subject, inbox)
	return e
}

func (d *denials) tell(nc *nats.Conn, e *Denial) {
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
func (d *denials) answersDenied(nc *nats.Conn) *Denial {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inbox == nil || d.inboxAt != nc.Stats().Reconnects {
		return nil
	}
	return d.inbox
}

// OnDenied calls fn with every denial on the connection, until stop is called. fn reports whether it handles the denial.
func (g *JS) OnDenied(fn func(*Denial) bool) (stop func()) { return g.d.watch(&denialWatch{heed: fn}) }

// OnUnhandled is OnDenied for the denials that no other function handles.
func (g *JS) OnUnhandled(fn func(*Denial) bool) (stop func()) {
	return g.d.watch(&denialWatch{heed: fn, last: true})
}

// rightsTimeout is short: a server without a system account never answers.
const rightsTimeout = 2 * time.Second

// Rights are the subjects that the connection's user may publish to. If the server does not tell, everything counts as allowed.
func (g *JS) Rights(ctx context.Context, log zerolog.Logger) natsrights.Rights {
	if g.d.noUserInfo.Load() {
		return natsrights.Rights{}
	}
	ctx, cancel := context.WithTimeout(ctx, rightsTimeout)
	defer cancel()
	var info natsrights.Info
	msg, err := g.Request(ctx, natsrights.Subject, nil)
	if err == nil {
		err = json.Unmarshal(msg.Data, &info)
	}
	if err != nil {
		g.d.noUserInfo.Store(errors.Is(err, nats.ErrPermissionViolation))
		log.Debug().Err(err).Msg("the NATS user's rights are unknown")
	}
	p := info.Data.Permissions
	if err != nil || p == nil {
		return natsrights.Rights{}
	}
	if p.Responses != nil && len(p.Publish.Allow) > 0 {
		p.Publish.Allow = append(p.Publish.Allow, "$JS.ACK.>")
	}
	return p.Publish
}

// MayPublish is for requests that the caller can do without, and that would leave a violation in the logs. It asks the server once
// for each connection, so it misses rights that are granted later.
func (g *JS) MayPublish(ctx context.Context, subject string) bool {
	rights := g.d.rights.Load()
	if rights == nil {
		if rights = new(g.Rights(ctx, zerolog.Nop())); ctx.Err() == nil && g.Conn().IsConnected() {
			g.d.rights.Store(rights)
		}
	}
	return rights.All(subject)
}

// StreamIfAllowed asks for the user's rights first, so that a lookup leaves no violation in the server's log.
func (g *JS) StreamIfAllowed(ctx context.Context, name string) (jetstream.Stream, error) {
	if subject := jetstream.DefaultAPIPrefix + "STREAM.INFO." + name; !g.Rights(ctx, zerolog.Nop()).All(subject) {
		return nil, g.asError(&Denial{Subject: subject})
	}
	return g.Stream(ctx, name)
}
