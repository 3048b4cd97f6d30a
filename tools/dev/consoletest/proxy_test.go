//go:build full

package consoletest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestConsoleSharesAHostBehindAProxy(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	front := httptest.NewServer(mux)
	t.Cleanup(front.Close)
	s := serve(t, meshtest.New(t), func(c *admin.Config) {
		c.Anonymous = false
		c.ConsoleURL = front.URL + "/ops"
	})
	target, _ := url.Parse(s.base)
	// Like nginx by default, the proxy does not pass on its own host name.
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, pattern := range []string{"/ops", "/ops/", "/alias/"} {
		mux.Handle(pattern, http.StripPrefix(strings.TrimSuffix(pattern, "/"), proxy))
	}
	mux.HandleFunc("/shop", func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write([]byte(r.Header.Get("Cookie"))) })
	token := s.token(t, "*")

	b := newTab(t, front.URL, desk)
	status := func(prefix string) int {
		return eval[int](b, `fetch(%s).then((r) => r.status)`, prefix+"/api/v1/admin/outbox/me")
	}
	logIn := func(prefix string) {
		b.sees("No token?")
		b.keys(token + "\r")
		b.sees("Log out")
		if got := status(prefix); got != http.StatusOK {
			t.Errorf("after the login at %s, the API answers %d", prefix, got)
		}
	}
	eval[bool](b, `(setTimeout(() => location.assign(%s)), true)`, front.URL+"/ops?a=b") // open would wait for a page that never finishes loading
	logIn("/ops")
	if got := b.address(); got != "/ops/?a=b" {
		t.Errorf("the address is %s, want /ops/?a=b", got)
	}
	if eval[string](b, `fetch('/shop').then((r) => r.text())`) != "" {
		t.Error("another application on the host gets the token")
	}

	b.open("/alias/") // at another address the cookie is for the whole host
	logIn("/alias")
	b.open("/ops/")
	b.press("Log out")
	b.sees("No token?")
	if got := status("/ops"); got != http.StatusUnauthorized {
		t.Errorf("after the logout, the API answers %d", got)
	}
}
