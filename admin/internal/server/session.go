package server

import (
	"context"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/handler"
)

// sessionCookie holds the token of a browser's user, where scripts cannot read it.
const sessionCookie = "jetmesh_session"

// createSession answers the operation.
func (h Handlers) createSession(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	done, err := h.Ops.GetMe(ctx, r)
	if who := access.ActorOf(ctx); err == nil && who.Token != nil {
		done.Cookie = &fiber.Cookie{Name: sessionCookie, Value: who.Secret, Expires: who.Token.ExpiresAt}
	}
	return done, err
}

// deleteSession answers the operation.
func (h Handlers) deleteSession(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	done, err := h.Ops.GetMe(ctx, r)
	done.Cookie = &fiber.Cookie{Name: sessionCookie, Expires: time.Unix(1, 0)}
	return done, err
}

// setCookie keeps a cookie from scripts, from other sites, and from connections without TLS if this one has it.
func (x *exchange) setCookie(c *fiber.Cookie) {
	c.Path, c.HTTPOnly, c.SameSite = "/", true, fiber.CookieSameSiteStrictMode
	c.Secure = x.c.Protocol() == "https" || x.fromProxy() && x.c.Get(fiber.HeaderXForwardedProto) == "https" || strings.HasPrefix(x.s.deps.Console.URL, "https:")
	x.c.Cookie(c)
}

// fromProxy reports whether a trusted proxy sends the request.
func (x *exchange) fromProxy() bool {
	remote := x.c.Context().RemoteIP()
	for _, network := range x.s.Cfg.TrustedProxies {
		if network.Contains(remote) {
			return true
		}
	}
	return false
}

// session logs in or out.
func (x *exchange) session(ctx context.Context) error {
	if err := x.perform(ctx); err != nil {
		return err
	}
	if state := x.s.logins.Record(ctx, x.auditEntry(audit.OutcomeOK, x.c.Response().StatusCode(), "")); state != "" {
		x.c.Set(headerAudit, state)
	}
	return nil
}
