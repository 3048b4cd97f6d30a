//go:build full

package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func TestServeStartsWithoutItsLoginProviderAndNamesIt(t *testing.T) {
	t.Parallel()
	const secret = "hush-hush-hush-hush"
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "maintenance for "+secret, http.StatusServiceUnavailable)
	}))
	defer provider.Close()
	roles := meshtest.StartRoles(t)
	_, out := clitest.StartServe(t, pgtest.Pool(t, meshtest.Migrate).Config().ConnString(), roles.URL(mesh.RoleAdmin),
		"--roles", "admin", "--admin-listen", "127.0.0.1:0", "--console-url", "https://mesh.example.com",
		"--admin-oidc-issuer", provider.URL, "--admin-oidc-client-id", "jetmesh", "--admin-oidc-client-secret-file", clitest.SettingsFile(t, secret),
		"--admin-groups", "dev=viewer,cn=sre=operator", "--admin-proxy-groups-header", "X-Groups",
		"--admin-proxy-user-header", "X-User", "--admin-trusted-proxies", "127.0.0.0/8")
	line, err := out.ReadString('\n')
	url, ok := strings.CutPrefix(strings.TrimSpace(line), "jetmesh serve: admin API at ")
	if err != nil || !ok {
		t.Fatalf("got %q, %v; want the API's address", line, err)
	}
	meshtest.Await(t, "doctor to name the provider, without the secret", func() bool {
		req, _ := http.NewRequestWithContext(t.Context(), "GET", url+"/api/v1/admin/outbox/doctor", nil)
		req.Header = http.Header{"X-User": {"ann"}, "X-Groups": {"cn=sre"}}
		req.Close = true
		got, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer got.Body.Close()
		body, _ := io.ReadAll(got.Body)
		return strings.Contains(string(body), provider.URL) && strings.Contains(string(body), "maintenance for xxxxx")
	})
}
