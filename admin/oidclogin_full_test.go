//go:build full

package admin_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestProxysGroupsCountOnlyWithTheHeaderAndItsAddress(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	behind := func(network, header string) *server {
		return serve(t, env, func(c *admin.Config) {
			c.ProxyUserHeader = "X-User"
			c.TrustedProxies = []string{network}
			c.ProxyGroupsHeader = header
			if header != "" {
				c.Groups = map[string][]string{"sre": {"operator"}, "dev": {"viewer"}}
			}
		})
	}
	s := behind("127.0.0.0/8", "X-Groups")
	ann := func(more ...string) []string { return append([]string{"X-User: ann", "X-Groups: dev, sre"}, more...) }
	for what, c := range map[string]struct {
		s       *server
		headers []string
		want    int
	}{
		"an operator":            {s, ann(), 200},
		"the proxy's own bearer": {s, ann("Authorization: Bearer eyJhbGciOi"), 200},
		"a viewer":               {s, ann("X-Groups: dev"), 403},
		"no mapped group":        {s, ann("X-Groups: sales,admin,*"), 401},
		"no group, with a token": {s, ann("X-Groups: sales", "Cookie: jetmesh_session="+s.token), 200},
		"a token's own limits":   {s, ann("Authorization: Bearer " + s.newToken("script", "viewer")), 403},
		"no user":                {s, []string{"X-Groups: sre"}, 401},
		"another site":           {s, ann("Sec-Fetch-Site: cross-site"), 401},
		"another address":        {behind("10.0.0.0/8", "X-Groups"), ann(), 401},
		"no groups header":       {behind("127.0.0.0/8", ""), ann(), 401},
	} {
		if r := c.s.raw("GET", base+"/audit", "", c.headers); r.status != c.want {
			t.Errorf("%s: got %v, want status %d", what, r, c.want)
		}
	}
	s.raw("POST", base+"/session", "", ann())
	if log := answer[client.AuditPage](t, s.ask("GET", base+"/audit?limit=1", "")); len(log.Items) != 1 || log.Items[0].Actor != "ann" {
		t.Errorf("the log has %+v, want ann", log.Items)
	}
}

func TestAClientCannotAddToTheProxysHeaders(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) {
		c.ProxyUserHeader = "X-User"
		c.ProxyGroupsHeader = "X-Groups"
		c.TrustedProxies = []string{"10.0.7.0/28"}
		c.Groups = map[string][]string{"sre": {"admin"}, "dev": {"viewer"}}
	})
	request := func(users, groups []string) *http.Request {
		r := httptest.NewRequest("GET", "/mesh"+base+"/me", nil)
		r.Host = "localhost"
		r.RemoteAddr = "10.0.7.1:1"
		r.Header = http.Header{"X-User": users, "X-Groups": groups, "X-Real-Ip": {"10.0.7.1"}}
		return r
	}
	handler := s.admin.Handler("/mesh")
	for _, c := range []struct {
		users, groups []string
		want          int
	}{
		{[]string{"ann"}, []string{"dev"}, 200}, {[]string{"ann"}, []string{"sre", "dev"}, 401}, {[]string{"boss", "ann"}, []string{"dev"}, 401},
	} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, request(c.users, c.groups))
		if w.Code != c.want {
			t.Errorf("the users %v and groups %v give %d, want %d", c.users, c.groups, w.Code, c.want)
		}
	}

	app := fiber.New(fiber.Config{ProxyHeader: "X-Real-Ip"})
	app.Use("/mesh", s.admin.FiberHandler("/mesh"))
	got, err := app.Test(request([]string{"eve"}, []string{"sre"}), -1) // its connection does not come from the proxy
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	if got.StatusCode != 401 {
		t.Errorf("the proxy's address in Fiber's ProxyHeader gives %d, want 401", got.StatusCode)
	}
}

func TestFibersProxyHeaderDoesNotMakeAClientAProxy(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for network, want := range map[string]string{"10.0.7.0/28": "root", "0.0.0.0/32": "boss"} { // Fiber's test connection has the second address
		s := serve(t, env, func(c *admin.Config) {
			c.ProxyUserHeader = "X-User"
			c.TrustedProxies = []string{network}
		})
		app := fiber.New(fiber.Config{ProxyHeader: "X-Real-Ip"})
		app.Use("/mesh", s.admin.FiberHandler("/mesh"))
		r := httptest.NewRequest("POST", "http://localhost/mesh"+base+"/session", nil)
		r.RequestURI = r.URL.Path
		r.Header = http.Header{"Authorization": {"Bearer " + s.token}, "X-User": {"boss"}, "X-Real-Ip": {"10.0.7.1"}}
		got, err := app.Test(r, -1)
		if err != nil {
			t.Fatal(err)
		}
		got.Body.Close()
		if log := answer[client.AuditPage](t, s.ask("GET", base+"/audit?limit=1", "")); len(log.Items) != 1 || log.Items[0].Actor != want {
			t.Errorf("with the proxy at %s the log has %+v, want %s", network, log.Items, want)
		}
	}
}

func TestProxysGroupsHaveOneSeparator(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for _, c := range []struct{ header, separator, admitted, refused string }{
		{"X-Groups", "", "dev,sre", "dev|sre"}, {"X-authentik-groups", "", "dev|sre", "dev,sre"}, {"X-Groups", "|", "dev|sre", "dev,sre"},
	} {
		s := serve(t, env, func(cfg *admin.Config) {
			cfg.ProxyUserHeader = "X-User"
			cfg.TrustedProxies = []string{"127.0.0.0/8"}
			cfg.Groups = map[string][]string{"sre": {"viewer"}}
			cfg.ProxyGroupsHeader = c.header
			cfg.ProxyGroupsSeparator = c.separator
		})
		for groups, want := range map[string]int{c.admitted: 200, c.refused: 401} {
			if r := s.raw("GET", base+"/me", "", []string{"X-User: ann", c.header + ": " + groups}); r.status != want {
				t.Errorf("%s: %s gives %v, want status %d", c.header, groups, r, want)
			}
		}
	}
}

func TestTokensTakeSetsOfPermissions(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	all, _ := admin.Permissions()
	for set, want := range map[string][2]string{
		"viewer": {"outbox:event:view", "outbox:event:replay"}, "operator": {"outbox:event:replay", "outbox:webhook-endpoint:update"}, "admin": {"*", "admin"},
	} {
		token, _, err := s.admin.Service.Tokens.Create(t.Context(), "a", []string{set}, 0)
		if err != nil || !slices.Contains(token.Permissions, want[0]) || slices.Contains(token.Permissions, want[1]) {
			t.Errorf("%s gives %v, %v; want %s and not %s", set, token.Permissions, err, want[0], want[1])
		}
		for _, p := range token.Permissions {
			if p != "*" && !slices.Contains(all, p) {
				t.Errorf("%s has %s, which no operation needs", set, p)
			}
		}
	}
}
