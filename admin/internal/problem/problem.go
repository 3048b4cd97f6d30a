package problem

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/recurring"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// These are the values of a problem's code. Clients depend on them.
const (
	CodeInvalid      = "invalid_request"
	CodeUnknownField = "unknown_field"
	CodeTooLarge     = "body_too_large"
	CodeMediaType    = "unsupported_media_type"
	codeCursor       = "invalid_cursor"
	CodeNoToken      = "unauthenticated"
	CodeDenied       = "permission_denied"
	CodeCrossSite    = "cross_site"
	CodeNotFound     = "not_found"
	CodeNoPath       = "no_such_path"
	CodeNoOutbox     = "no_such_outbox"
	CodeMethod       = "method_not_allowed"
	CodeTransition   = "illegal_transition"
	CodeConflict     = "conflict"
	CodePrecondition = "precondition_failed"
	CodeKeyReused    = "idempotency_key_reused"
	CodeKeyInUse     = "idempotency_key_in_use"
	codeKeyTaken     = "key_taken"
	CodeUnavailable  = "unavailable"
	CodeTimeout      = "timeout"
	CodeTooMany      = "too_many_requests"
	CodeInternal     = "internal"
	problemType      = "about:blank"
)

// A Problem is an error response in the format of RFC 9457.
type Problem struct {
	client.Problem
	Headers map[string]string
	Cause   error // the underlying error; logged, but never sent to the caller
}

func (p *Problem) Error() string { return p.Code + ": " + p.Detail }
func (p *Problem) Unwrap() error { return p.Cause }

// New returns a problem with an HTTP status, a code, and a detail for people to read.
func New(status int, code, detail string) *Problem {
	return &Problem{Problem: client.Problem{Type: problemType, Title: http.StatusText(status), Status: status, Code: code, Detail: detail}}
}

// WithField adds an error about one field of the request, and returns p.
func (p *Problem) WithField(field, detail string) *Problem {
	p.Errors = append(p.Errors, struct {
		Detail string `json:"detail"`
		Field  string `json:"field"`
	}{detail, field})
	return p
}

// WithHeader adds a response header, and returns p.
func (p *Problem) WithHeader(name, value string) *Problem {
	if p.Headers == nil {
		p.Headers = map[string]string{}
	}
	p.Headers[name] = value
	return p
}

// Of is the only place that maps errors to responses. An unknown error becomes an internal error, without details for the
// caller.
func Of(err error) *Problem {
	if p := (*Problem)(nil); errors.As(err, &p) {
		return p
	}
	if state := (*operator.StateError)(nil); errors.As(err, &state) {
		p := New(409, CodeTransition, Message(state))
		p.CurrentStatus = state.Status
		return p
	}
	if state := (*command.StateError)(nil); errors.As(err, &state) {
		p := New(409, CodeTransition, Message(state))
		p.CurrentStatus = state.Status
		return p
	}
	if state := (*saga.StateError)(nil); errors.As(err, &state) {
		p := New(409, CodeTransition, Message(state))
		p.CurrentStatus = state.Outcome
		return p
	}
	if taken, ok := errors.AsType[*outbox.TakenError](err); ok {
		p := New(409, codeKeyTaken, Message(err))
		p.ExistingId = taken.Row.ID
		return p
	}
	switch {
	case errors.Is(err, ErrPrecondition), errors.Is(err, saga.ErrStaleDecision):
		return New(412, CodePrecondition, Message(err)+": read it again")
	case errors.Is(err, ErrCursor):
		return New(422, codeCursor, Message(err)+": start again without it").WithField("cursor", "was not returned by this list")
	case errors.Is(err, ErrNotFound), errors.Is(err, outbox.ErrNotFound), errors.Is(err, outbox.ErrNotScheduled), errors.Is(err, recurring.ErrNotFound), errors.Is(err, notify.ErrNotFound), errors.Is(err, endpoints.ErrNotFound), errors.Is(err, command.ErrNotFound), errors.Is(err, saga.ErrNotFound), errors.Is(err, meshtype.ErrNoDeadLetter), errors.Is(err, mesh.ErrNoSubscription):
		return New(404, CodeNotFound, Message(err))
	case errors.Is(err, mesh.ErrConflict), errors.Is(err, command.ErrConflict), errors.Is(err, meshtype.ErrInUse), errors.As(err, new(*mesh.ChangeError)):
		return New(409, CodeConflict, Message(err))
	case errors.Is(err, command.ErrFull), errors.Is(err, hookqueue.ErrFull):
		return New(503, CodeUnavailable, Message(err)).WithHeader(fiber.HeaderRetryAfter, "60")
	}
	if p := InvalidFields(err); p != nil {
		return p
	}
	if p := Outage(err); p != nil {
		return p
	}
	if f := (*fiber.Error)(nil); errors.As(err, &f) {
		return fromFiber(f)
	}
	p := New(500, CodeInternal, "internal error; search the server's log for this request id")
	p.Cause = err
	return p
}

// Message returns an error's text without its package prefix.
func Message(err error) string {
	text := err.Error()
	for _, prefix := range []string{"admin: ", "outbox: ", "mesh: ", "command: ", "notify: ", "saga: ", "webhook: "} {
		text = strings.TrimPrefix(text, prefix)
	}
	return text
}

// InvalidFields returns a 422 problem that lists every field error in err, or nil if there is none.
func InvalidFields(err error) *Problem {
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
			fields = append(fields, [2]string{"idempotencyKey", Message(k)})
		}
	}
	visit(err)
	if len(fields) == 0 {
		return nil
	}
	code := CodeInvalid
	if len(fields) == 1 && fields[0][0] == "cursor" {
		code = codeCursor
	}
	p := New(422, code, fields[0][0]+" "+fields[0][1])
	for _, f := range fields {
		p.WithField(f[0], f[1])
	}
	return p
}

// Outage returns a 503 problem if err means that Postgres or NATS is unavailable or not set up. Otherwise it returns
// nil.
func Outage(err error) *Problem {
	unavailable := func(who string) *Problem {
		p := New(503, CodeUnavailable, who+" does not answer: try again").WithHeader(fiber.HeaderRetryAfter, "1")
		p.Cause = err
		return p
	}
	pg := (*pgconn.PgError)(nil)
	api, denied := (*jetstream.APIError)(nil), (*mesh.PermissionError)(nil)
	unanswered := (*meshtype.UnansweredError)(nil)
	op := (*net.OpError)(nil)
	schema := (*store.SchemaError)(nil)
	switch {
	case errors.As(err, &schema):
		return New(503, CodeUnavailable, Message(schema))
	case pgrights.DescribeDenial(err) != "":
		p := New(503, CodeUnavailable, pgrights.DescribeDenial(err))
		p.Cause = err
		return p
	case anydriver.IsConnectError(err):
		return unavailable("Postgres")
	case errors.As(err, &pg):
		switch {
		case pg.Code == pgerrcode.UndefinedTable:
			return New(503, CodeUnavailable, "the schema lacks migrations: run `jetmesh migrate up`")
		case pg.Code == pgerrcode.QueryCanceled: // canceled, as by statement_timeout
			return timedOut(err)
		case strings.HasPrefix(pg.Code, "08"), strings.HasPrefix(pg.Code, "53"), strings.HasPrefix(pg.Code, "57"), pg.Code == pgerrcode.ReadOnlySQLTransaction:
			return unavailable("Postgres")
		}
		return nil
	case errors.As(err, &denied):
		p := New(503, CodeUnavailable, "NATS denies this server access to "+denied.Subject+": give it the permissions of the admin user in nats.conf")
		p.Cause = err
		return p
	case errors.As(err, &api):
		if api.Code >= 500 {
			return unavailable("NATS")
		}
		if api.ErrorCode == jetstream.JSErrCodeStreamNotFound {
			p := New(503, CodeUnavailable, "a stream of the mesh does not exist: run `jetmesh topology apply` as the admin user")
			p.Cause = err
			return p
		}
		return nil
	case errors.As(err, &unanswered), errors.Is(err, nats.ErrDisconnected), errors.Is(err, nats.ErrConnectionClosed), errors.Is(err, jetstream.ErrConnectionClosed),
		errors.Is(err, nats.ErrReconnectBufExceeded), errors.Is(err, nats.ErrNoResponders), errors.Is(err, jetstream.ErrNoStreamResponse),
		errors.Is(err, nats.ErrTimeout), errors.Is(err, nats.ErrNoServers), errors.Is(err, nats.ErrConnectionReconnecting):
		return unavailable("NATS")
	case errors.Is(err, ErrUnavailable):
		p := New(503, CodeUnavailable, Message(err)).WithHeader(fiber.HeaderRetryAfter, "1")
		return p
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), pgconn.Timeout(err):
		return timedOut(err)
	case errors.As(err, &op), pgconn.SafeToRetry(err), errors.Is(err, pgx.ErrTxClosed), strings.Contains(err.Error(), "conn closed"), strings.Contains(err.Error(), "unexpected EOF"):
		return unavailable("Postgres") // a raw network error comes from pgx: the NATS client has its own error types
	}
	return nil
}

// timedOut returns the problem for a timeout. It names the slow server if the error's package prefix reveals it.
func timedOut(err error) *Problem {
	text := err.Error()
	for _, of := range []struct{ part, server string }{{"mesh: ", "NATS"}, {"command: ", "NATS"}, {"nats: ", "NATS"}, {"admin: ", "NATS"}, {"notify: ", "NATS"}, {"webhook: ", "NATS"}, {"outbox: ", "Postgres"}, {"saga: ", "Postgres"}} {
		if strings.Contains(text, of.part) {
			p := New(503, CodeUnavailable, of.server+" does not answer in time: try again").WithHeader(fiber.HeaderRetryAfter, "1")
			p.Cause = err
			return p
		}
	}
	p := New(503, CodeTimeout, "the request timed out: Postgres or NATS is slow or unreachable").WithHeader(fiber.HeaderRetryAfter, "1")
	p.Cause = err
	return p
}

// fromFiber converts an error of the HTTP server.
func fromFiber(f *fiber.Error) *Problem {
	switch f.Code {
	case 400, 422:
		return New(422, CodeInvalid, f.Message)
	case 404:
		return New(404, CodeNoPath, "there is no such path: GET /openapi.json lists them")
	case 405:
		return New(405, CodeMethod, "the path does not allow this method")
	case 408:
		return New(408, CodeTimeout, "the request took too long to arrive")
	case 413:
		return New(413, CodeTooLarge, "the body is too large")
	case 415:
		return New(415, CodeMediaType, "the body must be application/json")
	case 431:
		return New(431, CodeTooLarge, "the headers are too large")
	}
	p := New(500, CodeInternal, "internal error; search the server's log for this request id")
	p.Cause = f
	return p
}
