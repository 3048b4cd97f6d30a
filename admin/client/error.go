package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Error codes that a program may want to handle. [Problem].Code documents all codes.
const (
	CodeInvalid         = "invalid_request" // Problem.Errors names the invalid fields
	CodeUnauthenticated = "unauthenticated"
	CodeDenied          = "permission_denied"
	CodeNotFound        = "not_found"
	CodeNoOutbox        = "no_such_outbox"
	CodeTransition      = "illegal_transition" // Problem.CurrentStatus holds the record's status
	CodeConflict        = "conflict"
	CodeRebuildWaits    = "rebuild_waits"       // a resume needs ResumeSubscriptionParams.Emptied
	CodePrecondition    = "precondition_failed" // the record's ETag does not match IfMatch
	CodeKeyReused       = "idempotency_key_reused"
	CodeKeyInUse        = "idempotency_key_in_use"
	CodeKeyTaken        = "key_taken" // Problem.ExistingId names the record that has the key
	CodeUnavailable     = "unavailable"
	CodeTimeout         = "timeout"
	CodeInterrupted     = "interrupted" // set by this package when the caller's context ends
)

// ErrForeign is the cause of an [Error] when the response did not come from the admin API.
var ErrForeign = errors.New("not the admin API")

// An Error describes why a call failed. Check its Code to handle specific failures:
//
//	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeNotFound {
type Error struct {
	Problem       // as returned by the API: Code, Status, Errors by field, RequestId
	Err     error // the underlying error if the API did not respond, otherwise nil
}

// Error returns the problem with its invalid fields, code and request id.
func (e *Error) Error() string {
	text := "client: " + cmp.Or(e.Detail, e.Title)
	for _, f := range e.Errors {
		if !strings.Contains(text, f.Detail) {
			text += "; " + f.Field + " " + f.Detail
		}
	}
	if e.Code != "" {
		text += " (" + e.Code + ")"
	}
	if e.RequestId != "" {
		text += ", request " + e.RequestId
	}
	return text
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

func newError(code, title, detail string, cause error) *Error {
	return &Error{Problem{Type: "about:blank", Code: code, Title: title, Detail: detail}, cause}
}

// invalidArgument returns the error for an argument that is rejected before any request is sent.
func invalidArgument(field, detail string) *Error {
	e := newError(CodeInvalid, "Invalid", field+" "+detail, nil)
	e.Errors = append(e.Errors, struct {
		Detail string `json:"detail"`
		Field  string `json:"field"`
	}{detail, field})
	return e
}

// transportError explains why there was no response. request is the call's context, derived from caller.
func (c *Client) transportError(caller, request context.Context, err error) error {
	if caller.Err() != nil {
		return newError(CodeInterrupted, "Interrupted", "interrupted while waiting for "+c.url, caller.Err())
	}
	if timeout := net.Error(nil); request.Err() != nil || errors.As(err, &timeout) && timeout.Timeout() {
		return newError(CodeTimeout, "No answer in time", fmt.Sprintf("%s did not answer within %s", c.url, c.timeout), err)
	}
	if wrapped := (*url.Error)(nil); errors.As(err, &wrapped) {
		err = wrapped.Err // drop the URL: the message already has it
	}
	return newError(CodeUnavailable, "Not reachable", fmt.Sprintf("%s cannot be reached: %v", c.url, err), err)
}

func (c *Client) problemError(answer Response) error {
	e := &Error{}
	if json.Unmarshal(answer.Body, &e.Problem) != nil || e.Code == "" {
		return c.foreignError(answer)
	}
	e.Status = cmp.Or(e.Status, answer.Status)
	return e
}

func (c *Client) foreignError(answer Response) error {
	e := newError("", "Not the admin API", fmt.Sprintf("%s answers %d %s with %q, which is not an admin API response", c.url, answer.Status, http.StatusText(answer.Status), answer.Header.Get("Content-Type")), ErrForeign)
	e.Status = answer.Status
	if shouldRetry(answer, nil) { // the error status probably comes from a proxy in front of the API
		e.Code = CodeUnavailable
	}
	return e
}
