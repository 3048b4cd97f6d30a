package admin_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

const prefix = "/ops/mesh"

// hosts start a server with a page of its own, and the admin handler below prefix. They return its URL.
var hosts = map[string]func(*testing.T, *admin.Admin) string{
	"net/http": func(t *testing.T, a *admin.Admin) string {
		mux := http.NewServeMux()
		mux.Handle(prefix+"/", a.Handler(prefix))
		mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "shop") })
		s := httptest.NewServer(mux)
		t.Cleanup(s.Close)
		return s.URL
	},
	"Fiber": func(t *testing.T, a *admin.Admin) string {
		app := fiber.New(fiber.Config{DisableStartupMessage: true, BodyLimit: 64 << 20})
		app.Use(prefix, a.FiberHandler(prefix+"/"))
		app.Use(func(c *fiber.Ctx) error { return c.SendString("shop") })
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error)
		go func() { ended <- app.Listener(l) }()
		t.Cleanup(func() { _ = app.Shutdown(); l.Close(); <-ended })
		return "http://" + l.Addr().String()
	},
}

// inEachHost runs a test against each kind of host.
func inEachHost(t *testing.T, change func(*admin.Config), test func(t *testing.T, s *server)) {
	for name, start := range hosts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serve(t, meshtest.New(t), change)
			s.base = start(t, s.admin) + prefix
			test(t, s)
		})
	}
}

func (s *server) wants(r reply, status int, text string) reply {
	s.t.Helper()
	if r.status != status || !strings.Contains(string(r.body), text) {
		s.t.Errorf("got %.300s, want %d with %q", r, status, text)
	}
	return r
}

const replayAll = `{"filter":{"status":"failed"}}`

func TestHandlerServesBelowItsPrefix(t *testing.T) {
	t.Parallel()
	inEachHost(t, func(*admin.Config) {}, func(t *testing.T, s *server) {
		s.wants(s.raw("GET", "/events/1", "", nil), 200, `src="../console.js"`)
		s.wants(s.raw("GET", "?theme=dark", "", nil), 200, `src="console.js"`)
		s.wants(s.raw("GET", "/console.js", "", nil), 200, "jetmesh")
		s.wants(s.raw("GET", "/docs/operating/runbook.md", "", nil), 200, `<a href="../../">Console</a>`)
		s.wants(s.raw("GET", "/docs", "", nil), 200, `<main class="prose"`)
		s.wants(s.raw("GET", "/docs/", "", nil), 200, `<main class="prose"`)
		s.wants(s.raw("GET", "/openapi.json", "", nil), 200, `"servers":[{"url":"/ops/mesh"}]`)
		s.wants(s.raw("GET", "es", "", nil), 200, "shop")
		s.wants(s.raw("GET", "/metrics", "", nil), 404, "no such path")
		s.wants(s.raw("GET", base+"/me", "", nil), 401, "token is missing")
		s.wants(s.raw("HEAD", "/", "", nil), 200, "")
		s.wants(s.ask("GET", base+"/me", "", "Host: shop.example"), 403, "add it to admin.Config.Hosts")
		s.wants(s.ask("POST", base+"/events/replay-batch", replayAll, "Origin: https://other.example"), 403, "cross-site")

		cookie := s.wants(s.ask("POST", base+"/session", ""), 200, "root").header.Get("Set-Cookie")
		if c, err := http.ParseSetCookie(cookie); err != nil || c.Path != prefix || !c.HttpOnly || c.Secure {
			t.Errorf("the cookie is %q, want an HttpOnly one for %s", cookie, prefix)
		}
		s.wants(s.raw("GET", base+"/me", "", []string{"Cookie: cart=1; jetmesh_session=" + s.token}), 200, "root")

		for range 2 { // the second response is the stored one
			r := s.wants(s.ask("POST", base+"/events/replay-batch", replayAll, "Idempotency-Key: k"), 202, "")
			if got := r.header.Get("Location"); !strings.HasPrefix(got, prefix+base+"/jobs/") {
				t.Errorf("Location is %q, want a job below %s", got, prefix)
			}
		}

		c, err := client.New(client.Config{URL: s.base + "/", Token: s.token})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if me, err := c.GetMe(t.Context()); err != nil || me.Name != "root" || me.Person {
			t.Errorf("the client got %+v, %v, want the token root", me, err)
		}
	})
}
