package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/google/uuid"

	"jetmesh/internal/input"
	"jetmesh/mesh"
)

// maxActionBody is the largest body of operations that take no payload.
const maxActionBody = 1 << 20

// An exchange is one request on its way to its answer.
type exchange struct {
	a         *Admin
	c         *fiber.Ctx
	op        *operation // nil if the request matches no API operation
	values    map[string]string
	requestID string
	actor     Actor
	known     bool // the caller is authenticated
	body      []byte
	reserved  int64    // bytes of the budget for large bodies
	outbox    outboxID // of an operation on rows that has an Idempotency-Key
}

// serve handles every request.
func (a *Admin) serve(c *fiber.Ctx) (err error) {
	began := time.Now()
	x := &exchange{a: a, c: c, requestID: secure(c)}
	defer func() {
		if v := recover(); v != nil {
			a.log.Error().Str("request_id", x.requestID).Str("panic", fmt.Sprint(v)).Bytes("stack", debug.Stack()).Msg("an operation panicked")
			err = x.answer(problemf(500, codeInternal, "internal error; search the server's log for this request id"))
		}
		a.metrics.observe(x.op, c.Response().StatusCode(), time.Since(began))
	}()
	select {
	case a.working <- struct{}{}:
		defer func() { <-a.working }()
	default:
		return x.answer(problemf(429, codeTooMany, fmt.Sprintf("%d requests are in progress: wait, and try again", cap(a.working))).header(fiber.HeaderRetryAfter, "1"))
	}
	ctx, cancel := context.WithTimeout(context.Background(), a.cfg.RequestTimeout)
	defer cancel()
	defer x.release()
	return x.run(ctx)
}

// secure sets the headers of every answer, and returns the request's id.
func secure(c *fiber.Ctx) (requestID string) {
	requestID = uuid.NewString()
	for name, value := range map[string]string{
		headerRequestID: requestID, fiber.HeaderXContentTypeOptions: "nosniff", fiber.HeaderCacheControl: "no-store",
		fiber.HeaderContentSecurityPolicy: "default-src 'none'; frame-ancestors 'none'", fiber.HeaderXFrameOptions: "DENY",
		fiber.HeaderReferrerPolicy: "no-referrer", "Cross-Origin-Resource-Policy": "same-origin",
	} {
		c.Set(name, value)
	}
	return requestID
}

func (x *exchange) run(ctx context.Context) error {
	method, path := x.c.Method(), x.c.Path()
	if method == fiber.MethodHead { // the server leaves the body out
		method = fiber.MethodGet
	}
	if path == "/openapi.json" && method == fiber.MethodGet {
		return x.c.Next()
	}
	var methods []string
	if x.op, x.values, methods = x.a.spec.match(method, path); x.op == nil {
		if path == "/openapi.json" {
			methods = []string{fiber.MethodGet}
		}
		if slices.Contains(methods, fiber.MethodGet) {
			methods = append(methods, fiber.MethodHead)
		}
		if len(methods) > 0 {
			return x.answer(problemf(405, codeMethod, "the path allows "+strings.Join(methods, " and ")+" alone").header(fiber.HeaderAllow, strings.Join(methods, ", ")))
		}
		return x.answer(problemf(404, codeNoPath, "there is no such path: GET /openapi.json lists them"))
	}
	x.body = bytes.TrimPrefix(x.c.Request().Body(), []byte(input.BOM)) // not Ctx.Body, which would decompress it
	x.canonicalPath()
	if p := x.refuse(ctx); p != nil {
		if x.op.method == fiber.MethodGet {
			return x.answer(p)
		}
		e := x.entry(outcomeRefused, p.Status, p.Code)
		note := x.a.Service.Audit.write
		if !x.known {
			note = x.a.refusals.note
		}
		if err := note(ctx, e); err != nil {
			p.header(headerAudit, "missing")
		}
		return x.answer(p)
	}
	ctx = traced(withActor(ctx, x.actor), x.c.Get("traceparent"), x.c.Get("tracestate"))
	if x.op.method == fiber.MethodGet {
		return x.perform(ctx)
	}
	if isSession(x.op.id) {
		return x.session(ctx)
	}
	return x.act(ctx)
}

// refuse returns the reason to refuse a request, or nil.
func (x *exchange) refuse(ctx context.Context) *problem {
	if !x.a.hostAllowed(string(x.c.Context().Host())) {
		return strangeHost()
	}
	if x.op.method != fiber.MethodGet && !sameSite(x.c) {
		return problemf(403, codeCrossSite, "cross-site requests are not allowed")
	}
	if p := x.authenticate(ctx); p != nil {
		return p
	}
	if len(x.body) > maxActionBody && len(x.op.raw) == 0 {
		return problemf(413, codeTooLarge, fmt.Sprintf("the body must have at most %d bytes", maxActionBody))
	}
	if p := x.reserve(ctx); p != nil {
		return p
	}
	return x.op.check(request{
		path: x.values, query: string(x.c.Request().URI().QueryString()), body: x.body,
		headers: func(name string) (values []string) {
			for _, v := range x.c.Request().Header.PeekAll(name) {
				values = append(values, string(v))
			}
			if name == headerIdempotency && len(values) == 1 {
				values[0] = unquoted(values[0])
			}
			return values
		},
		media: x.c.Get(fiber.HeaderContentType), coding: x.c.Get(fiber.HeaderContentEncoding),
	})
}

// sameSite is the rule of net/http's CrossOriginProtection: browsers say where a request comes from, and programs say nothing.
func sameSite(c *fiber.Ctx) bool {
	switch c.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return true
	case "":
	default:
		return false
	}
	origin := c.Get(fiber.HeaderOrigin)
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, string(c.Context().Host()))
}

func (x *exchange) authenticate(ctx context.Context) *problem {
	if x.a.cfg.Anonymous {
		x.actor, x.known = Actor{Name: "anonymous", needs: x.op.permission}, true
		return nil
	}
	header := x.c.Get(fiber.HeaderAuthorization)
	scheme, text, _ := strings.Cut(header, " ")
	if cookie := x.c.Cookies(sessionCookie); header == "" && cookie != "" && sameSite(x.c) {
		scheme, text = "Bearer", cookie
	}
	if text == "" || !strings.EqualFold(scheme, "Bearer") {
		return problemf(401, codeNoToken, "a token is missing: Authorization: Bearer mesh_…, from `jetmesh token create`").
			header(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh"`)
	}
	token, err := x.a.Service.Tokens.authenticate(ctx, strings.TrimSpace(text))
	if errors.Is(err, errNoToken) {
		return problemf(401, codeNoToken, plain(err)).header(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh", error="invalid_token"`)
	}
	if err != nil {
		return problemOf(err)
	}
	x.actor, x.known = Actor{Name: token.Name, TokenID: token.ID, token: token, secret: strings.TrimSpace(text), needs: x.op.permission}, true
	if user := x.c.Get(x.a.cfg.ProxyUserHeader); x.a.cfg.ProxyUserHeader != "" && user != "" && x.fromProxy() {
		x.actor.Name = clip(user, 128)
	}
	if token.Tenant != nil {
		return x.authorizeTenant(ctx)
	}
	if token.May(x.op.permission) {
		return nil
	}
	if x.op.own { // the token that started a job may control it
		own, err := x.a.Service.Jobs.begunBy(ctx, x.values["id"], token.ID)
		if err != nil {
			return problemOf(err)
		}
		if own {
			return nil
		}
	}
	return lacks(x.op.permission)
}

// perform does the operation and answers.
func (x *exchange) perform(ctx context.Context) error {
	done, err := x.a.operations[x.op.id](ctx, x)
	if err != nil {
		return x.answer(problemOf(err))
	}
	done.Body = x.actor.shown(done.Body)
	return x.write(done)
}

// act runs a mutating operation: once per Idempotency-Key, and only after an audit entry.
func (x *exchange) act(ctx context.Context) error {
	var mark string
	var revision uint64
	if key := unquoted(x.c.Get(headerIdempotency)); key != "" {
		earlier, name, at, err := x.begin(ctx, key)
		if err != nil {
			p := problemOf(err)
			if x.note(ctx, outcomeRefused, p.Status, p.Code, "", "") != nil {
				p.header(headerAudit, "missing")
			}
			return x.answer(p)
		}
		if earlier != nil {
			return x.repeat(ctx, earlier)
		}
		mark, revision = name, at
	}
	if err := x.note(ctx, outcomeBegun, 0, "", "", ""); err != nil {
		x.a.metrics.auditFailures.Inc()
		p := problemf(503, codeUnavailable, plain(errAuditAway)).header(headerAudit, "missing").header(fiber.HeaderRetryAfter, "1")
		p.cause = err
		x.finish(ctx, mark, revision, p.Status, p.Code)
		return x.answer(p)
	}
	status, code, target, event := 500, codeInternal, "", "" // unless it gets further
	defer func() {
		outcome := outcomeOK
		switch {
		case status >= 500:
			outcome = outcomeFailed
		case status >= 400:
			outcome = outcomeRefused
		}
		if err := x.note(ctx, outcome, status, code, target, event); err != nil {
			x.a.metrics.auditFailures.Inc()
			x.a.log.Error().Err(err).Str("request_id", x.requestID).Str("action", x.op.id).Msg("the outcome of an action is missing in the audit log")
			x.c.Set(headerAudit, "missing")
		}
		x.finish(ctx, mark, revision, status, code)
	}()
	if err := x.perform(ctx); err != nil {
		return err
	}
	status, code, target, event = x.outcome()
	return nil
}

// begin is [repeats.begin] for this request.
func (x *exchange) begin(ctx context.Context, key string) (earlier *answer, name string, revision uint64, err error) {
	if x.op.onRows() {
		if x.outbox, err = x.a.Service.Jobs.own.known(ctx); err != nil {
			return nil, "", 0, err
		}
	}
	return x.a.repeats.begin(ctx, x.outbox, x.actor.TokenID, key, x.fingerprint())
}

func (x *exchange) fingerprint() string {
	return digest(x.c.Method(), x.c.Path(), string(x.c.Request().URI().QueryString()), x.c.Get(fiber.HeaderIfMatch), string(x.body))
}

// outcome extracts the audit entry's fields from the response.
func (x *exchange) outcome() (status int, code, target, event string) {
	status = x.c.Response().StatusCode()
	var said struct {
		ID      string `json:"id"`
		Code    string `json:"code"`
		EventID string `json:"eventId"`
		Record  struct {
			ID string `json:"id"`
		} `json:"record"`
	}
	if json.Unmarshal(x.c.Response().Body(), &said) != nil {
		return status, "", "", ""
	}
	if said.ID == "" {
		said.ID = said.Record.ID
	}
	return status, said.Code, said.ID, said.EventID
}

// finish stores the response for repeats. If storing fails the response is still sent, and a repeat finds the action done.
func (x *exchange) finish(ctx context.Context, mark string, revision uint64, status int, code string) {
	if mark == "" {
		return
	}
	a := answer{Fingerprint: x.fingerprint(), Outbox: x.outbox.mark(), Status: status, Body: x.c.Response().Body(), Headers: map[string]string{}}
	for _, name := range []string{fiber.HeaderContentType, fiber.HeaderETag, fiber.HeaderLocation} {
		if value := x.c.GetRespHeader(name); value != "" {
			a.Headers[name] = value
		}
	}
	if err := x.a.repeats.end(ctx, mark, revision, a, code); err != nil {
		x.a.log.Warn().Err(err).Str("request_id", x.requestID).Msg("cannot store the response for an Idempotency-Key")
	}
}

func (x *exchange) repeat(ctx context.Context, a *answer) error {
	for name, value := range a.Headers {
		x.c.Set(name, value)
	}
	x.c.Set(headerReplayed, "true")
	x.c.Status(a.Status)
	if err := x.c.Send(validUTF8(a.Body)); err != nil {
		return err
	}
	outcome := outcomeOK
	if a.Status >= 400 {
		outcome = outcomeRefused
	}
	_, _, target, event := x.outcome()
	if x.note(ctx, outcome, a.Status, "repeated", target, event) != nil {
		x.c.Set(headerAudit, "missing")
	}
	return nil
}

// unquoted is an Idempotency-Key, which may come as a string of RFC 8941.
func unquoted(key string) string {
	if len(key) > 1 && key[0] == '"' && key[len(key)-1] == '"' {
		return key[1 : len(key)-1]
	}
	return key
}

// traced passes the request's trace on to the records that it creates. An invalid traceparent is ignored.
func traced(ctx context.Context, parent, state string) context.Context {
	e := mesh.Event{TraceParent: parent, TraceState: state}
	span, ok := e.SpanContext()
	if !ok {
		return ctx
	}
	e.TraceID = span.TraceID().String()
	return e.TraceContext(ctx)
}

// answer writes a problem.
func (x *exchange) answer(p *problem) error { return x.a.writeProblem(x.c, x.requestID, p) }

func (a *Admin) writeProblem(c *fiber.Ctx, requestID string, p *problem) error {
	switch {
	case p.Status == http.StatusInternalServerError:
		a.log.Error().AnErr("error", p.cause).Str("request_id", requestID).Str("method", c.Method()).Str("path", clip(c.Path(), 300)).Msg("a request failed")
	case p.Status >= 500:
		a.log.Debug().AnErr("error", p.cause).Str("request_id", requestID).Str("code", p.Code).Msg("a request was not answered")
	}
	for name, value := range p.headers {
		c.Set(name, value)
	}
	body := p.Problem
	body.RequestId = requestID
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	c.Set(fiber.HeaderContentType, mediaTypeProblem)
	return c.Status(p.Status).Send(text)
}

// answerError answers requests that never reached serve: too large or too slow.
func (a *Admin) answerError(c *fiber.Ctx, err error) error {
	requestID := c.GetRespHeader(headerRequestID)
	if requestID == "" {
		requestID = secure(c)
	}
	return a.writeProblem(c, requestID, problemOf(err))
}
