//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

// cookieLogin is a host's login, whose cookie is the user's key.
func cookieLogin(r *http.Request) (*admin.User, error) {
	cookie, err := r.Cookie("user")
	if err != nil {
		return nil, nil
	}
	if cookie.Value == "broken" {
		return nil, errors.New("the session store at s3cr3t is down")
	}
	return map[string]*admin.User{
		"ann":      {Name: "ann", Permissions: []string{"*"}},
		"bob":      {ID: "1", Name: "bob", Permissions: []string{"outbox:event:view", "outbox:event:replay"}},
		"otherbob": {ID: "2", Name: "bob", Permissions: []string{"outbox:event:view", "outbox:event:replay"}},
		"guest":    {Name: "guest"},
		"acme":     {Name: "eve", Permissions: []string{"*"}, Tenant: &admin.Tenant{Name: "acme"}},
		"nameless": {Permissions: []string{"*"}},
	}[cookie.Value], nil
}

func newAdmin(t *testing.T, env *meshtest.Env, cfg admin.Config) *admin.Admin {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	cfg.DB = env.Pool
	cfg.Mesh = m
	cfg.BackupKey = meshtest.BackupKey
	a, err := admin.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestHostsLoginNamesTheUser(t *testing.T) {
	t.Parallel()
	inEachHost(t, func(c *admin.Config) {
		c.Login = cookieLogin
		c.LoginURL = "/login"
		c.LogoutURL = "/logout"
	}, func(t *testing.T, s *server) {
		as := func(user, method, path, body string, headers ...string) reply {
			t.Helper()
			return s.raw(method, base+path, body, append(headers, "Cookie: user="+user))
		}
		if got := s.wants(as("nobody", "GET", "/me", ""), 401, "not logged in").header.Get("Jetmesh-Login"); got != "/login" {
			t.Errorf("Jetmesh-Login is %q, want /login", got)
		}
		s.wants(as("ann", "GET", "/me", "", "Authorization: Bearer the-hosts-own"), 200, `"logoutUrl":"/logout"`)
		s.wants(as("ann", "GET", "/me", "", "Authorization: Bearer "+s.token), 200, `"name":"root"`)
		s.wants(as("ann", "GET", "/me", "", "Authorization: Bearer mesh_wrong"), 401, "unknown")
		s.wants(as("ann", "GET", "/me", "", "Sec-Fetch-Site: cross-site"), 401, "")
		s.wants(as("ann", "POST", "/events/replay-batch", replayAll, "Sec-Fetch-Site: same-site"), 403, "cross-site")
		s.wants(as("guest", "GET", "/me", ""), 200, `"permissions":[]`)
		s.wants(as("guest", "GET", "/events", ""), 403, "your account lacks the permission outbox:event:view")
		s.wants(as("acme", "GET", "/events", ""), 403, "its tenant")
		s.wants(as("acme", "GET", "/me", ""), 200, `"tenant":"acme"`)
		s.wants(as("acme", "GET", "/webhook-endpoints", ""), 200, "")
		s.wants(as("nameless", "GET", "/me", ""), 500, "could not be checked")
		if r := s.wants(as("broken", "GET", "/me", ""), 500, "could not be checked"); strings.Contains(r.String(), "s3cr3t") {
			t.Errorf("the response %s shows the host's error", r)
		}

		// Two users of one name share neither idempotency keys nor jobs.
		start := func(user string) (job client.Job) {
			t.Helper()
			r := s.wants(as(user, "POST", "/events/replay-batch", replayAll, "Idempotency-Key: k"), 202, "")
			if err := json.Unmarshal(r.body, &job); err != nil {
				t.Fatal(err)
			}
			return job
		}
		first, again, other := start("bob"), start("bob"), start("otherbob")
		if first.Id != again.Id || first.Id == other.Id {
			t.Errorf("the jobs are %s, %s and %s, want only the first two equal", first.Id, again.Id, other.Id)
		}
		s.wants(as("otherbob", "POST", "/jobs/"+first.Id+"/cancel", "{}"), 403, "lacks")
		if r := as("bob", "POST", "/jobs/"+first.Id+"/cancel", "{}"); r.status != 200 && r.status != 409 {
			t.Errorf("cancelling the own job gave %s, want 200, or 409 if it has finished", r)
		}

		var log struct{ Items []client.AuditEntry }
		if err := json.Unmarshal(as("ann", "GET", "/audit?actor=bob", "").body, &log); err != nil || len(log.Items) == 0 {
			t.Fatalf("the audit log has %+v (%v), want bob's entries", log, err)
		}
		if e := log.Items[0]; e.TokenId != "" || e.Remote != "127.0.0.1" {
			t.Errorf("the entry is %+v, want 127.0.0.1 and no token", e)
		}
	})
}

func TestHandlerStreamsExports(t *testing.T) {
	t.Parallel()
	inEachHost(t, func(*admin.Config) {}, func(t *testing.T, s *server) {
		for range 25 { // three pages
			s.wants(s.ask("POST", base+"/events", `{"consumer":"mail","eventType":"sent","aggregateType":"order","aggregateId":"1","payload":{}}`), 201, "")
		}
		const path = base + "/events/export?format=jsonl&payloads=true"
		token := []string{"Authorization: Bearer " + s.token}
		for range 5 { // more than may run at once, so an export that is not closed would show
			s.raw("HEAD", path, "", token)
			if r := s.raw("GET", path, "", token); strings.Count(string(r.body), "\n") != 25 || r.header.Get("Content-Length") != "" {
				t.Fatalf("got %.300s with %v, want a stream of 25 lines", r, r.header)
			}
		}
	})
}

// A leavingClient fails each write.
type leavingClient struct{ http.ResponseWriter }

func (leavingClient) Write([]byte) (int, error) { return 0, net.ErrClosed }

func TestHandlerCopesWithItsClients(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	h := s.admin.Handler(prefix)
	request := func(method, path string, body io.Reader) *http.Request {
		r := httptest.NewRequest(method, "https://localhost"+path, body)
		r.Header.Set("Authorization", "Bearer "+s.token)
		r.Header.Set("Content-Type", "application/json")
		return r
	}
	do := func(r *http.Request) reply {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return reply{status: w.Code, header: w.Header(), body: w.Body.Bytes()}
	}

	endless := struct{ io.Reader }{strings.NewReader(strings.Repeat(" ", 16<<20))} // hides the length
	s.wants(do(request("POST", prefix+base+"/events", endless)), 413, "too large")
	s.wants(do(request("GET", base+"/me", nil)), 404, "without http.StripPrefix")
	if got := do(request("GET", prefix+"?a=b", nil)).header.Get("Location"); got != prefix+"/?a=b" {
		t.Errorf("the prefix redirects to %q, want %s/?a=b", got, prefix)
	}
	if got := do(request("POST", prefix+base+"/session", nil)).header.Get("Set-Cookie"); !strings.Contains(got, "secure") {
		t.Errorf("the cookie over TLS is %q, want a secure one", got)
	}

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	r := request("POST", prefix+base+"/events/replay-batch", strings.NewReader(replayAll)).WithContext(gone)
	r.RemoteAddr = "192.0.2.7" // as middleware for X-Forwarded-For sets it
	s.wants(do(r), 202, "")
	s.wants(do(request("GET", prefix+base+"/audit", nil)), 200, `"remote":"192.0.2.7"`)

	for range 5 { // more than may run at once
		func() {
			defer func() {
				if got := recover(); got != http.ErrAbortHandler {
					t.Errorf("an interrupted export ended with %v, want ErrAbortHandler", got)
				}
			}()
			h.ServeHTTP(leavingClient{httptest.NewRecorder()}, request("GET", prefix+base+"/audit/export?format=csv", nil))
		}()
	}
}

func TestHandlerNeedsRunAndRefusesAnonymous(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	a, anonymous := newAdmin(t, env, admin.Config{}), newAdmin(t, env, admin.Config{Anonymous: true})
	s := &server{t: t, base: hosts["net/http"](t, a) + prefix}
	s.wants(s.raw("GET", "/", "", nil), 503, "Admin.Run")
	stop := env.Run("admin", a.Run)
	meshtest.Await(t, "the console", func() bool { return s.raw("GET", "/", "", nil).status == 200 })
	stop()
	s.wants(s.raw("GET", base+"/me", "", nil), 503, "Admin.Run")

	env.Run("anonymous admin", anonymous.Run)
	for _, start := range hosts {
		s.base = start(t, anonymous) + prefix
		s.wants(s.raw("GET", base+"/me", "", nil), 403, "Config.Anonymous")
	}
}
