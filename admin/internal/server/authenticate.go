package server

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/text/clip"
	"jetmesh/internal/text/setting"
)

// onlyKnownHosts checks the host name on routes that need no token.
func (s *Server) onlyKnownHosts(c *fiber.Ctx) error {
	// Load balancers may send no Host header. Browsers always send one.
	if host := string(c.Context().Host()); host != "" && !s.hostAllowed(host) {
		return s.writeProblem(c, setCommonHeaders(c), unknownHostProblem())
	}
	return c.Next()
}

func unknownHostProblem() *problem.Problem {
	return problem.New(403, problem.CodeCrossSite, "this server does not accept that host name: add it to "+setting.Name("admin.Config.Hosts", "--admin-hosts"))
}

// hostAllowed protects against DNS rebinding, in which a web page reaches this server under the page's own host name.
// IP addresses are always allowed, because they cannot be rebound.
func (s *Server) hostAllowed(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	return host == "localhost" || net.ParseIP(host) != nil || slices.ContainsFunc(s.Cfg.Hosts, func(h string) bool { return strings.EqualFold(h, host) })
}

// sameSite applies the rule of net/http's CrossOriginProtection. Browsers send Sec-Fetch-Site or Origin. A request with
// neither comes from a program, and is allowed.
func sameSite(c *fiber.Ctx) bool {
	switch c.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return true
	case "":
	default:
		return false
	}
	origin := c.Get(fiber.HeaderOrigin)
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, string(c.Context().Host()))
}

// authenticate identifies the caller, and checks that the caller may perform the operation.
func (x *exchange) authenticate(ctx context.Context) *problem.Problem {
	if p := x.identify(ctx); p != nil {
		x.offerProvider()
		return p
	}
	x.authenticated = true
	return x.authorize(ctx)
}

// identify sets the actor.
func (x *exchange) identify(ctx context.Context) *problem.Problem {
	if caller := callerOf(x.c); caller != nil {
		return x.identifyCaller(ctx, caller)
	}
	if x.s.Cfg.Anonymous {
		x.actor = access.Actor{Name: "anonymous", Permission: x.op.Permission}
		return nil
	}
	header := x.c.Get(fiber.HeaderAuthorization)
	scheme, text, _ := strings.Cut(header, " ")
	if h := hostedOf(x.c); h != nil && x.s.Cfg.Login != nil && !access.LooksLikeToken(strings.TrimSpace(text)) {
		return x.identifyPerson(ctx, h.Request)
	}
	if !access.LooksLikeToken(strings.TrimSpace(text)) { // a proxy may pass on its own bearer token
		// A person without permissions may still log in with a token.
		if person := x.companyPerson(ctx); person != nil && (len(person.Permissions) > 0 || x.c.Cookies(sessionCookie) == "") {
			return x.admitPerson(person)
		} else if person != nil {
			header = ""
		}
	}
	if cookie := x.c.Cookies(sessionCookie); header == "" && cookie != "" && sameSite(x.c) {
		scheme = "Bearer"
		text = cookie
	}
	if text == "" || !strings.EqualFold(scheme, "Bearer") {
		return problem.New(401, problem.CodeNoToken, "a token is missing: Authorization: Bearer mesh_…, from an operator").
			WithHeader(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh"`)
	}
	token, err := x.s.deps.Tokens.Authenticate(ctx, strings.TrimSpace(text))
	if errors.Is(err, access.ErrInvalidToken) {
		return problem.New(401, problem.CodeNoToken, problem.Message(err)).WithHeader(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh", error="invalid_token"`)
	}
	if err != nil {
		return problem.Of(err)
	}
	x.actor = access.Actor{Name: token.Name, TokenID: token.ID, Token: token, Secret: strings.TrimSpace(text), Permission: x.op.Permission}
	if user := x.c.Get(x.s.Cfg.ProxyUserHeader); x.s.Cfg.ProxyUserHeader != "" && user != "" && x.fromProxy() {
		x.actor.Name = clip.Text(user, 128)
	}
	return nil
}

func (x *exchange) authorize(ctx context.Context) *problem.Problem {
	if x.actor.Tenant() != nil {
		return x.authorizeTenant(ctx)
	}
	if x.actor.May(x.op.Permission) {
		return nil
	}
	if x.op.OpenToCreator { // the caller who started a job may control it
		own, err := x.s.deps.Jobs.StartedBy(ctx, x.pathValues["id"], x.actor.OwnerID())
		if err != nil {
			return problem.Of(err)
		}
		if own {
			return nil
		}
	}
	switch scope := x.actor.ScopeOf(x.op.Permission); {
	case scope == nil:
		return access.Denied(x.op.Permission)
	case !x.op.Scoped:
		return scope.Refuse(x.op.Permission)
	}
	return nil
}

// A tenant may call only tenantOperations, and tenantJobOperations on jobs that it started. The handlers in
// package webhooks hide other tenants' endpoints.
var (
	tenantOperations = []string{
		"getMe", "listWebhookEndpoints", "createWebhookEndpoint", "getWebhookEndpoint", "updateWebhookEndpoint", "deleteWebhookEndpoint",
		"enableWebhookEndpoint", "disableWebhookEndpoint", "rotateWebhookSecret", "pingWebhookEndpoint", "listWebhookDeliveries",
		"searchWebhookDeliveries", "getWebhookStats", "redeliverToWebhookEndpoint", "replayToWebhookEndpoint", "listWebhookEventTypes", "getWebhookAsyncAPI",
	}
	tenantJobOperations = []string{"getJob", "cancelJob"}
)

func (x *exchange) authorizeTenant(ctx context.Context) *problem.Problem {
	allowed := slices.Contains(tenantOperations, x.op.ID)
	if slices.Contains(tenantJobOperations, x.op.ID) {
		var err error
		if allowed, err = x.s.deps.Jobs.StartedBy(ctx, x.pathValues["id"], x.actor.OwnerID()); err != nil {
			return problem.Of(err)
		}
	}
	if !allowed {
		return problem.New(403, problem.CodeDenied, "the token is limited to the webhook endpoints of its tenant")
	}
	return nil
}
