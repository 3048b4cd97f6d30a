package server

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
)

// sessionCookie is the HttpOnly cookie that holds a console user's token.
const sessionCookie = "jetmesh_session"

// createSession logs a browser in: it stores the request's token in a cookie that expires with the token.
func (h Handlers) createSession(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	done, err := h.Ops.GetMe(ctx, r)
	if actor := access.ActorOf(ctx); err == nil && actor.Token != nil {
		done.Cookie = &fiber.Cookie{Name: sessionCookie, Value: actor.Secret, Expires: actor.Token.ExpiresAt}
	}
	return done, err
}

// deleteSession logs a browser out: it removes the cookie.
func (h Handlers) deleteSession(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	done, err := h.Ops.GetMe(ctx, r)
	done.Cookie = &fiber.Cookie{Name: sessionCookie, Expires: time.Unix(1, 0)}
	return done, err
}

// setCookie sets an HttpOnly, SameSite=Strict cookie. The cookie is also Secure if the client uses HTTPS.
func (x *exchange) setCookie(c *fiber.Cookie) {
	c.Path = "/"
	c.HTTPOnly = true
	c.SameSite = fiber.CookieSameSiteStrictMode
	c.Secure = x.c.Protocol() == "https" || x.fromProxy() && x.c.Get(fiber.HeaderXForwardedProto) == "https" || strings.HasPrefix(x.s.deps.Console.URL, "https:")
	if h := hostedOf(x.c); h != nil { // the host's other routes must not receive the token
		c.Path = h.mount.root()
		c.Secure = c.Secure || h.TLS != nil
	}
	console, err := url.Parse(x.s.deps.Console.URL)
	belowPath := err == nil && console.Path != "" && c.Path == "/"
	if belowPath && (c.Value == "" || x.cameThrough(console)) {
		x.setCookieBelow(console, c)
		return
	}
	x.c.Cookie(c)
}

// setCookieBelow keeps the token from the other applications on a proxy's host. The cookie has no Path, which a proxy might
// rewrite. The browser then takes the folder of the login's address, which is the root of the API.
func (x *exchange) setCookieBelow(console *url.URL, c *fiber.Cookie) {
	// Fiber would add a Path, and keeps only one cookie of a name.
	cookie := http.Cookie{Name: c.Name, Value: c.Value, Expires: c.Expires, HttpOnly: true, Secure: c.Secure, SameSite: http.SameSiteStrictMode}
	consolePath := console.EscapedPath()
	stale := []string{consolePath, "/"} // a browser may still have cookies with these paths
	// A removal also names the API's root, because a provider's callback lies in another folder. Curl 7.88 saves only the
	// last removal, so the cookie of this address comes last.
	switch {
	case c.Value != "":
		addCookie(x.c, &cookie)
	case x.cameThrough(console):
		stale = []string{consolePath, consolePath + peers.BasePath, "/", ""}
	default:
		stale = []string{consolePath, consolePath + peers.BasePath, "", "/"}
	}
	cookie.Value = ""
	cookie.Expires = time.Unix(1, 0)
	for _, path := range stale {
		cookie.Path = path
		addCookie(x.c, &cookie)
	}
}

// cameThrough reports whether the client has used the console's public address, and not another, such as a forwarded port.
// A proxy strips the path and may replace Host, so the browser's own headers count first. A client that lies misplaces only
// its own cookie.
func (x *exchange) cameThrough(console *url.URL) bool {
	if page, err := url.Parse(x.c.Get(fiber.HeaderReferer)); err == nil && page.Host != "" {
		return sameHost(page.Host, console.Host) && strings.HasPrefix(page.Path+"/", console.Path+"/")
	}
	_, origin, _ := strings.Cut(x.c.Get(fiber.HeaderOrigin), "://")
	return sameHost(cmp.Or(origin, x.c.Get(fiber.HeaderXForwardedHost), string(x.c.Context().Host())), console.Host)
}

// sameHost compares hosts with their ports. Clients leave out a default port.
func sameHost(a, b string) bool {
	short := func(host string) string { return strings.TrimSuffix(strings.TrimSuffix(host, ":80"), ":443") }
	return strings.EqualFold(short(a), short(b))
}

// fromProxy reports whether the request comes from a trusted proxy.
func (x *exchange) fromProxy() bool { return x.s.trusts(x.peer()) }

func (s *Server) trusts(remote net.IP) bool {
	for _, network := range s.Cfg.TrustedProxies {
		if network.Contains(remote) {
			return true
		}
	}
	return false
}

// session performs a login or logout, and then records it in the audit log.
func (x *exchange) session(ctx context.Context) error {
	if err := x.perform(ctx); err != nil {
		return err
	}
	if x.op.ID == "deleteSession" {
		x.endPersonSession(ctx)
		x.offerProvider()
	}
	if state := x.s.logins.Record(ctx, x.auditEntry(audit.OutcomeOK, x.c.Response().StatusCode(), "")); state != "" {
		x.c.Set(headerAudit, state)
	}
	return nil
}
