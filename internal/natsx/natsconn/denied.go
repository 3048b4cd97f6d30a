package natsconn

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/natsx/natsrights"
)

// A Denial describes a permission violation that the server reported. It has the same fields as mesh.PermissionError.
type Denial struct {
	Subject   string
	Subscribe bool
	User      string
	Inbox     bool
}

// Affects reports whether the denial makes a request to subject fail. A subject that ends in ".>" stands for all
// subjects below it. A denied inbox makes every request fail.
func (e *Denial) Affects(subject string) bool {
	denied, subject := natsrights.Plain(e.Subject), natsrights.Plain(subject)
	below, many := strings.CutSuffix(subject, ">")
	return !e.Subscribe && (denied == subject || many && strings.HasPrefix(denied, below)) || e.Inbox
}

// The server never replies to a denied request. It sends a separate error that names the subject.
var denialPattern = regexp.MustCompile(`(?i)permissions violation for (publish|subscription) to "(\S+)"`)

// denials tracks the permission errors of one connection, so that a denied request fails at once instead of timing out.
type denials struct {
	hookOnce sync.Once

	mu              sync.Mutex
	watchers        map[*denialWatcher]struct{}
	inboxDenial     *Denial // set if the user may not subscribe to its reply inbox
	inboxReconnects uint64  // the connection's reconnect count when inboxDenial was set

	noUserInfo atomic.Bool                       // the user may not query its permissions; retries would fill the server's log
	rights     atomic.Pointer[natsrights.Rights] // cached by MayPublish; nil before its first call
}

// A denialWatcher is a callback for the denials on a connection.
type denialWatcher struct {
	handle   func(*Denial) bool // reports whether it handled the denial
	fallback bool               // called only for denials that no regular watcher handled
}

// denialsOf returns the connection's denials. The first call installs an error handler, which also calls the existing
// handler. If the application later replaces the handler, a denied request is only noticed when it times out.
func denialsOf(nc *nats.Conn) *denials {
	d := &stateOf(nc, new(connLog)).denials
	d.hookOnce.Do(func() { d.hook(nc) })
	return d
}

func (d *denials) hook(nc *nats.Conn) {
	d.watchers = map[*denialWatcher]struct{}{}
	next := nc.ErrorHandler()
	nc.SetErrorHandler(func(nc *nats.Conn, sub *nats.Subscription, err error) {
		if denied := parseDenial(nc, err); denied != nil {
			d.notify(nc, denied)
		}
		if next != nil {
			next(nc, sub, err)
		}
	})
}

// parseDenial returns the Denial that err describes, or nil if err is not a permission violation.
func parseDenial(nc *nats.Conn, err error) *Denial {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return nil
	}
	found := denialPattern.FindStringSubmatch(err.Error())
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

func (d *denials) notify(nc *nats.Conn, e *Denial) {
	d.mu.Lock()
	if e.Inbox {
		reconnects := nc.Stats().Reconnects
		if d.inboxDenial == nil || d.inboxReconnects != reconnects {
			time.AfterFunc(inboxRetry, func() { d.retryInbox(nc) })
		}
		d.inboxDenial = e
		d.inboxReconnects = reconnects
	}
	var first, last []*denialWatcher
	for w := range d.watchers {
		if w.fallback {
			last = append(last, w)
		} else {
			first = append(first, w)
		}
	}
	d.mu.Unlock()
	handled := false
	for _, w := range first {
		handled = w.handle(e) || handled
	}
	for _, w := range last {
		if handled {
			break
		}
		w.handle(e)
	}
}

// inboxRetry is how long a connection stays without its reply inbox.
const inboxRetry = 15 * time.Second

// retryInbox reconnects, because the server has dropped the inbox's subscription, and only a new connection subscribes
// again.
func (d *denials) retryInbox(nc *nats.Conn) {
	if nc.IsConnected() && d.currentInboxDenial(nc) != nil {
		_ = nc.ForceReconnect() // it fails only if the connection has closed
	}
}

// watch registers w until stop is called.
func (d *denials) watch(w *denialWatcher) (stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watchers[w] = struct{}{}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.watchers, w)
	}
}

// currentInboxDenial returns the denial of the connection's reply inbox, or nil if there was none since the last
// reconnect. While the inbox is denied, no request can get a reply.
func (d *denials) currentInboxDenial(nc *nats.Conn) *Denial {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inboxDenial == nil || d.inboxReconnects != nc.Stats().Reconnects {
		return nil
	}
	return d.inboxDenial
}

// OnDenied calls fn with every denial on the connection, until stop is called. fn reports whether it handled the
// denial.
func (g *JS) OnDenied(fn func(*Denial) bool) (stop func()) {
	return g.denials.watch(&denialWatcher{handle: fn})
}

// OnUnhandled is like OnDenied, but calls fn only for denials that no OnDenied callback handled.
func (g *JS) OnUnhandled(fn func(*Denial) bool) (stop func()) {
	return g.denials.watch(&denialWatcher{handle: fn, fallback: true})
}

// rightsTimeout bounds the query for the user's permissions. It is short because a server without a system account
// never responds.
const rightsTimeout = 2 * time.Second

// Rights returns the publish permissions of the connection's user. If the server does not report them, the result
// allows everything.
func (g *JS) Rights(ctx context.Context, log zerolog.Logger) natsrights.Rights {
	if g.denials.noUserInfo.Load() {
		return natsrights.Rights{}
	}
	ctx, cancel := context.WithTimeout(ctx, rightsTimeout)
	defer cancel()
	info, err := g.UserInfo(ctx)
	if err != nil {
		g.denials.noUserInfo.Store(errors.Is(err, nats.ErrPermissionViolation))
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

// MayPublish reports whether the user may publish to subject. Call it before an optional request, to keep permission
// violations out of the logs. The permissions are cached per connection, so later grants are not seen.
func (g *JS) MayPublish(ctx context.Context, subject string) bool {
	rights := g.denials.rights.Load()
	if rights == nil {
		rights = new(g.Rights(ctx, zerolog.Nop()))
		if ctx.Err() == nil && g.Conn().IsConnected() {
			g.denials.rights.Store(rights)
		}
	}
	return rights.AllowsAll(subject)
}
