package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/problem"
)

// headerLogin tells the console, in a 401, to show the host's login instead of the token form. Its value is the
// login's URL, or "none".
const headerLogin = "Jetmesh-Login"

// A Login is the host's own login. It applies to requests through a [Mount] that carry no token.
type Login struct {
	Identify func(*http.Request) (*access.Person, error) // returns nil if nobody is logged in
	URL      string
}

// identifyPerson sets the actor to the person whom the host's login names.
func (x *exchange) identifyPerson(ctx context.Context, r *http.Request) *problem.Problem {
	login := x.s.Cfg.Login
	var person *access.Person
	var err error
	if sameSite(x.c) { // a browser sends the host's cookies with other sites' requests too
		deadline, _ := ctx.Deadline()
		withValues, cancel := context.WithDeadline(context.WithoutCancel(r.Context()), deadline)
		defer cancel()
		person, err = login.Identify(r.WithContext(withValues))
	}
	if err == nil && person == nil {
		return problem.New(401, problem.CodeNoToken, "you are not logged in: log in, or send a token from an operator").
			WithHeader(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh"`).WithHeader(headerLogin, cmp.Or(login.URL, "none"))
	}
	if err == nil {
		x.actor, err = person.Actor(x.op.Permission)
	}
	if err != nil { // the host's error is only logged, because the caller is not authenticated
		p := problem.New(500, problem.CodeInternal, "the login could not be checked; search the server's log for this request id")
		p.Cause = fmt.Errorf("admin: Config.Login: %w", err)
		return p
	}
	return nil
}
