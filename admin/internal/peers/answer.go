package peers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
)

// BasePath is the common start of the API's paths.
const BasePath = "/api/v1/admin/outbox"

// A Request is a request to the API of one outbox.
type Request struct {
	Method string      `json:"method"`          // default GET
	Path   string      `json:"path"`            // below BasePath and percent-encoded, such as "/trace/O-2"
	Query  url.Values  `json:"query,omitempty"` // the parameter outbox is left out
	Header http.Header `json:"header,omitempty"`
	Body   []byte      `json:"-"` // JSON
	// ReadOnly marks a POST that changes nothing, so that it ends with the caller's deadline as a GET does.
	ReadOnly bool `json:"-"`
}

// An Answer is an outbox's response to a [Request], or the reason why there is none.
type Answer struct {
	Outbox client.OutboxInfo
	Status int // 0 if no admin server responded
	Header http.Header
	Body   []byte

	// Reason and Detail are empty if the status is 2xx or 404: an outbox that lacks a record has answered.
	Reason client.OutboxAnswerReason
	Detail string // for people, with the remedy
	// MayHaveRun is true if there is no response, but a server may have received the request.
	MayHaveRun bool
}

// Summary returns the answer's entry in the list of outboxes that a merged response carries.
func (a Answer) Summary() client.OutboxAnswer {
	return client.OutboxAnswer{Name: a.Outbox.Name, Source: a.Outbox.Source, Answered: a.Reason == "", Reason: a.Reason, Detail: a.Detail}
}

// Err returns nil if the status is 2xx. Otherwise it returns the outbox's problem, or a 503 if there was no response.
func (a Answer) Err() error {
	if a.Status/100 == 2 {
		return nil
	}
	p := new(problem.Problem)
	if json.Unmarshal(a.Body, &p.Problem) != nil || p.Code == "" {
		return problem.New(503, problem.CodeUnavailable, fmt.Sprintf("outbox %s: %s", a.Outbox.Name, a.Detail))
	}
	return p
}

// Decode reads the body of a 2xx response into v. For any other answer it returns [Answer.Err].
func (a Answer) Decode(v any) error {
	if err := a.Err(); err != nil {
		return err
	}
	if err := json.Unmarshal(a.Body, v); err != nil {
		return fmt.Errorf("peers: the answer of outbox %s: %w", a.Outbox.Name, err)
	}
	return nil
}
