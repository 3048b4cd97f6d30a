package server

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/oidclogin"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/spec"
	"jetmesh/internal/text/setting"
)

// These headers tell the console what its login page shows.
const (
	headerLoginProvider = "Jetmesh-Login-Provider" // the address that begins a login at the company's provider
	headerLoginFailure  = "Jetmesh-Login-Failure"  // why a person who is logged in is refused
)

// companyPerson returns the person whom a session or a trusted proxy names, or nil.
func (x *exchange) companyPerson(ctx context.Context) *access.Person {
	if !sameSite(x.c) { // a browser sends cookies, the proxy's too, with other sites' requests
		return nil
	}
	cfg := &x.s.Cfg
	if cookie := x.c.Cookies(oidclogin.SessionCookie); cfg.OIDC != nil && cookie != "" {
		if person := cfg.OIDC.Person(ctx, cookie); person != nil {
			return person
		}
	}
	if cfg.ProxyGroupsHeader == "" || !x.fromProxy() {
		return nil
	}
	// A repeated header means that the proxy passed on its client's.
	header := &x.c.Request().Header
	user := x.c.Get(cfg.ProxyUserHeader)
	if user == "" || len(header.PeekAll(cfg.ProxyUserHeader)) > 1 || len(header.PeekAll(cfg.ProxyGroupsHeader)) > 1 {
		return nil
	}
	var groups []string
	for name := range strings.SplitSeq(x.c.Get(cfg.ProxyGroupsHeader), cfg.ProxyGroupsSeparator) {
		groups = append(groups, strings.TrimSpace(name))
	}
	return &access.Person{ID: "proxy:" + user, Name: user, Permissions: cfg.Groups.Permissions(cfg.Groups.Keys(groups))}
}

// peer returns the address of the connection. It ignores a Fiber host's ProxyHeader, in which any client could name the
// proxy's address.
func (x *exchange) peer() net.IP {
	if h := hostedOf(x.c); h != nil {
		if host, ok := h.Context().(localsContext); ok {
			return host.c.Context().RemoteIP()
		}
	}
	return x.c.Context().RemoteIP()
}

// admitPerson sets the actor to a person of the company's login.
func (x *exchange) admitPerson(person *access.Person) *problem.Problem {
	actor, err := person.Actor(x.op.Permission)
	if err != nil {
		return problem.New(401, problem.CodeNoToken, "the user's name must be one line of text")
	}
	x.actor = actor
	if len(person.Permissions) == 0 {
		return problem.New(401, problem.CodeNoToken, "none of your groups has a permission: ask an administrator to add one to "+
			setting.Name("admin.Config.Groups", "--admin-groups")+", or send a token").
			WithHeader(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh"`).WithHeader(headerLoginFailure, oidclogin.NoGroup)
	}
	return nil
}

// offerProvider tells a caller who is logged out where to log in.
func (x *exchange) offerProvider() {
	if login := x.s.Cfg.OIDC; login != nil {
		x.c.Set(headerLoginProvider, login.URL())
	}
}

// endPersonSession logs out of the company's login, if the request has such a session.
func (x *exchange) endPersonSession(ctx context.Context) {
	if cookie := x.c.Cookies(oidclogin.SessionCookie); x.s.Cfg.OIDC != nil && cookie != "" {
		addCookie(x.c, x.s.Cfg.OIDC.End(ctx, cookie))
	}
}

// addLoginRoutes adds the two steps of a login at the provider. They take no slot of MaxInFlight, so that a slow
// provider cannot stall the API.
func (s *Server) addLoginRoutes(app *fiber.App) {
	if s.Cfg.OIDC == nil {
		return
	}
	step := func(do func(*exchange, context.Context, url.Values) oidclogin.Redirect) fiber.Handler {
		return func(c *fiber.Ctx) error {
			ctx, cancel := context.WithTimeout(context.Background(), s.Cfg.RequestTimeout)
			defer cancel()
			query, _ := url.ParseQuery(string(c.Request().URI().QueryString())) // a malformed parameter counts as missing
			r := do(&exchange{s: s, c: c, requestID: setCommonHeaders(c)}, ctx, query)
			for _, cookie := range r.Cookies {
				addCookie(c, cookie)
			}
			return c.Redirect(r.URL, fiber.StatusSeeOther)
		}
	}
	app.Get(oidclogin.BeginPath, s.onlyKnownHosts, step((*exchange).beginLogin))
	app.Get(oidclogin.CallbackPath, s.onlyKnownHosts, step((*exchange).finishLogin))
}

func (x *exchange) beginLogin(ctx context.Context, query url.Values) oidclogin.Redirect {
	return x.s.Cfg.OIDC.Begin(ctx, query)
}

// finishLogin starts a session, and records the login or its refusal in the audit log.
func (x *exchange) finishLogin(ctx context.Context, query url.Values) oidclogin.Redirect {
	r := x.s.Cfg.OIDC.Finish(ctx, query, func(name string) string { return x.c.Cookies(name) })
	if r.Person == nil && r.Failure == "" { // the browser goes to the provider once more
		return r
	}
	operations := x.s.Cfg.Spec.Operations
	x.op = operations[slices.IndexFunc(operations, func(op *spec.Operation) bool { return op.ID == "createSession" })]
	if r.Person == nil {
		_ = x.s.Refusals.Record(ctx, x.auditEntry(audit.OutcomeRefused, 401, problem.CodeNoToken)) // the login fails either way
		return r
	}
	x.actor.Name = r.Person.Name
	if r.Failure != "" {
		x.s.logins.Record(ctx, x.auditEntry(audit.OutcomeRefused, 403, problem.CodeDenied))
		return r
	}
	x.s.logins.Record(ctx, x.auditEntry(audit.OutcomeOK, 200, ""))
	// An earlier token must not take over when the session expires. Behind a proxy, this route does not receive its cookie.
	x.setCookie(&fiber.Cookie{Name: sessionCookie, Expires: time.Unix(1, 0)})
	return r
}

func addCookie(c *fiber.Ctx, cookie *http.Cookie) {
	c.Response().Header.Add(fiber.HeaderSetCookie, cookie.String())
}
