//go:build full

package consoletest

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"
	"github.com/gofiber/fiber/v2/middleware/adaptor"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
)

// shopPages returns the host's own pages: a login that accepts everybody as ann, and a logout.
func shopPages() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("/login", func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "user", Value: "ann", Path: "/"})
		http.Redirect(w, r, r.URL.Query().Get("next"), http.StatusSeeOther)
	})
	mux.HandleFunc("/logout", func(w http.ResponseWriter, _ *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "user", Path: "/", MaxAge: -1})
		_, _ = io.WriteString(w, "The shop says goodbye")
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "The shop got the cookies ["+r.Header.Get("Cookie")+"]")
	})
	return mux
}

func hostInNetHTTP(t *testing.T, a *admin.Admin) (url string) {
	mux := shopPages()
	mux.Handle("/ops/mesh/", a.Handler("/ops/mesh"))
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL
}

func hostInFiber(t *testing.T, a *admin.Admin) (url string) {
	app := fiber.New(fiber.Config{DisableStartupMessage: true})
	app.Use(func(c *fiber.Ctx) error {
		c.Locals("user", c.Cookies("user"))
		return c.Next()
	})
	app.Use("/ops/mesh", a.FiberHandler("/ops/mesh"))
	app.Use(adaptor.HTTPHandler(shopPages()))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- app.Listener(l) }()
	t.Cleanup(func() { _ = app.Shutdown(); l.Close(); <-ended })
	return "http://" + l.Addr().String()
}

func TestConsoleInAHostsServer(t *testing.T) {
	t.Parallel()
	for name, host := range map[string]struct {
		start  func(*testing.T, *admin.Admin) string
		userOf func(*http.Request) string
	}{
		"net/http": {hostInNetHTTP, func(r *http.Request) string { return strings.TrimPrefix(r.Header.Get("Cookie"), "user=") }},
		"Fiber":    {hostInFiber, func(r *http.Request) string { return r.Context().Value("user").(string) }},
	} {
		t.Run(name+" with a token", func(t *testing.T) {
			t.Parallel()
			s := serve(t, meshtest.New(t), func(c *admin.Config) { c.Anonymous = false })
			token := s.token(t, "*")
			b := newTab(t, host.start(t, s.admin), desk)
			b.open("/ops/mesh")
			b.sees("No token?")
			b.keys(token + "\r")
			b.press("Doctor")
			b.await("the page below the prefix", func() bool { return b.address() == "/ops/mesh/doctor" })
			b.open("/ops/mesh/docs/operating/runbook.md")
			b.press("Console")
			b.sees("Log out")
			b.open("/cart")
			b.sees("The shop got the cookies []")
			b.open("/ops/mesh/")
			b.press("Log out")
			b.sees("No token?")
			b.open("/ops/mesh/jobs")
			b.sees("No token?")
		})
		t.Run(name+" with its login", func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			rejecting(env)
			id := env.Write(receipt(1, 0))[0].Row.ID
			env.AwaitCount("failed", 1)
			s := serve(t, env, func(c *admin.Config) {
				c.Anonymous = false
				c.LoginURL = "/login?next={next}"
				c.LogoutURL = "/logout"
				c.Login = func(r *http.Request) (*admin.User, error) {
					if name := host.userOf(r); name != "" {
						return &admin.User{Name: name, Permissions: []string{"outbox:event:view", "outbox:event:replay", "outbox:audit:view"}}, nil
					}
					return nil, nil
				}
			})
			b := newTab(t, host.start(t, s.admin), desk)
			b.open("/ops/mesh/events/" + id)
			b.sees("You are not logged in")
			b.press("Log in")
			b.sees("Your account lacks outbox:event:skip")
			b.press("Replay")
			b.confirm("Replay")
			b.await("the audit entry", func() bool {
				return strings.Contains(eval[string](b, `fetch('/ops/mesh/api/v1/admin/outbox/audit').then((r) => r.text())`), `"actor":"ann"`)
			})
			b.open("/ops/mesh/audit")
			b.press("Log out")
			b.sees("The shop says goodbye")
			b.open("/ops/mesh/")
			b.sees("You are not logged in")
		})
	}
}
