package admin_test

import (
	"slices"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
)

func TestProxysGroupsCountOnlyWithTheHeaderAndItsAddress(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	behind := func(network, header string) *server {
		return serve(t, env, func(c *admin.Config) {
			c.ProxyUserHeader, c.TrustedProxies, c.ProxyGroupsHeader = "X-User", []string{network}, header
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

func TestWrongLoginSettingsAreNamed(t *testing.T) {
	t.Parallel()
	_, err := admin.New(admin.Config{
		OIDC:   admin.OIDC{Issuer: "http://id.example.com", ClientSecret: "hush", SessionLifetime: -1},
		Groups: map[string][]string{"sre": {"boss"}}, ProxyGroupsHeader: "X-Groups",
	})
	for _, want := range []string{"oidc.issuer", "oidc.clientID", "oidc.clientSecret", "oidc.sessionLifetime", "consoleURL", `"boss"`, "TrustedProxies"} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want %s and no secret", err, want)
		}
	}
}
