package oidclogin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/access"
)

// The flow is tested against a real provider in tools/dev/consoletest.

const console = "https://example.com/mesh"

func meshKey(key string) func(context.Context) []byte {
	return func(context.Context) []byte { return []byte(key) }
}

// offline returns a Login without a provider and without NATS.
func offline(t *testing.T, change func(*Config)) *Login {
	t.Helper()
	cfg := Config{
		Issuer: "https://id.example.com", ClientID: "jetmesh", ClientSecret: "a secret/of 24 bytes....", ConsoleURL: console,
		Groups: access.NewGroups(map[string][]string{"sre": {"admin"}}), MeshKey: meshKey("1"),
	}
	change(&cfg)
	u, _ := url.Parse(cfg.ConsoleURL)
	return &Login{cfg: cfg, console: u, provider: newProvider(cfg), logouts: &logouts{}, now: time.Now}
}

func TestReturnAddressStaysInsideTheConsole(t *testing.T) {
	l := offline(t, func(*Config) {})
	for _, next := range []string{"", "events/17?status=failed&q=a%20b..c:d", "find?q=https://example.org/", "topics/order.placed"} {
		if got := l.page(next); got != console+"/"+next {
			t.Errorf("%q leads to %s, want that page", next, got)
		}
	}
	for _, next := range []string{
		"//example.org", "https://example.org", `\example.org`, "/shop", "../shop", "%2e%2E/shop", "a/../../shop", ".\t./shop", "%",
		"a\r\nSet-Cookie: a=b", "auth/login", "api/v1/admin/outbox/me", strings.Repeat("a", maxNext+1),
	} {
		if got := l.page(next); got != console+"/" {
			t.Errorf("%.40q leads to %.80s, want the overview", next, got)
		}
	}
}

func TestSessionNeedsTheSameSettingsAndExpires(t *testing.T) {
	l := offline(t, func(*Config) {})
	s := session{ID: "1", Name: "ann", Groups: l.cfg.Groups.Keys([]string{"sre"}), Expires: time.Now().Add(time.Hour)}
	aead, err := l.cipher(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cookie := seal(aead, SessionCookie, s)
	remapped := offline(t, func(c *Config) { c.Groups = access.NewGroups(map[string][]string{"sre": {access.ViewSagas}}) })
	if p := remapped.Person(t.Context(), cookie); p == nil || !slices.Equal(p.Permissions, []string{access.ViewSagas}) {
		t.Errorf("after the mapping changed the person is %+v, want only %s", p, access.ViewSagas)
	}
	for what, change := range map[string]func(*Config){
		"secret": func(c *Config) { c.ClientSecret += "2" }, "backup key": func(c *Config) { c.BackupKey = "2" },
		"console": func(c *Config) { c.ConsoleURL += "2" }, "mesh": func(c *Config) { c.Prefix = "2" },
		"groups claim": func(c *Config) { c.GroupsClaim = "2" }, "mesh key": func(c *Config) { c.MeshKey = meshKey("2") },
	} {
		if p := offline(t, change).Person(t.Context(), cookie); p != nil {
			t.Errorf("a server with another %s accepts %+v", what, p)
		}
	}
	for _, wrong := range []string{"", "a", cookie[:len(cookie)-4], seal(aead, attemptCookie, s)} {
		if p := l.Person(t.Context(), wrong); p != nil {
			t.Errorf("the cookie %q names %+v, want nobody", wrong, p)
		}
	}
	l.now = func() time.Time { return s.Expires }
	if p := l.Person(t.Context(), cookie); p != nil {
		t.Errorf("an expired session names %+v, want nobody", p)
	}
	if c := l.cookie(SessionCookie, cookie, time.Hour); !c.Secure || !c.HttpOnly || c.Path != "/mesh/" {
		t.Errorf("got %s, want Secure, HttpOnly and the console's path", c)
	}
}

func TestOnlyABackupKeyReplacesTheKeyInNATS(t *testing.T) {
	for key, want := range map[string]error{"": errNoKey, "1": nil} {
		if _, err := offline(t, func(c *Config) {
			c.BackupKey = key
			c.MeshKey = meshKey("")
		}).cipher(t.Context()); !errors.Is(err, want) {
			t.Errorf("with the backup key %q: got %v, want %v", key, err, want)
		}
	}
}

func TestClaimsOfCommonProviders(t *testing.T) {
	for _, c := range []struct{ claim, token, want string }{
		{"groups", `{"email":"ann@example.com","email_verified":true,"groups":["a",1,"b"]}`, "ann@example.com [a b]"},
		{"groups", `{"email":"boss@example.com","preferred_username":"eve"}`, "eve []"},
		{"groups", `{"email":"boss@example.com","email_verified":[]}`, "17 []"},
		{"groups", `{"email":"Boss@example.com","email_verified":false,"preferred_username":"boss@example.com"}`, "17 []"},
		{"groups", `{"email":"boss@example.com","email_verified":false,"preferred_username":"a\nn","groups":"a"}`, "a n [a]"},
		{"realm_access.roles", `{"realm_access":{"roles":["a"]}}`, "17 [a]"},
		{"https://example.com/groups", `{"https://example.com/groups":["a"]}`, "17 [a]"},
		{"roles", `{"roles":{"b":{},"a":{}}}`, "17 [a b]"},
		{"a.b.c", `{"a":1}`, "17 []"},
		{"groups", `{"_claim_names":{"groups":"src1"}}`, "17 is in too many groups"},
	} {
		var parsed claims
		if err := json.Unmarshal([]byte(c.token), &parsed); err != nil {
			t.Fatal(err)
		}
		who, err := parsed.identity("17", c.claim)
		if got := fmt.Sprint(who.name, " ", who.groups, err); !strings.Contains(got, c.want) {
			t.Errorf("%s in %s gives %q, want %q", c.claim, c.token, got, c.want)
		}
	}
}

func TestAnAddressKeepsItsOwnVerification(t *testing.T) {
	for _, c := range []struct {
		token, userinfo claims
		want            string
	}{
		{claims{"email_verified": true}, claims{"email": "boss"}, ""},
		{claims{"email": "boss"}, claims{"email_verified": true}, ""},
		{claims{"email": "boss"}, claims{"email": "eve", "email_verified": true}, "eve"},
	} {
		c.token.merge(c.userinfo)
		if c.token.name() != c.want {
			t.Errorf("with userinfo %v the name is %q, want %q", c.userinfo, c.token.name(), c.want)
		}
	}
}

func TestAFailedExchangeLogsNeitherCodeNorVerifier(t *testing.T) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `{"issuer":"http://%s","token_endpoint":"http://%[1]s/token"}`, r.Host)
			return
		}
		http.Error(w, "bad "+r.FormValue("code")+" "+r.FormValue("code_verifier"), http.StatusBadRequest)
	}))
	defer echo.Close()
	var log strings.Builder
	l := offline(t, func(c *Config) {
		c.Issuer = echo.URL
		c.Logger = zerolog.New(&log)
	})
	cookie := l.Begin(t.Context(), nil).Cookies[0]
	query := url.Values{"state": {strings.TrimPrefix(cookie.Name, attemptCookie)}, "code": {"hush"}}
	r := l.Finish(t.Context(), query, func(string) string { return cookie.Value })
	if r.Failure != Failed || !strings.Contains(log.String(), "bad xxxxx xxxxx") {
		t.Errorf("got %q and the log %s, want a failure without secrets", r.Failure, &log)
	}
}

func TestErrorsDoNotQuoteTheClientSecret(t *testing.T) {
	l := offline(t, func(*Config) {})
	err := l.provider.safe(errors.New("bad " + l.cfg.ClientSecret + " in " + url.QueryEscape(l.cfg.ClientSecret)))
	if want := "bad xxxxx in xxxxx"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
