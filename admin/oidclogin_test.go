package admin_test

import (
	"strings"
	"testing"

	"jetmesh/admin"
)

func TestWrongLoginSettingsAreNamed(t *testing.T) {
	t.Parallel()
	_, err := admin.New(admin.Config{
		OIDC:   admin.OIDC{Issuer: "http://id.example.com", ClientSecret: "hush", SessionLifetime: -1},
		Groups: map[string][]string{"sre": {"boss"}}, ProxyGroupsHeader: "X-Groups",
	})
	_, open := admin.New(admin.Config{ProxyGroupsHeader: "X-Groups", TrustedProxies: []string{"0.0.0.0/0"}, Groups: map[string][]string{"sre": {"admin"}}, Anonymous: true})
	for _, want := range []string{"anybody could claim any group", "cannot be combined"} {
		if open == nil || !strings.Contains(open.Error(), want) {
			t.Errorf("got %v, want %s", open, want)
		}
	}
	for _, want := range []string{"oidc.issuer", "oidc.clientID", "oidc.clientSecret", "oidc.sessionLifetime", "consoleURL", `"boss"`, "TrustedProxies"} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want %s and no secret", err, want)
		}
	}
}
