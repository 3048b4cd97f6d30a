//go:build full

package consoletest

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// A company has a provider, and a load balancer that serves the console below /ops/mesh.
type company struct {
	t        *testing.T
	env      *meshtest.Env
	provider *provider
	front    string
	console  string
	backend  atomic.Pointer[http.Handler]
	logged   sync.Map // the servers' log messages, as keys
}

func newCompany(t *testing.T, env *meshtest.Env) *company {
	c := &company{t: t, env: env}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*c.backend.Load()).ServeHTTP(w, r) }))
	t.Cleanup(front.Close)
	c.front = front.URL
	c.console = front.URL + "/ops/mesh"
	c.provider = startProvider(t, c.console)
	return c
}

func (c *company) serve() *server {
	return serve(c.t, c.env, func(cfg *admin.Config) {
		cfg.Anonymous = false
		cfg.ConsoleURL = c.console
		cfg.Logger = c.env.Log.Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) { c.logged.Store(message, nil) }))
		cfg.OIDC = admin.OIDC{Issuer: c.provider.issuer, ClientID: "jetmesh", ClientSecret: clientSecret, GroupsClaim: "company.teams"}
		cfg.Groups = map[string][]string{"sre": {"operator"}, "dev": {"viewer"}, "mail-team": {"operator@mail"}, "sms-readers": {"viewer@sms"}}
	})
}

// mount sends all requests to a server's Handler.
func (c *company) mount(s *server) {
	h := s.admin.Handler("/ops/mesh")
	c.backend.Store(&h)
	meshtest.Await(c.t, "the handler", func() bool { return c.visitor().get(c.console+"/").status == 200 })
}

// proxy sends all requests to a server's own listener, without the prefix.
func (c *company) proxy(s *server) {
	target, _ := url.Parse(s.base)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	h := http.StripPrefix("/ops/mesh", proxy)
	c.backend.Store(&h)
}

// A visitor keeps cookies, and follows no redirect by itself.
type visitor struct {
	*company
	client *http.Client
}

func (c *company) visitor() visitor {
	jar, _ := cookiejar.New(nil)
	return visitor{c, &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
}

type response struct {
	status         int
	body, location string
}

func (v visitor) do(method, address string, header ...string) response {
	v.t.Helper()
	req, err := http.NewRequestWithContext(v.t.Context(), method, address, nil)
	if err != nil {
		v.t.Fatal(err)
	}
	if len(header) == 2 {
		req.Header.Set(header[0], header[1])
	}
	got, err := v.client.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer got.Body.Close()
	body, _ := io.ReadAll(got.Body)
	r := response{status: got.StatusCode, body: string(body)}
	if location, err := got.Location(); err == nil {
		r.location = location.String()
	}
	return r
}

func (v visitor) get(address string) response { v.t.Helper(); return v.do("GET", address) }

func (v visitor) api(method, path string, header ...string) response {
	v.t.Helper()
	return v.do(method, v.console+"/api/v1/admin/outbox"+path, header...)
}

// expect checks a GET's status and a part of its body.
func (v visitor) expect(path string, status int, text string, header ...string) {
	v.t.Helper()
	if r := v.api("GET", path, header...); r.status != status || !strings.Contains(r.body, text) {
		v.t.Errorf("%s: got %d %.900s, want %d with %s", path, r.status, r.body, status, text)
	}
}

func (v visitor) begin() (authorize string) {
	v.t.Helper()
	return v.get(v.console + "/auth/login?next=" + url.QueryEscape("events?status=failed")).location
}

// approve logs in at the provider, and returns the address that the provider sends the browser back to.
func (v visitor) approve(authorize, user string) (callback string) {
	v.t.Helper()
	return v.get(v.get(v.get(authorize).location + "&user=" + user).location).location
}

// finish checks that the callback leads to a page of the console.
func (v visitor) finish(callback, page string) {
	v.t.Helper()
	if r := v.get(callback); r.location != v.console+page {
		v.t.Fatalf("the callback gave %+v, want a redirect to %s", r, page)
	}
}

const failedEvents = "/events?status=failed"

func (c *company) loggedIn(user string) visitor {
	c.t.Helper()
	v := c.visitor()
	v.finish(v.approve(v.begin(), user), failedEvents)
	return v
}

// sessionCookie returns the header that a copy of the visitor's session would send.
func (v visitor) sessionCookie() []string {
	u, _ := url.Parse(v.console + "/")
	return []string{"Cookie", v.client.Jar.Cookies(u)[0].String()}
}

func TestCompanyLoginMapsGroupsAndRefusesTheRest(t *testing.T) {
	t.Parallel()
	c := newCompany(t, meshtest.New(t))
	s := c.serve()
	c.mount(s)
	ann, bob, eve := c.loggedIn("ann"), c.loggedIn("bob"), c.visitor()
	ann.expect("/me", 200, "outbox:event:replay")
	ann.expect("/me", 401, "", "Sec-Fetch-Site", "cross-site")
	ann.expect("/me", 200, `"on-call"`, "Authorization", "Bearer "+s.token(t, "viewer"))
	bob.expect("/me", 200, "bob@example.com")
	bob.expect("/audit", 403, "outbox:audit:view")
	eve.finish(eve.approve(eve.begin(), "eve"), failedEvents+"#login=no_group")
	eve.expect("/me", 401, "")
	ann.expect("/audit?actor=ann@example.com", 200, `"outcome":"ok"`)
	ann.expect("/audit?actor=eve@example.com", 200, `"outcome":"refused"`)
	if cookie := ann.sessionCookie()[1]; len(cookie) > 1000 {
		t.Errorf("2,001 groups make a cookie of %d bytes, want at most 1000", len(cookie))
	}

	v := c.visitor()
	for _, parameter := range []string{"nonce", "code_challenge"} { // the provider's answer belongs to another login
		authorize := v.begin()
		if !strings.Contains(authorize, "&"+parameter+"=") {
			t.Fatalf("%s lacks %s", authorize, parameter)
		}
		v.finish(v.approve(strings.Replace(authorize, "&"+parameter+"=", "&"+parameter+"=x", 1), "ann"), failedEvents+"#login=failed")
	}
	first, second := v.approve(v.begin(), "bob"), v.approve(v.begin(), "bob") // two tabs
	eve.begin()
	eve.finish(first, "/#login=expired")
	v.expect("/me", 401, "")
	v.finish(first, failedEvents)
	v.finish(first, "/#login=expired")
	v.finish(strings.Replace(second, "code=", "error=access_denied&was=", 1), failedEvents+"#login=denied")
}

func TestCompanySessionWorksOnEveryServerAndThroughOutages(t *testing.T) {
	t.Parallel()
	nats, nc := natstest.Start(t)
	c := newCompany(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	c.provider.down.Store(true)
	one, two := c.serve(), c.serve()
	c.mount(one)
	ann, thief := c.visitor(), c.visitor()
	if got, want := ann.begin(), c.console+failedEvents+"#login=unavailable"; got != want {
		t.Errorf("without the provider the login leads to %s, want %s", got, want)
	}
	ann.expect("/doctor", 200, "The login provider is unavailable: "+c.provider.issuer, "Authorization", "Bearer "+one.token(t, "operator"))

	c.provider.down.Store(false)
	callback := ann.approve(ann.begin(), "ann")
	c.proxy(two)
	ann.finish(callback, failedEvents)
	bob := c.loggedIn("bob")
	copied := bob.sessionCookie()
	thief.expect("/me", 200, "bob@", copied...)
	bob.api("DELETE", "/session")
	bob.expect("/me", 401, "")
	thief.expect("/me", 401, "", copied...)
	c.mount(c.serve()) // a server that starts later, as after a restart
	meshtest.Await(t, "the logout on another server", func() bool { return thief.api("GET", "/me", copied...).status == 401 })

	if err := nats.Stop(); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the disconnect", func() bool { return !nc.IsConnected() })
	bob = c.loggedIn("bob")
	c.provider.down.Store(true)
	ann.expect("/me", 200, "ann@example.com")
	copied = bob.sessionCookie()
	bob.api("DELETE", "/session")
	thief.expect("/me", 401, "", copied...)
	const warning = "a logout waits for NATS; other servers still accept its session"
	if _, ok := c.logged.Load(warning); !ok {
		t.Errorf("the log lacks %q", warning)
	}
}

func TestCompanyLoginInTheBrowser(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	id := env.Write(receipt(1, 0))[0].Row.ID
	env.AwaitCount("failed", 1)
	c := newCompany(t, env)
	s := c.serve()
	c.mount(s)
	b := newTab(t, c.front, desk)
	b.provider.Store(&c.provider.issuer)
	b.open("/ops/mesh/events/" + id)
	b.press("Log in with your company account")
	b.press("I am eve")
	b.sees("None of your groups has access")
	b.press("Log in again")
	b.press("I am ann")
	b.sees("ann@example.com")
	b.press("Replay")
	b.confirm("Replay")
	b.await("the replay's audit entry", func() bool {
		return eval[bool](b, `fetch('/ops/mesh/api/v1/admin/outbox/audit').then((r) => r.json())
			.then((page) => page.items.some((e) => e.actor === 'ann@example.com' && e.permission === 'outbox:event:replay'))`)
	})
	b.open("/ops/mesh/audit")
	b.press("Log out")
	b.sees("Log in with your company account")
	b.open("/ops/mesh/")
	b.press("Use a token")
	b.press("Token")
	b.keys(s.token(t, "viewer") + "\r")
	b.sees("on-call")
}
