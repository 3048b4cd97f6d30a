//go:build full

package admin_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A browser logs in once. Its cookie is of no use to scripts, to pages of other sites, or after the token's end.
func TestBrowserHasASession(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) {
		c.ConsoleURL = "https://mesh.example.com/"
		c.HiddenFields = []string{"card"}
		c.TraceURL = "https://traces.example.com/{traceId}"
	})
	viewer := s.newToken("ann", "outbox:event:view")
	in := s.raw("POST", base+"/session", "", []string{"Authorization: Bearer " + viewer})
	me := answer[client.Me](t, in)
	if me.Name != "ann" || len(me.Permissions) != 1 || me.Mesh != "mesh" || me.ConsoleUrl != "https://mesh.example.com" || me.HiddenFields[0] != "card" || me.TraceUrl == "" || me.Version == "" {
		t.Errorf("me is %+v; want Name \"ann\", 1 Permissions, Mesh \"mesh\", ConsoleUrl \"https://mesh.example.com\", HiddenFields[0] \"card\", non-empty TraceUrl, non-empty Version", me)
	}
	cookie := in.header.Get("Set-Cookie")
	for _, attribute := range []string{"HttpOnly", "secure", "SameSite=Strict", "path=/"} {
		if !strings.Contains(cookie, attribute) {
			t.Errorf("the cookie lacks %s: %s", attribute, strings.Replace(cookie, viewer, "…", 1))
		}
	}
	cookie, _, _ = strings.Cut(cookie, ";")
	for _, test := range []struct {
		method, path string
		more         string
		status       int
	}{
		{"GET", "/me", "Sec-Fetch-Site: same-origin", 200}, {"GET", "/events", "Sec-Fetch-Site: none", 200}, {"GET", "/sagas", "Sec-Fetch-Site: same-origin", 403},
		{"GET", "/me", "Sec-Fetch-Site: cross-site", 401}, {"POST", "/session", "Sec-Fetch-Site: same-site", 403},
	} {
		if r := s.raw(test.method, base+test.path, "", []string{"Cookie: " + cookie, test.more}); r.status != test.status {
			t.Errorf("%s %s %s: got %s; want status %v", test.method, test.path, test.more, r, test.status)
		}
	}
	if out := s.raw("DELETE", base+"/session", "", []string{"Cookie: " + cookie}); out.status != 200 || !strings.Contains(out.header.Get("Set-Cookie"), "jetmesh_session=;") {
		t.Errorf("%s: got %s; want status 200 and an emptied session cookie", out, out.header.Get("Set-Cookie"))
	}
	tokens, err := s.admin.Service.Tokens.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range tokens {
		if token.Name == "ann" {
			if _, err := s.admin.Service.Tokens.Revoke(t.Context(), token.ID); err != nil {
				t.Fatal(err)
			}
		}
	}
	meshtest.Await(t, "the session to end with its token", func() bool { return s.raw("GET", base+"/me", "", []string{"Cookie: " + cookie}).status == 401 })
}

func TestCookieIsLimitedToTheConsolesPathAtItsAddress(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) {
		c.ConsoleURL = "https://example.com:443/ops/"
		c.Hosts = []string{"example.com"}
	})
	changes := func(method, header string) string {
		var all []string
		for _, c := range (&http.Response{Header: s.ask(method, base+"/session", "", header, "Sec-Fetch-Site: same-origin").header}).Cookies() {
			if !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteStrictMode {
				t.Errorf("%s: the cookie for %s lacks an attribute", header, c.Path)
			}
			if c.Value == "" && c.Expires.Unix() == 1 {
				all = append(all, "remove "+c.Path)
			} else {
				all = append(all, "set "+c.Path)
			}
		}
		return strings.Join(all, ", ")
	}
	const limited = "set , remove /ops, remove /" // the cookie has no Path
	for header, want := range map[string]string{
		"Referer: https://example.com/ops/events?a=b": limited,
		"Origin: https://example.com":                 limited,
		"X-Forwarded-Host: example.com":               limited,
		"Host: Example.com":                           limited,
		"Host: example.com:8080":                      "set /",
		"Host: localhost":                             "set /",
		"Referer: https://example.com/ops2/":          "set /",
		"Referer: https://example.org/ops/":           "set /",
	} {
		if got := changes("POST", header); got != want {
			t.Errorf("login with %s: %s, want %s", header, got, want)
		}
		// The login's own cookie comes last.
		last := map[string]string{limited: "remove /, remove ", "set /": "remove , remove /"}[want]
		if got, want := changes("DELETE", header), "remove /ops, remove /ops"+base+", "+last; got != want {
			t.Errorf("logout with %s: %s, want %s", header, got, want)
		}
	}
}

func TestLoginWorksWhetherOrNotTheProxyRewritesTheCookiesPath(t *testing.T) {
	t.Parallel()
	const console = "http://example.com/ops"
	s := serve(t, meshtest.New(t), func(c *admin.Config) { c.ConsoleURL = console })
	at := func(address string) *url.URL {
		u, _ := url.Parse(address)
		return u
	}
	for _, root := range []string{"/", "/ops/"} { // the latter as with nginx's proxy_cookie_path / /ops/
		jar, _ := cookiejar.New(nil)
		receive := func(cookies ...*http.Cookie) {
			for _, c := range cookies {
				if rest, hasPath := strings.CutPrefix(c.Path, "/"); hasPath {
					c.Path = root + rest
				}
			}
			jar.SetCookies(at(console+base+"/session"), cookies)
		}
		session := func(method string) {
			answer := s.ask(method, base+"/session", "", "Referer: "+console+"/", "Sec-Fetch-Site: same-origin")
			receive((&http.Response{Header: answer.header}).Cookies()...)
		}
		leaveStaleCookies := func() {
			receive(&http.Cookie{Name: "jetmesh_session", Value: "of-the-host", Path: "/"}, &http.Cookie{Name: "jetmesh_session", Value: "of-the-console", Path: "/ops"})
		}

		leaveStaleCookies()
		session("POST")
		sent := jar.Cookies(at(console + base + "/me"))
		if len(sent) != 1 || s.raw("GET", base+"/me", "", []string{"Cookie: " + sent[0].String()}).status != http.StatusOK {
			t.Errorf("with %s, the browser sends %d cookies after the login, want one that is valid", root, len(sent))
		}
		for _, other := range []string{"/", "/shop", base + "/me"} {
			if len(jar.Cookies(at("http://example.com"+other))) > 0 {
				t.Errorf("with %s, the host's %s gets the token", root, other)
			}
		}

		leaveStaleCookies()
		session("DELETE")
		if left := len(jar.Cookies(at(console+base+"/me"))) + len(jar.Cookies(at(console+"/ops/"))); left > 0 {
			t.Errorf("with %s, the logout leaves %d cookies", root, left)
		}
	}
}

func TestTrustedProxyNamesTheUser(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for network, actor := range map[string]string{"127.0.0.0/8": "ann", "10.0.0.0/8": "root"} {
		s := serve(t, env, func(c *admin.Config) {
			c.ProxyUserHeader = "X-Forwarded-User"
			c.TrustedProxies = []string{network}
		})
		if r := s.ask("POST", base+"/session", "", "X-Forwarded-User: ann"); r.status != 200 {
			t.Fatalf("got %v; want status 200", r)
		}
		if log := answer[client.AuditPage](t, s.ask("GET", base+"/audit?limit=1", "")); len(log.Items) != 1 || log.Items[0].Actor != actor {
			t.Errorf("with %s trusted the log has %+v, want %s", network, log.Items, actor)
		}
	}
}

func TestFieldsAreHiddenInPayloads(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"Card"} })
	with, without := meshtest.Event("orders"), meshtest.Event("orders")
	with.Payload = []byte(`{"items":[{"card":{"number":4111},"n":12345678901234567890}]}`)
	without.Payload = []byte(`{ "n" : 1.0 }`)
	for i, want := range []string{`"payload":{"items":[{"card":"…","n":12345678901234567890}]}`, `"payload":{ "n" : 1.0 }`} {
		id := env.Write([]mesh.Event{with, without}[i])[0].Row.ID
		if r := s.ask("GET", base+"/events/"+id, ""); !strings.Contains(string(r.body), want) {
			t.Errorf("%s lacks %s", r, want)
		}
	}
}

// The overview says what is the matter, to each as much as he may see, also when a server is away.
//
//test:slow
func TestOverview(t *testing.T) {
	t.Parallel()
	env, server := meshtest.New(t), natstest.Child(t)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env = meshtest.On(t, env.Pool, nc)
	s := serve(t, env, func(c *admin.Config) { c.ConsoleURL = "https://shop.example.com" })
	overview := func() client.Overview { return answer[client.Overview](t, s.ask("GET", base+"/overview", "")) }
	// On a busy machine a server may be slow until the next look.
	answered := func(headers ...string) (o client.Overview) {
		meshtest.Await(t, "both servers to answer", func() bool {
			o = answer[client.Overview](t, s.ask("GET", base+"/overview", "", headers...))
			return o.State != "away" && !o.Servers[0].Slow && !o.Servers[1].Slow
		})
		return o
	}
	if o := answered(); o.State != "ok" || o.Verdict != "Everything works." || len(o.Causes) != 0 || len(o.Servers) != 2 {
		t.Errorf("of an empty mesh: got %+v; want State \"ok\", Verdict \"Everything works.\", 0 Causes, 2 Servers", o)
	}

	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the outbox to be registered", func() bool {
		o := overview()
		return len(o.Outboxes) == 1 && o.Outboxes[0].ConsoleUrl == "https://shop.example.com" && o.Outboxes[0].Own
	})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no stock")) }))
	env.Write(meshtest.SeparateEvents("orders", 2)...)
	meshtest.Await(t, "the failures to be shown", func() bool {
		o := overview()
		return o.State == "attention" && o.Verdict == "1 problem needs attention." && o.Causes[0].Count == 2 && o.Causes[0].NeedsPerson && o.Causes[0].Consumer == "orders"
	})
	var sub client.Subscription
	meshtest.Await(t, "the process to have registered", func() bool {
		sub = answer[client.Subscription](t, s.ask("GET", base+"/subscriptions/orders", ""))
		return sub.Processes > 0
	})
	if sub.Processes != 1 || sub.EventTypes[0] != mesh.AnyType || len(sub.Versions) != 1 {
		t.Errorf("the subscription is %+v; want Processes 1, EventTypes[0] %v, 1 Versions", sub, mesh.AnyType)
	}
	viewer := s.newToken("viewer", "outbox:saga:view")
	if o := answered("Authorization: Bearer " + viewer); len(o.Causes) != 0 || len(o.Withheld) != 5 {
		t.Errorf("who may see sagas alone sees %+v", o)
	} else if want := "No problem was found. Not checked: relays, events, commands, subscriptions, webhooks."; o.Verdict != want {
		t.Errorf("got the verdict %q, want %q", o.Verdict, want)
	}

	server.Kill()
	meshtest.Await(t, "NATS to be missed", func() bool {
		o := overview()
		return o.State == "away" && strings.HasPrefix(o.Verdict, "NATS is unreachable.") && o.Causes[0].Kind == "server" && !o.Servers[1].Answers && !o.Servers[1].Since.IsZero() && len(o.Causes) == 2
	})
}

// Where notifications lead is a page that may run nothing but its own script.
// Notifications lead to /outbox; a proxy may serve the console below a path of its own.
func TestPages(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	for path, script := range map[string]string{"/": "console.js", "/outbox?id=1": "console.js", "/events/1": "../console.js"} {
		r := s.raw("GET", path, "", nil)
		policy := r.header.Get("Content-Security-Policy")
		if r.status != 200 || !strings.HasPrefix(r.header.Get("Content-Type"), "text/html") || !strings.Contains(string(r.body), `src="`+script+`"`) {
			t.Errorf("%s: got %s; want status 200 and an HTML page that loads %s", path, r, script)
		}
		if !strings.HasPrefix(policy, "default-src 'none'; script-src 'self'; style-src 'self';") {
			t.Errorf("%s: its policy is %s; want default-src 'none' with scripts and styles from 'self'", path, policy)
		}
	}
	r := s.raw("GET", "/console.js", "", nil)
	if again := s.raw("GET", "/console.js", "", []string{"If-None-Match: " + r.header.Get("ETag")}); r.status != 200 || again.status != 304 || len(again.body) > 0 {
		t.Errorf("%d, then %s; want 200, then 304 without a body", r.status, again)
	}
}

// A cause about failing events has the counts of one type's failure groups, and leads to the console that opens its events.
//
//test:slow
func TestCausesSumUpFailureGroups(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC)
	s := serve(t, env, func(c *admin.Config) { c.ConsoleURL = "https://shop.example.com" })
	serve(t, other, func(c *admin.Config) { c.ConsoleURL = "https://bank.example.com" })
	env.Relay(outbox.RelayConfig{})
	other.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateType == "bad" {
			return mesh.Permanent(errors.New("no stock"))
		}
		return mesh.RetryAfter(time.Hour, errors.New("the ledger is down"))
	}))
	other.Handle(mesh.Handle(mesh.RawRoute("loans", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no credit")) }))
	events := meshtest.SeparateEvents("orders", 3)
	events[0].AggregateType = "bad"
	events[1].AggregateType = "bad"
	env.Write(events...)
	other.Write(meshtest.Event("loans"))
	made := s.ask("POST", base+"/compensation-commands", `{"consumer":"mall","commandType":"refund","aggregateType":"x","aggregateId":"1","maxRetries":0,"payload":{}}`)
	command := decode[client.CommandEnqueued](t, made.body).Record.Id
	answer[client.CommandDetail](t, s.ask("POST", base+"/compensation-commands/"+command+"/fail", `{"errorCode":"lost","errorMessage":"no such account"}`))
	var groups map[string]client.FailureGroup
	meshtest.Await(t, "the groups, with the other outbox's console", func() bool {
		groups = map[string]client.FailureGroup{}
		for _, g := range answer[client.FailureGroupList](t, s.ask("GET", base+"/failure-groups", "")).Groups {
			groups[g.Error] = g
		}
		return len(groups) == 3 && groups["no stock"].Total == 2 && groups["no credit"].ConsoleUrl == "https://bank.example.com"
	})
	if own, its := groups["no stock"], groups["no credit"]; own.Source == "" || own.ConsoleUrl != "" || its.Source == own.Source || its.Source == "" || its.Subscription != "loans" {
		t.Errorf("got groups %+v; want a local group without ConsoleUrl, and a group of loans from another source", groups)
	}
	meshtest.Await(t, "the same causes", func() bool {
		found := 0
		for _, c := range answer[client.Overview](t, s.ask("GET", base+"/overview", "")).Causes {
			if c.Code == client.CommandsExhausted && c.Consumer == "mall" && c.EventType == "refund" && c.SampleId == command && c.Error == "no such account" && c.Exhausted == 1 && !c.Since.IsZero() {
				found++
			}
			g, known := groups[c.Error]
			if c.Error == "no stock" { // one cause has both groups of orders
				other := groups["the ledger is down"]
				g.Total += other.Total
				g.Fingerprint = ""
				if other.FirstSeenAt.Before(g.FirstSeenAt) {
					g.FirstSeenAt = other.FirstSeenAt
				}
			}
			if c.Code != client.EventsFailing || !known || c.Count < g.Total { // the overview may be older than the groups
				continue
			}
			found++
			if c.Count != g.Total || c.Exhausted != g.Exhausted || c.NeedsPerson != (g.Exhausted > 0) || c.Fingerprint != g.Fingerprint || c.ErrorCode != g.ErrorCode || !c.Since.Equal(g.FirstSeenAt) ||
				c.Source != g.Source || c.ConsoleUrl != g.ConsoleUrl || c.Subscription != g.Consumer || c.SampleId != g.SampleId {
				t.Errorf("got cause %+v\nof group %+v; want the same counts, ids, times and source in both", c, g)
			}
		}
		return found == 2+1
	})
}
