package admin_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
)

const (
	clientSecret = "a client secret of the test"
	consoleURL   = "http://localhost"
)

type object = map[string]any

// A provider is an OpenID Connect provider that approves ann at once. It offers the scope groups.
type provider struct {
	url string

	idToken, accessToken object // claims besides the standard ones
	refusedScope         string
	foreignAccessKey     bool // another key signs the access token
	secretInBody         bool // the client may not use basic authentication
	codeError            string
}

func (p provider) start(t *testing.T) provider {
	public, key, _ := ed25519.GenerateKey(nil)
	encode := base64.RawURLEncoding.EncodeToString
	sign := func(key ed25519.PrivateKey, own, more object) string {
		claims := object{"iss": p.url, "sub": "17", "azp": "jetmesh", "preferred_username": "ann", "exp": time.Now().Add(time.Hour).Unix()}
		maps.Copy(claims, own)
		maps.Copy(claims, more)
		body, _ := json.Marshal(claims)
		text := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(body)
		return text + "." + encode(ed25519.Sign(key, []byte(text)))
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var answer object
		switch _, _, basic := r.BasicAuth(); {
		case r.URL.Path == "/authorize":
			back := url.Values{"state": {r.FormValue("state")}, "code": {r.FormValue("nonce")}}
			if p.refusedScope != "" && strings.Contains(r.FormValue("scope"), p.refusedScope) {
				back = url.Values{"state": back["state"], "error": {"invalid_scope"}}
			}
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+back.Encode(), http.StatusFound)
			return
		case r.URL.Path == "/keys":
			answer = object{"keys": []object{{"kty": "OKP", "crv": "Ed25519", "x": encode(public)}}}
		case r.URL.Path == "/userinfo":
			answer = object{"sub": "17"}
		case r.URL.Path != "/token":
			answer = object{
				"issuer": p.url, "authorization_endpoint": p.url + "/authorize", "token_endpoint": p.url + "/token", "jwks_uri": p.url + "/keys",
				"userinfo_endpoint": p.url + "/userinfo", "scopes_supported": []string{"groups"}, "id_token_signing_alg_values_supported": []string{"EdDSA"},
			}
		case basic == p.secretInBody:
			w.WriteHeader(http.StatusUnauthorized)
			answer = object{"error": "invalid_client"}
		case p.codeError != "":
			w.WriteHeader(http.StatusBadRequest)
			answer = object{"error": p.codeError}
		default:
			accessKey := key
			if p.foreignAccessKey {
				_, accessKey, _ = ed25519.GenerateKey(nil)
			}
			answer = object{
				"token_type": "Bearer", "access_token": sign(accessKey, object{"aud": "account"}, p.accessToken),
				"id_token": sign(key, object{"aud": "jetmesh", "nonce": r.FormValue("code")}, p.idToken),
			}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	p.url = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return p
}

func (p provider) configure(c *admin.Config) {
	c.ConsoleURL = consoleURL
	c.Groups = map[string][]string{"sre": {"operator"}}
	c.OIDC = admin.OIDC{Issuer: p.url, ClientID: "jetmesh", ClientSecret: clientSecret}
}

// logInAtProvider follows a login's redirects as a browser does. It returns the page where they end, and the session's header.
func (s *server) logInAtProvider() (page, session string) {
	s.t.Helper()
	page, cookies := consoleURL+"/auth/login?next=events", map[string]string{}
	for range 10 {
		if strings.HasPrefix(page, consoleURL+"/") && !strings.HasPrefix(page, consoleURL+"/auth/") {
			return strings.TrimPrefix(page, consoleURL), "Cookie: jetmesh_person=" + cookies["jetmesh_person"]
		}
		r, _ := http.NewRequestWithContext(s.t.Context(), "GET", strings.Replace(page, consoleURL+"/", s.base+"/", 1), nil)
		for name, value := range cookies {
			r.AddCookie(&http.Cookie{Name: name, Value: value})
		}
		got, err := asker.Transport.RoundTrip(r)
		if err != nil {
			s.t.Fatal(err)
		}
		got.Body.Close()
		for _, c := range got.Cookies() {
			cookies[c.Name] = c.Value
		}
		page = got.Header.Get("Location")
	}
	s.t.Fatalf("the login still redirects, to %s", page)
	return "", ""
}

func TestClientSecretAloneDoesNotMakeASession(t *testing.T) {
	t.Parallel()
	p := provider{idToken: object{"groups": "sre"}}.start(t)
	env := meshtest.New(t)
	keyless := func(c *admin.Config) { c.BackupKey = "" }
	one, two := serve(t, env, p.configure, keyless), serve(t, env, p.configure, keyless)
	stranger := serve(t, meshtest.New(t), p.configure, keyless) // has all the settings, but another NATS
	_, session := one.logInAtProvider()
	_, foreign := stranger.logInAtProvider()
	for what, c := range map[string]struct {
		s       *server
		session string
		want    int
	}{
		"another server of the mesh": {two, session, 200}, "the stranger's own": {stranger, foreign, 200}, "the stranger's": {one, foreign, 401},
	} {
		if r := c.s.raw("GET", base+"/me", "", []string{c.session}); r.status != c.want {
			t.Errorf("%s: got %v, want status %d", what, r, c.want)
		}
	}
}

func TestLoginAtAProviderRemovesTheTokensCookieBehindAProxy(t *testing.T) {
	t.Parallel()
	const console = "http://example.com/ops"
	s := serve(t, meshtest.New(t), provider{idToken: object{"groups": "sre"}}.start(t).configure, func(c *admin.Config) { c.ConsoleURL = console })
	jar, _ := cookiejar.New(nil)
	session, _ := url.Parse(console + base + "/session")
	jar.SetCookies(session, []*http.Cookie{{Name: "jetmesh_session", Value: s.token}})
	for page := console + "/auth/login"; page != console+"/"; {
		public, _ := url.Parse(page)
		r, _ := http.NewRequestWithContext(t.Context(), "GET", strings.Replace(page, console, s.base, 1), nil)
		for _, c := range jar.Cookies(public) {
			r.AddCookie(c)
		}
		got, err := asker.Transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		got.Body.Close()
		jar.SetCookies(public, got.Cookies())
		page = got.Header.Get("Location")
	}
	if left := jar.Cookies(session); len(left) != 1 || left[0].Name != "jetmesh_person" {
		t.Errorf("the API gets %d cookies, want only the person's", len(left))
	}
}

func TestLoginAtProvidersAsTheyComeOutOfTheBox(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sre, roles := object{"groups": "sre"}, object{"roles": []string{"sre"}}
	for what, c := range map[string]struct {
		provider     provider
		claim        string
		scopes       []string
		page, logged string
	}{
		"the client lacks the scope groups": {provider: provider{idToken: sre, refusedScope: "groups"}},
		"a chosen scope is refused":         {provider: provider{idToken: sre, refusedScope: "groups"}, scopes: []string{"groups"}, page: "#login=failed", logged: "invalid_scope"},
		"each attempt is refused":           {provider: provider{idToken: sre, refusedScope: "email"}, page: "#login=failed", logged: "invalid_scope"},
		"roles in the access token":         {provider: provider{accessToken: object{"realm_access": roles}}, claim: "realm_access.roles"},
		"the ID token's groups come first":  {provider: provider{idToken: object{"groups": "sales"}, accessToken: sre}, page: "#login=no_group"},
		"an access token of another key":    {provider: provider{accessToken: sre, foreignAccessKey: true}, page: "#login=no_group"},
		"another person's access token":     {provider: provider{accessToken: object{"groups": "sre", "sub": "18"}}, page: "#login=no_group"},
		"another client's access token":     {provider: provider{accessToken: object{"groups": "sre", "azp": "shop"}}, page: "#login=no_group"},
		"the secret in the body":            {provider: provider{idToken: sre, secretInBody: true}},
		"a refused code":                    {provider: provider{codeError: "invalid_grant"}, page: "#login=failed", logged: "invalid_grant"},
		"a refused code, secret in body":    {provider: provider{codeError: "invalid_grant", secretInBody: true}, page: "#login=failed", logged: "invalid_grant"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			var log lockedLog
			s := serve(t, meshtest.On(t, env.Pool, env.NC), c.provider.start(t).configure, func(cfg *admin.Config) {
				cfg.OIDC.GroupsClaim = c.claim
				cfg.OIDC.Scopes = c.scopes
				cfg.Logger = log.logger()
			})
			page, session := s.logInAtProvider()
			if page != "/events"+c.page || !strings.Contains(log.String(), c.logged) {
				t.Errorf("the login ends at %s with the log %s; want /events%s and %q", page, &log, c.page, c.logged)
			}
			if r := s.raw("GET", base+"/me", "", []string{session}); (r.status == 200) != (c.page == "") {
				t.Errorf("the session gives %v", r)
			}
		})
	}
}

type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) logger() zerolog.Logger { return zerolog.New(l).Level(zerolog.WarnLevel) }

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
