package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/spec"
)

// forwardMargin lets another outbox's own timeout, which names the slow server, arrive before this server's.
const forwardMargin = 2 * time.Second

// forwardedHeaders are the request headers that an operation reads. Credentials are not among them.
var forwardedHeaders = []string{fiber.HeaderContentType, fiber.HeaderIfMatch, idempotency.Header, "Traceparent", "Tracestate"}

// chooseOutbox applies the parameter outbox to an admitted request. It returns the outbox if that is another.
func (x *exchange) chooseOutbox(ctx context.Context) (other *client.OutboxInfo, p *problem.Problem) {
	name := x.c.Query(spec.OutboxParameter)
	switch {
	case name == "":
		if x.actor.Tenant() != nil && callerOf(x.c) == nil && len(x.s.deps.OtherOutboxes()) > 0 {
			x.inAll = x.s.inAllOutboxes[x.op.ID] // a tenant cannot choose
		}
		return nil, nil
	case x.actor.Tenant() != nil:
		return nil, problem.New(403, problem.CodeDenied, "the token is limited to the webhook endpoints of its tenant, and cannot choose an outbox")
	case name == client.AllOutboxes:
		x.inAll = x.s.inAllOutboxes[x.op.ID]
		if x.inAll == nil {
			const reason = "must be the name of one outbox for this operation"
			return nil, problem.New(422, problem.CodeInvalid, "outbox "+reason).WithField("outbox", reason)
		}
		return nil, nil
	}
	o, err := x.s.deps.Peers.Find(ctx, name)
	if err != nil {
		return nil, problem.Of(err)
	}
	x.limitDeadLetters(o.Name)
	if !o.Own {
		return &o, nil
	}
	// An Idempotency-Key must find the same request, whichever server it is sent to.
	x.c.Request().URI().SetQueryString(x.peerRequest().Query.Encode())
	return nil, nil
}

// peerRequest returns the request as another outbox gets it.
func (x *exchange) peerRequest() peers.Request {
	r := peers.Request{Method: x.op.Method, Path: strings.TrimPrefix(x.c.Path(), peers.BasePath), Header: http.Header{}, Body: x.body}
	r.Query, _ = url.ParseQuery(string(x.c.Request().URI().QueryString())) // validation has read the query
	r.Query.Del(spec.OutboxParameter)
	for _, name := range forwardedHeaders {
		if value := x.c.Get(name); value != "" {
			r.Header.Set(name, value)
		}
	}
	return r
}

// forward passes the request to another outbox, whose server writes the audit log, and passes its response back.
func (x *exchange) forward(ctx context.Context, o client.OutboxInfo) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.s.Cfg.RequestTimeout+forwardMargin)
	defer cancel()
	response, failed := x.s.deps.Peers.Open(ctx, o, x.peerRequest())
	if response == nil {
		p := problem.Of(failed.Err())
		if failed.MayHaveRun && !x.op.ReadOnly {
			p.Detail += "; the action may have run: see the audit log, or repeat it with the same Idempotency-Key"
		}
		return x.fail(p)
	}
	if response.ContentLength < 0 {
		var body io.ReadCloser = response.Body
		if hostedOf(x.c) == nil { // a Mount sets its own deadlines
			body = deadlineBody{body, x.c.Context().Conn().SetWriteDeadline}
		}
		x.c.Context().SetBodyStream(body, -1)
	} else {
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			return x.fail(problem.New(503, problem.CodeUnavailable, fmt.Sprintf("the response of outbox %s was cut off: try again", o.Name)))
		}
		x.c.Response().SetBodyRaw(body)
	}
	copyHeader(response.Header, x.c.Set, x.c.Response().Header.Add)
	if location := response.Header.Get(fiber.HeaderLocation); location != "" {
		x.c.Location(location + "?" + url.Values{spec.OutboxParameter: {o.Name}}.Encode())
	}
	x.c.Status(response.StatusCode)
	return nil
}

// peerHandler returns the function that runs the requests of admin servers, this one's among them.
func (s *Server) peerHandler() peers.Handler {
	app := s.newApp()
	app.Use(s.serve)
	m := &Mount{s: s, handle: app.Handler()}
	return func(caller peers.Caller, r peers.Request) *http.Response {
		h := &hostedRequest{mount: m, caller: &caller}
		if running := s.running.Load(); running != nil {
			h.stopped = (*running).Done()
		}
		c := newRequestContext(h, r.Method, "localhost", caller.Address, r.Header)
		c.URI().SetPath(peers.BasePath + r.Path)
		c.URI().SetQueryString(r.Query.Encode())
		c.Request.SetBodyRaw(bytes.Clone(r.Body))
		if len(r.Body) > 0 && r.Header.Get(fiber.HeaderContentType) == "" {
			c.Request.Header.SetContentType(fiber.MIMEApplicationJSON)
		}
		m.handle(c)
		return m.response(&c.Response)
	}
}

// callerOf returns nil unless an admin server has sent the request.
func callerOf(c *fiber.Ctx) *peers.Caller {
	if h := hostedOf(c); h != nil {
		return h.caller
	}
	return nil
}

// identifyCaller sets the actor to the one for whom an admin server asks.
func (x *exchange) identifyCaller(ctx context.Context, caller *peers.Caller) *problem.Problem {
	actor := access.Actor{Name: caller.Name, Person: caller.Person, Permission: x.op.Permission}
	switch {
	case caller.TokenID != "":
		token, err := x.s.deps.Tokens.Confirm(ctx, caller.TokenID)
		if errors.Is(err, access.ErrInvalidToken) {
			return problem.New(403, problem.CodeDenied, problem.Message(err))
		}
		if err != nil {
			return problem.Of(err)
		}
		actor.TokenID = token.ID
		actor.Token = token
	case caller.Person == nil && !x.s.Cfg.Anonymous:
		return problem.New(403, problem.CodeDenied, "this outbox needs a token or a login, and the asking server has neither")
	}
	for _, field := range caller.HiddenFields {
		if !slices.Contains(x.s.deps.Console.HiddenFields, field) {
			actor.HiddenFields = append(actor.HiddenFields, field)
		}
	}
	x.actor = actor
	return nil
}
