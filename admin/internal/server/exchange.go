package server

import (
	"context"
	"fmt"
	"net/url"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/spec"
	"jetmesh/internal/text/input"
	"jetmesh/mesh"
)

// maxActionBody is the body size limit, in bytes, of operations that take no payload.
const maxActionBody = 1 << 20

// An exchange holds the state of one request while it is handled.
type exchange struct {
	s             *Server
	c             *fiber.Ctx
	op            *spec.Operation // nil if the request matches no API operation
	inAll         route           // set if the request is for all outboxes
	pathValues    map[string]string
	requestID     string
	actor         access.Actor
	authenticated bool
	body          []byte
	reserved      int64           // bytes that this request holds of bodyBudget
	outbox        bucket.OutboxID // set if the operation uses the outbox's tables and has an Idempotency-Key
	incomplete    bool            // an outbox has not done its part of the action
	moved         handler.Move
}

// serve handles every API request. It applies the concurrency limit and the timeout, recovers panics, and records
// metrics.
func (s *Server) serve(c *fiber.Ctx) (err error) {
	began := time.Now()
	x := &exchange{s: s, c: c, requestID: setCommonHeaders(c)}
	defer func() {
		if v := recover(); v != nil {
			s.log.Error().Str("request_id", x.requestID).Str("panic", fmt.Sprint(v)).Bytes("stack", debug.Stack()).Msg("an operation panicked")
			err = x.fail(problem.New(500, problem.CodeInternal, "internal error; search the server's log for this request id"))
		}
		s.metrics.observe(x.op, c.Response().StatusCode(), time.Since(began))
	}()
	select {
	case s.inFlight <- struct{}{}:
		defer func() { <-s.inFlight }()
	default:
		return x.fail(tooManyRequests(cap(s.inFlight)))
	}
	timeout := s.Cfg.RequestTimeout
	if caller := callerOf(c); caller != nil && caller.Timeout > 0 {
		timeout = min(timeout, caller.Timeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer x.release()
	return x.run(ctx)
}

func tooManyRequests(limit int) *problem.Problem {
	return problem.New(429, problem.CodeTooMany, fmt.Sprintf("%d requests are in progress: wait, and try again", limit)).WithHeader(fiber.HeaderRetryAfter, "1")
}

func (x *exchange) run(ctx context.Context) error {
	method, path := x.c.Method(), x.c.Path(escapeTracedID(x.c.Path()))
	if method == fiber.MethodHead { // treat HEAD as GET: the HTTP server omits the body
		method = fiber.MethodGet
	}
	if path == "/openapi.json" && method == fiber.MethodGet {
		return x.c.Next()
	}
	var methods []string
	x.op, x.pathValues, methods = x.s.Cfg.Spec.Match(method, path)
	if x.op == nil {
		if path == "/openapi.json" {
			methods = []string{fiber.MethodGet}
		}
		if slices.Contains(methods, fiber.MethodGet) {
			methods = append(methods, fiber.MethodHead)
		}
		if len(methods) > 0 {
			return x.fail(problem.New(405, problem.CodeMethod, "the path allows "+strings.Join(methods, " and ")+" alone").WithHeader(fiber.HeaderAllow, strings.Join(methods, ", ")))
		}
		return x.fail(problem.New(404, problem.CodeNoPath, "there is no such path: GET /openapi.json lists them"))
	}
	x.body = x.c.Request().Body()                          // read the raw body, because Ctx.Body would decompress it
	if text, wrong := input.Decode(x.body); wrong == nil { // otherwise it is no JSON either, and is refused later
		x.body = text
	}
	x.canonicalPath()
	var other *client.OutboxInfo
	p := x.admit(ctx)
	if p == nil {
		other, p = x.chooseOutbox(ctx)
	}
	if p != nil {
		if x.op.ReadOnly {
			return x.fail(p)
		}
		e := x.auditEntry(audit.OutcomeRefused, p.Status, p.Code)
		note := x.s.deps.Audit.Write
		if !x.authenticated {
			note = x.s.Refusals.Record
		}
		if err := note(ctx, e); err != nil {
			p.WithHeader(headerAudit, "missing")
		}
		return x.fail(p)
	}
	x.actor.Address = x.c.Context().RemoteIP().String()
	ctx = withTraceContext(access.WithActor(ctx, x.actor), x.c.Get("traceparent"), x.c.Get("tracestate"))
	if other != nil {
		return x.forward(ctx, *other)
	}
	if x.op.ReadOnly {
		return x.perform(ctx)
	}
	if audit.IsSession(x.op.ID) {
		return x.session(ctx)
	}
	return x.runAction(ctx)
}

// canonicalPath normalizes the id in the path, so that authorization, the audit log and the handler all see the same
// id.
func (x *exchange) canonicalPath() {
	if strings.Contains(x.op.Path, "/trace/") || strings.Contains(x.op.Path, "/webhook-event-types/") { // these ids are the user's text, not UUIDs
		return
	}
	if text, err := url.PathUnescape(x.pathValues["id"]); err == nil && input.ID(text) != text {
		x.pathValues["id"] = input.ID(text)
	}
}

// admit checks the request's host, origin, token, size and schemas. It returns nil if the request may proceed.
func (x *exchange) admit(ctx context.Context) *problem.Problem {
	if !x.s.hostAllowed(string(x.c.Context().Host())) {
		return unknownHostProblem()
	}
	if x.op.Method != fiber.MethodGet && !sameSite(x.c) {
		return problem.New(403, problem.CodeCrossSite, "cross-site requests are not allowed")
	}
	if p := x.authenticate(ctx); p != nil {
		return p
	}
	if len(x.body) > maxActionBody && len(x.op.RawFields) == 0 {
		return problem.New(413, problem.CodeTooLarge, fmt.Sprintf("the body must have at most %d bytes", maxActionBody))
	}
	if p := x.reserve(ctx); p != nil {
		return p
	}
	return x.op.Validate(spec.Request{
		Path: x.pathValues, Query: string(x.c.Request().URI().QueryString()), Body: x.body,
		Headers: func(name string) (values []string) {
			for _, v := range x.c.Request().Header.PeekAll(name) {
				values = append(values, string(v))
			}
			if name == idempotency.Header && len(values) == 1 {
				values[0] = unquoteKey(values[0])
			}
			return values
		},
		ContentType: x.c.Get(fiber.HeaderContentType), ContentEncoding: x.c.Get(fiber.HeaderContentEncoding),
	})
}

// perform calls the operation's handler and writes the response.
func (x *exchange) perform(ctx context.Context) error {
	do := x.inAll
	if do == nil {
		do = x.s.Operations[x.op.ID]
	}
	done, err := do(ctx, x)
	if err != nil {
		return x.fail(problem.Of(err))
	}
	x.incomplete = done.Incomplete
	x.moved = done.Moved
	done.Body = x.actor.Redact(done.Body)
	return x.write(done)
}

// withTraceContext passes the request's trace on to the records that it creates. An invalid traceparent is ignored.
func withTraceContext(ctx context.Context, parent, state string) context.Context {
	e := mesh.Event{TraceParent: parent, TraceState: state}
	span, ok := e.SpanContext()
	if !ok {
		return ctx
	}
	e.TraceID = span.TraceID().String()
	return e.TraceContext(ctx)
}

// parameters returns the request's path, query and header parameters as one JSON object.
func (x *exchange) parameters() ([]byte, error) {
	return x.op.ParameterJSON(x.pathValues, string(x.c.Request().URI().QueryString()), func(name string) string { return x.c.Get(name) })
}
