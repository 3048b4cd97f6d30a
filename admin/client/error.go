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

// Codes of problems that a program may act on. [Problem].Code has them all.
const (
	CodeInvalid         = "invalid_request" // Errors names the fields
	CodeUnauthenticated = "unauthenticated"
	CodeDenied          = "permission_denied"
	CodeNotFound        = "not_found"
	CodeTransition      = "illegal_transition" // CurrentStatus says how it stands
	CodeConflict        = "conflict"
	CodePrecondition    = "precondition_failed" // it has another ETag than IfMatch
	CodeKeyReused       = "idempotency_key_reused"
	CodeKeyInUse        = "idempotency_key_in_use"
	CodeUnavailable     = "unavailable"
	CodeTimeout         = "timeout"
	CodeInterrupted     = "interrupted" // of this package: the caller's context has ended
)

// ErrForeign is the cause of an error when something else than the admin API has answered.
var ErrForeign = errors.New("not the admin API")

// An Error is why a call was not done.
//
//	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeNotFound {
type Error struct {
	Problem       // as the API said it: Code, Status, Errors by field, RequestId
	Err     error // the cause if the API did not answer, else nil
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

func failed(code, title, detail string, cause error) *Error {
	return &Error{Problem{Type: "about:blank", Code: code, Title: title, Detail: detail}, cause}
}

// invalid is the error for a bad argument to this package.
func invalid(field, detail string) *Error {
	e := failed(CodeInvalid, "Invalid", field+" "+detail, nil)
	e.Errors = append(e.Errors, struct {
		Detail string `json:"detail"`
		Field  string `json:"field"`
	}{detail, field})
	return e
}

// noAnswer says why the API did not answer. asking is the request's context, within the caller's.
func (c *Client) noAnswer(caller, asking context.Context, err error) error {
	if caller.Err() != nil {
		return failed(CodeInterrupted, "Interrupted", "interrupted while waiting for "+c.url, caller.Err())
	}
	if timeout := net.Error(nil); asking.Err() != nil || errors.As(err, &timeout) && timeout.Timeout() {
		return failed(CodeTimeout, "No answer in time", fmt.Sprintf("%s did not answer within %s", c.url, c.timeout), err)
	}
	if wrapped := (*url.Error)(nil); errors.As(err, &wrapped) {
		err = wrapped.Err // the address is said already
	}
	return failed(CodeUnavailable, "Not reachable", fmt.Sprintf("%s cannot be reached: %v", c.url, err), err)
}

func (c *Client) refusal(answer Response) error {
	e := &Error{}
	if json.Unmarshal(answer.Body, &e.Problem) != nil || e.Code == "" {
		return c.foreign(answer)
	}
	e.Status = cmp.Or(e.Status, answer.Status)
	return e
}

func (c *Client) foreign(answer Response) error {
	e := failed("", "Not the admin API", fmt.Sprintf("%s answers %d %s with %q, which is not an admin API response", c.url, answer.Status, http.StatusText(answer.Status), answer.Header.Get("Content-Type")), ErrForeign)
	e.Status = answer.Status
	if again(answer, nil) { // a proxy before it
		e.Code = CodeUnavailable
	}
	return e
}
