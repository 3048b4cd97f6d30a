package admin

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine/hookqueue"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook/endpoints"
)

// Codes of problems. Clients depend on them.
const (
	codeInvalid      = "invalid_request"
	codeUnknownField = "unknown_field"
	codeTooLarge     = "body_too_large"
	codeMediaType    = "unsupported_media_type"
	codeCursor       = "invalid_cursor"
	codeNoToken      = "unauthenticated"
	codeDenied       = "permission_denied"
	codeCrossSite    = "cross_site"
	codeNotFound     = "not_found"
	codeNoPath       = "no_such_path"
	codeMethod       = "method_not_allowed"
	codeTransition   = "illegal_transition"
	codeConflict     = "conflict"
	codePrecondition = "precondition_failed"
	codeKeyReused    = "idempotency_key_reused"
	codeKeyInUse     = "idempotency_key_in_use"
	codeUnavailable  = "unavailable"
	codeTimeout      = "timeout"
	codeTooMany      = "too_many_requests"
	codeInternal     = "internal"
	problemType      = "about:blank"
)

// A problem is an answer that is an error, RFC 9457.
type problem struct {
	client.Problem
	headers map[string]string
	cause   error // for the log
}

func (p *problem) Error() string { return p.Code + ": " + p.Detail }
func (p *problem) Unwrap() error { return p.cause }

func problemf(status int, code, detail string) *problem {
	return &problem{Problem: client.Problem{Type: problemType, Title: http.StatusText(status), Status: status, Code: code, Detail: detail}}
}

func (p *problem) field(field, detail string) *problem {
	p.Errors = append(p.Errors, struct {
		Detail string `json:"detail"`
		Field  string `json:"field"`
	}{detail, field})
	return p
}

func (p *problem) header(name, value string) *problem {
	if p.headers == nil {
		p.headers = map[string]string{}
	}
	p.headers[name] = value
	return p
}

// problemOf is the only place that maps errors to responses. An unknown error becomes an internal error, without details for the
// caller.
func problemOf(err error) *problem {
	if p := (*problem)(nil); errors.As(err, &p) {
		return p
	}
	if state := (*outbox.StateError)(nil); errors.As(err, &state) {
		p := problemf(409, codeTransition, plain(state))
		p.CurrentStatus = state.Status
		return p
	}
	if state := (*command.StateError)(nil); errors.As(err, &state) {
		p := problemf(409, codeTransition, plain(state))
		p.CurrentStatus = state.Status
		return p
	}
	if state := (*saga.StateError)(nil); errors.As(err, &state) {
		p := problemf(409, codeTransition, plain(state))
		p.CurrentStatus = state.Outcome
		return p
	}
	switch {
	case errors.Is(err, errPrecondition), errors.Is(err, saga.ErrStaleDecision):
		return problemf(412, codePrecondition, plain(err)+": read it again")
	case errors.Is(err, errCursor):
		return problemf(422, codeCursor, plain(err)+": start again without it").field("cursor", "was not returned by this list")
	case errors.Is(err, errNotFound), errors.Is(err, outbox.ErrNotFound), errors.Is(err, outbox.ErrNotScheduled), errors.Is(err, notify.ErrNotFound), errors.Is(err, endpoints.ErrNotFound), errors.Is(err, command.ErrNotFound), errors.Is(err, saga.ErrNotFound), errors.Is(err, mesh.ErrNoDeadLetter), errors.Is(err, mesh.ErrNoSubscription):
		return problemf(404, codeNotFound, plain(err))
	case errors.Is(err, mesh.ErrConflict), errors.Is(err, command.ErrConflict), errors.Is(err, mesh.ErrInUse), errors.As(err, new(*mesh.ChangeError)):
		return problemf(409, codeConflict, plain(err))
	case errors.Is(err, command.ErrFull), errors.Is(err, hookqueue.ErrFull):
		return problemf(503, codeUnavailable, plain(err)).header(fiber.HeaderRetryAfter, "60")
	}
	if p := invalid(err); p != nil {
		return p
	}
	if p := away(err); p != nil {
		return p
	}
	if f := (*fiber.Error)(nil); errors.As(err, &f) {
		return ofFiber(f)
	}
	p := problemf(500, codeInternal, "internal error; search the server's log for this request id")
	p.cause = err
	return p
}

// plain is an error's text without the package that it comes from.
func plain(err error) string {
	text := err.Error()
	for _, prefix := range []string{"admin: ", "outbox: ", "mesh: ", "command: ", "notify: ", "saga: ", "webhook: "} {
		text = strings.TrimPrefix(text, prefix)
	}
	return text
}

// invalid is about fields that a package below has refused, which may be several.
func invalid(err error) *problem {
	var fields [][2]string
	var visit func(error)
	visit = func(err error) {
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			for _, e := range joined.Unwrap() {
				visit(e)
			}
			return
		}
		if f := (*mesh.FieldError)(nil); errors.As(err, &f) {
			fields = append(fields, [2]string{f.Field, f.Reason})
		} else if k := (*mesh.KeyError)(nil); errors.As(err, &k) {
			fields = append(fields, [2]string{"idempotencyKey", plain(k)})
		}
	}
	visit(err)
	if len(fields) == 0 {
		return nil
	}
	code := codeInvalid
	if len(fields) == 1 && fields[0][0] == "cursor" {
		code = codeCursor
	}
	p := problemf(422, code, fields[0][0]+" "+fields[0][1])
	for _, f := range fields {
		p.field(f[0], f[1])
	}
	return p
}

// away is about a server that does not answer, and says which.
func away(err error) *problem {
	unavailable := func(who string) *problem {
		p := problemf(503, codeUnavailable, who+" does not answer: try again").header(fiber.HeaderRetryAfter, "1")
		p.cause = err
		return p
	}
	connect, pg := (*pgconn.ConnectError)(nil), (*pgconn.PgError)(nil)
	api, denied := (*jetstream.APIError)(nil), (*mesh.PermissionError)(nil)
	unanswered := (*mesh.UnansweredError)(nil)
	op := (*net.OpError)(nil)
	schema := (*outbox.SchemaError)(nil)
	switch {
	case errors.As(err, &schema):
		return problemf(503, codeUnavailable, plain(schema))
	case pgrights.Denied(err) != "":
		p := problemf(503, codeUnavailable, pgrights.Denied(err))
		p.cause = err
		return p
	case errors.As(err, &connect):
		return unavailable("Postgres")
	case errors.As(err, &pg):
		switch {
		case pg.Code == "42P01": // undefined_table
			return problemf(503, codeUnavailable, "the schema lacks migrations: run `jetmesh migrate up`")
		case pg.Code == "57014": // canceled, as by statement_timeout
			return timedOut(err)
		case strings.HasPrefix(pg.Code, "08"), strings.HasPrefix(pg.Code, "53"), strings.HasPrefix(pg.Code, "57"), pg.Code == "25006":
			return unavailable("Postgres")
		}
		return nil
	case errors.As(err, &denied):
		p := problemf(503, codeUnavailable, "NATS denies this server access to "+denied.Subject+": give it the permissions of the admin user in nats.conf")
		p.cause = err
		return p
	case errors.As(err, &api):
		if api.Code >= 500 {
			return unavailable("NATS")
		}
		if api.ErrorCode == jetstream.JSErrCodeStreamNotFound {
			p := problemf(503, codeUnavailable, "a stream of the mesh does not exist: run `jetmesh topology apply` as the admin user")
			p.cause = err
			return p
		}
		return nil
	case errors.As(err, &unanswered), errors.Is(err, nats.ErrDisconnected), errors.Is(err, nats.ErrConnectionClosed), errors.Is(err, jetstream.ErrConnectionClosed),
		errors.Is(err, nats.ErrReconnectBufExceeded), errors.Is(err, nats.ErrNoResponders), errors.Is(err, jetstream.ErrNoStreamResponse),
		errors.Is(err, nats.ErrTimeout), errors.Is(err, nats.ErrNoServers), errors.Is(err, nats.ErrConnectionReconnecting):
		return unavailable("NATS")
	case errors.Is(err, errUnavailable):
		p := problemf(503, codeUnavailable, plain(err)).header(fiber.HeaderRetryAfter, "1")
		return p
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), pgconn.Timeout(err):
		return timedOut(err)
	case errors.As(err, &op), pgconn.SafeToRetry(err), errors.Is(err, pgx.ErrTxClosed), strings.Contains(err.Error(), "conn closed"), strings.Contains(err.Error(), "unexpected EOF"):
		return unavailable("Postgres") // whose driver passes them on as they are; the client of NATS has its own
	}
	return nil
}

// timedOut names the server that was waited for, where the error tells.
func timedOut(err error) *problem {
	text := err.Error()
	for _, of := range []struct{ part, server string }{{"mesh: ", "NATS"}, {"command: ", "NATS"}, {"nats: ", "NATS"}, {"admin: ", "NATS"}, {"notify: ", "NATS"}, {"webhook: ", "NATS"}, {"outbox: ", "Postgres"}, {"saga: ", "Postgres"}} {
		if strings.Contains(text, of.part) {
			p := problemf(503, codeUnavailable, of.server+" does not answer in time: try again").header(fiber.HeaderRetryAfter, "1")
			p.cause = err
			return p
		}
	}
	p := problemf(503, codeTimeout, "the request timed out: Postgres or NATS is slow or unreachable").header(fiber.HeaderRetryAfter, "1")
	p.cause = err
	return p
}

// ofFiber converts the errors of the HTTP server and the generated code.
func ofFiber(f *fiber.Error) *problem {
	switch f.Code {
	case 400, 422:
		return problemf(422, codeInvalid, f.Message)
	case 404:
		return problemf(404, codeNoPath, "there is no such path: GET /openapi.json lists them")
	case 405:
		return problemf(405, codeMethod, "the path does not allow this method")
	case 408:
		return problemf(408, codeTimeout, "the request took too long to arrive")
	case 413:
		return problemf(413, codeTooLarge, "the body is too large")
	case 415:
		return problemf(415, codeMediaType, "the body must be application/json")
	case 431:
		return problemf(431, codeTooLarge, "the headers are too large")
	}
	p := problemf(500, codeInternal, "internal error; search the server's log for this request id")
	p.cause = f
	return p
}
