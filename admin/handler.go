package admin

import (
	"net/http"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/server"
)

// Handler returns the API and the console for your own server, below a prefix such as "/mesh":
//
//	mux.Handle("/mesh/", a.Handler("/mesh"))
//
// The prefix is the path that browsers see, so do not strip it. Callers need a token, or a login that [Config].Login
// accepts. The handler answers 503 unless [Admin.Run] is running, and 403 if Config.Anonymous is set. It refuses
// changes from another origin, and host names that are not in Config.Hosts. It serves neither metrics nor probes; see
// [Admin.Collector]. Handler panics if the prefix is not a plain path.
func (a *Admin) Handler(prefix string) http.Handler { return a.mount(prefix) }

// FiberHandler is [Admin.Handler] for a Fiber app. The prefix is the whole path, also in a group:
//
//	app.Use("/mesh", a.FiberHandler("/mesh"))
func (a *Admin) FiberHandler(prefix string) fiber.Handler { return a.mount(prefix).ServeFiber }

func (a *Admin) mount(prefix string) *server.Mount {
	m, err := a.server.Mount(prefix)
	if err != nil {
		panic(err)
	}
	return m
}

// A User is a person whom your own login has authenticated. See [Config].Login.
type User struct {
	// ID identifies the owner of jobs and idempotency keys; default Name. Set it if names can change or repeat.
	ID string
	// Name appears in the console and the audit log. It is required.
	Name string
	// Permissions holds names from [Permissions], the sets "viewer", "operator" and "admin", or "*" for all.
	// "operator@mail" limits a set or a permission to one subscriber.
	Permissions []string
	// Tenant limits the user to one customer's webhook endpoints. Permissions is then ignored.
	Tenant *Tenant
}

// login converts the login settings for the server. It returns nil if the host has no login.
func (cfg *Config) login() *server.Login {
	identify := cfg.Login
	if identify == nil {
		return nil
	}
	return &server.Login{URL: cfg.LoginURL, Identify: func(r *http.Request) (*access.Person, error) {
		u, err := identify(r)
		if u == nil || err != nil {
			return nil, err
		}
		return &access.Person{ID: u.ID, Name: u.Name, Permissions: access.Expand(u.Permissions), Tenant: (*access.Tenant)(u.Tenant)}, nil
	}}
}
