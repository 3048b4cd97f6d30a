package operate

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"jetmesh/admin/client"
)

// Exit codes. Scripts depend on them.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitNotFound    = 3
	ExitDenied      = 4   // the token is missing, invalid, or lacks the permission
	ExitConflict    = 5   // the record is in the wrong state, or has changed
	ExitPartial     = 6   // some records succeeded and others were refused
	ExitUnreachable = 7   // the request timed out, or the admin server, Postgres or NATS is down
	ExitInterrupted = 130 // the user pressed Ctrl-C
)

// Error codes that the CLI adds to those of the API.
const (
	codeFailed  = "failed"
	codePartial = "partial"
)

// An Error is a failure in the API's problem format, with an exit code and advice. Connection failures and the CLI's
// own errors use the same format.
type Error struct {
	client.Problem
	Target string // the affected record: "event 0197…"
	Exit   int
	Advice string // what the user should do next
}

// MarshalJSON encodes the problem, with the affected record as target.
func (e *Error) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		client.Problem
		Target string `json:"target,omitempty"`
		Advice string `json:"advice,omitempty"`
	}{e.Problem, e.Target, e.Advice})
}

// Error returns the problem, its target and the advice, as terminal-safe text.
func (e *Error) Error() string {
	var b strings.Builder
	if e.Target != "" {
		b.WriteString(Printable(e.Target) + ": ")
	}
	text := e.Detail
	if text == "" {
		text = e.Title
	}
	b.WriteString(Printable(text))
	if e.CurrentStatus != "" && !strings.Contains(text, e.CurrentStatus) {
		b.WriteString("; it is " + Printable(e.CurrentStatus))
	}
	fmt.Fprintf(&b, " (%s)", Printable(e.Code))
	for i, field := range e.Errors {
		if i == 0 && strings.Contains(text, field.Field) && strings.Contains(text, field.Detail) {
			continue // the message already includes this field's error
		}
		fmt.Fprintf(&b, "\n  %s: %s", Printable(field.Field), Printable(field.Detail))
	}
	if e.Exit == ExitFailed && e.RequestId != "" {
		b.WriteString("\n  the server's log has it as request " + Printable(e.RequestId))
	}
	if e.Advice != "" {
		b.WriteString("\n  " + Printable(e.Advice))
	}
	return b.String()
}

// ExitCode returns the code that the process exits with.
func (e *Error) ExitCode() int { return e.Exit }

// WithTarget sets the target of an [Error] that has none. Other errors are returned unchanged.
func WithTarget(target string, err error) error {
	if e := (*Error)(nil); errors.As(err, &e) && e.Target == "" {
		about := *e
		about.Target = target
		return &about
	}
	return err
}

// WithAdvice adds advice to an [Error] that has none, unless the record does not exist.
func WithAdvice(advice string, err error) error {
	if e := (*Error)(nil); errors.As(err, &e) && e.Advice == "" && e.Exit != ExitNotFound {
		advised := *e
		advised.Advice = advice
		return &advised
	}
	return err
}

// AsProblem converts any error to an [Error]. usage marks it as a mistake in the command line.
func AsProblem(err error, usage bool) *Error {
	e := (*Error)(nil)
	switch {
	case errors.As(err, &e):
		return e
	case usage:
		return newError(client.CodeInvalid, "The command line is wrong", err.Error(), ExitUsage)
	default:
		return newError(codeFailed, "It failed", err.Error(), ExitFailed)
	}
}

// Partial returns the error for an action that succeeded for only some records.
func Partial(detail string) *Error {
	return newError(codePartial, "Done in part", detail, ExitPartial)
}

// Failed returns a general failure with the given exit code.
func Failed(detail string, exit int) *Error { return newError(codeFailed, "It failed", detail, exit) }

// NotFound returns the error for an unknown name or id.
func NotFound(detail string) *Error {
	return newError(client.CodeNotFound, "Not found", detail, ExitNotFound)
}

// Conflict is the error for an action that the record's state forbids.
func Conflict(detail string) *Error {
	return newError(client.CodeConflict, "Not possible now", detail, ExitConflict)
}

// Denied is the error for a failed login or a missing permission.
func Denied(detail string) *Error {
	return newError(client.CodeDenied, "Not permitted", detail, ExitDenied)
}

// Unreachable returns the error for a server that does not respond.
func Unreachable(detail string) *Error {
	return newError(client.CodeUnavailable, "Not reachable", detail, ExitUnreachable)
}

// Interrupted returns the error for a command that the user interrupted.
func Interrupted(detail string) *Error {
	return newError(client.CodeInterrupted, "Interrupted", detail, ExitInterrupted)
}

func newError(code, title, detail string, exit int) *Error {
	e := &Error{Exit: exit}
	e.Type = "about:blank"
	e.Title = title
	e.Detail = detail
	e.Code = code
	switch code {
	case client.CodeUnavailable:
		e.Status = http.StatusServiceUnavailable
	case client.CodeTimeout:
		e.Status = http.StatusGatewayTimeout
	case client.CodeInvalid:
		e.Status = http.StatusUnprocessableEntity
	case client.CodeNotFound:
		e.Status = http.StatusNotFound
	case client.CodeDenied:
		e.Status = http.StatusForbidden
	case client.CodeConflict:
		e.Status = http.StatusConflict
	}
	return e
}

// fromClientError adds an exit code and advice to an error from the API client.
func fromClientError(err error) error {
	refused, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}
	if refused.Err == nil {
		e := &Error{Problem: refused.Problem}
		e.Exit, e.Advice = exitCodeAndAdvice(e.Code, e.Status)
		return e
	}
	e := newError(refused.Code, refused.Title, refused.Detail, ExitUnreachable)
	switch foreign := errors.Is(err, client.ErrForeign); {
	case foreign && e.Code == "":
		e.Code = codeFailed
		e.Exit = ExitFailed
		e.Advice = "Another program or a proxy answered: check --admin-url."
	case foreign:
		e.Status = refused.Status
		e.Advice = "A proxy may be answering while the admin server is down."
	case e.Code == client.CodeInterrupted:
		e.Exit = ExitInterrupted
	case e.Code == client.CodeTimeout:
		e.Advice = "Check the admin server's /readyz and log, or raise --admin-timeout."
	default:
		e.Advice = "Check that the admin server is running at --admin-url or JETMESH_ADMIN_URL."
	}
	return e
}

func exitCodeAndAdvice(code string, status int) (exit int, advice string) {
	switch code {
	case client.CodeInvalid:
		return ExitUsage, ""
	case client.CodeUnauthenticated:
		return ExitDenied, "Give a token in JETMESH_TOKEN or --token-file. An operator issues tokens (jetmesh token), and restores them if NATS has lost its store (jetmesh topology restore)."
	case client.CodeDenied:
		return ExitDenied, "Ask an operator for a token that allows this."
	case "cross_site":
		return ExitDenied, "The admin server does not accept the host name in --admin-url."
	case client.CodeNotFound:
		return ExitNotFound, ""
	case "no_such_path", "method_not_allowed":
		return ExitFailed, "Check that the admin server has this program's version."
	case client.CodePrecondition:
		return ExitConflict, "The record has changed: show it again, and retry with its new etag if needed."
	case client.CodeKeyReused:
		return ExitConflict, "That key was used for another request: omit --idempotency-key, or give a new key."
	case client.CodeTransition, client.CodeConflict, client.CodeKeyInUse:
		return ExitConflict, ""
	case client.CodeUnavailable, client.CodeTimeout, "too_many_requests":
		return ExitUnreachable, ""
	}
	switch { // unknown error code: decide by the HTTP status
	case status == http.StatusNotFound:
		return ExitNotFound, ""
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return ExitDenied, ""
	case status == http.StatusConflict, status == http.StatusGone, status == http.StatusPreconditionFailed:
		return ExitConflict, ""
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable, status == http.StatusGatewayTimeout:
		return ExitUnreachable, ""
	case status >= 400 && status < 500:
		return ExitUsage, ""
	}
	return ExitFailed, ""
}
