//go:build full

package consoletest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

const clientSecret = "the console's client secret"

// groupsOf lists the provider's users. Only userinfo tells bob's groups.
func groupsOf(user string) []string {
	switch user {
	case "ann":
		var groups []string
		for i := range 2000 {
			groups = append(groups, fmt.Sprintf("department-%d", i))
		}
		return append(groups, "sre")
	case "bob":
		return []string{"dev"}
	case "mia":
		return []string{"sales", "mail-team", "sms-readers"}
	}
	return []string{"sales"}
}

// A provider is a real OpenID Connect provider. Its host is localhost, which is another site than the console's
// 127.0.0.1.
type provider struct {
	issuer string
	down   atomic.Bool
}

func startProvider(t *testing.T, consoleURL string) *provider {
	t.Helper()
	p, mux := new(provider), http.NewServeMux()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.down.Load() {
			http.Error(w, "maintenance", http.StatusServiceUnavailable)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	p.issuer = "http://" + strings.Replace(s.Listener.Addr().String(), "127.0.0.1", "localhost", 1)
	clients := map[string]*storage.Client{"jetmesh": storage.WebClient("jetmesh", clientSecret, consoleURL+"/auth/callback")}
	store := directory{storage.NewStorageWithClients(users{}, clients)}
	handler, err := op.NewProvider(&op.Config{CryptoKey: [32]byte{1}, CodeMethodS256: true}, store, op.StaticIssuer(p.issuer), op.WithAllowInsecure())
	if err != nil {
		t.Fatal(err)
	}
	mux.Handle("/", handler)
	mux.HandleFunc("/login/username", func(w http.ResponseWriter, r *http.Request) {
		id, user := r.FormValue("authRequestID"), r.FormValue("user")
		if user == "" {
			fmt.Fprintf(w, `<!doctype html><link rel="icon" href="data:,"><main><p>Who are you?<p><a href="?authRequestID=%[1]s&user=ann">I am ann</a>
				<p><a href="?authRequestID=%[1]s&user=eve">I am eve</a></main>`, id)
			return
		}
		if err := store.CheckUsernamePassword(user, "", id); err != nil {
			t.Error(err)
		}
		http.Redirect(w, r, op.AuthCallbackURL(handler)(op.ContextWithIssuer(r.Context(), p.issuer), id), http.StatusFound)
	})
	s.Start()
	return p
}

// users accepts every name, without a password.
type users struct{}

func (users) ExampleClientID() string                       { return "service" }
func (u users) GetUserByUsername(name string) *storage.User { return u.GetUserByID(name) }
func (users) GetUserByID(id string) *storage.User {
	return &storage.User{ID: id, Username: id, Email: id + "@example.com", EmailVerified: true}
}

// A directory adds the claim company.teams.
type directory struct{ *storage.Storage }

func (d directory) SetUserinfoFromRequest(ctx context.Context, info *oidc.UserInfo, r op.IDTokenRequest, scopes []string) error {
	if r.GetSubject() != "bob" {
		info.AppendClaims("company", map[string]any{"teams": groupsOf(r.GetSubject())})
	}
	return d.Storage.SetUserinfoFromRequest(ctx, info, r, scopes)
}

func (d directory) SetUserinfoFromToken(ctx context.Context, info *oidc.UserInfo, token, subject, origin string) error {
	if subject == "bob" {
		info.AppendClaims("company", map[string]any{"teams": groupsOf(subject)})
	}
	return d.Storage.SetUserinfoFromToken(ctx, info, token, subject, origin)
}
