package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/hookstream"
	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// An Attempt is the stored record of a request to an endpoint.
type Attempt struct {
	EventID   string        `json:"eventId"`
	EventType string        `json:"eventType"`
	Number    int           `json:"attempt"`
	StartedAt time.Time     `json:"startedAt"`
	Connected time.Duration `json:"connectedNs,omitempty"` // until there was a connection
	FirstByte time.Duration `json:"firstByteNs,omitempty"` // until the answer began
	Duration  time.Duration `json:"durationNs"`
	Status    int           `json:"status,omitempty"`   // 0: no answer
	Answer    string        `json:"answer,omitempty"`   // its beginning, without secrets
	Location  string        `json:"location,omitempty"` // of a redirect
	Succeeded bool          `json:"succeeded"`
	ErrorCode string        `json:"errorCode,omitempty"`
	Error     string        `json:"error,omitempty"`

	Request *Request  `json:"request,omitempty"` // nil: none was made, or the first release made it
	Halved  *[]string `json:"halved,omitempty"`  // see [webhook.Attempt.Halved]; a pointer keeps attempts comparable

	Seq      uint64 `json:"-"` // in the stream
	Endpoint string `json:"-"` // its id, in the result of a search
}

// A Request is the logged part of an HTTP request; the body is the event's.
type Request struct {
	Headers map[string]string `json:"headers"` // see [webhook.Attempt.RequestHeaders]
}

// BatchID is the Webhook-Id of the request if that was a batch, else empty.
func (a *Attempt) BatchID() string {
	if a.Request == nil || !strings.HasPrefix(a.Request.Headers[webhook.HeaderEventID], webhook.BatchIDPrefix) {
		return ""
	}
	return a.Request.Headers[webhook.HeaderEventID]
}

// EventIDs are the events that the entry is about. A batch has an entry for each of its events, unless it was halved.
func (a *Attempt) EventIDs() []string {
	if a.Halved != nil {
		return *a.Halved
	}
	return []string{a.EventID}
}

// AttemptOf converts a request's result to its stored form.
func AttemptOf(a *webhook.Attempt) Attempt {
	kept := Attempt{
		EventID: a.EventID, EventType: a.Type, Number: a.Number, StartedAt: a.StartedAt.UTC(), Connected: a.Connected, FirstByte: a.FirstByte, Duration: a.Duration,
		Status: a.Status, Answer: a.Answer, Location: a.Location, Succeeded: a.Err == nil,
	}
	if halved := a.Halved(); len(halved) > 0 {
		kept.Halved = &halved
	}
	if headers := a.RequestHeaders(); headers != nil {
		kept.Request = &Request{headers}
	}
	if a.Err != nil {
		kept.Error = a.Err.Error()
		if coded := interface{ ErrorCode() string }(nil); errors.As(a.Err, &coded) {
			kept.ErrorCode = coded.ErrorCode()
		}
	}
	return kept
}

// Attempts are the latest requests to each endpoint: 1000 of the last 7 days, in the stream MESH_WEBHOOK_ATTEMPTS. They are for people to
// look at: some may be missing that were made while NATS was away. Failures are also kept in the failure records, which miss none.
type Attempts struct{ Mesh *mesh.Mesh }

// Note adds one. It does not wait for an ack.
func (l Attempts) Note(endpoint string, a Attempt) { l.note(endpoint, a, false) }

// note adds a failed one to the log of failures too, if there is such a log.
func (l Attempts) note(endpoint string, a Attempt, logsFailures bool) {
	data, err := json.Marshal(a)
	if err == nil {
		err = l.Mesh.Conn().Publish(l.Mesh.Names.AttemptSubject(endpoint), data)
	}
	if err == nil && logsFailures && !a.Succeeded {
		err = l.Mesh.Conn().Publish(hookstream.Of(l.Mesh.Names).FailureSubject(endpoint), data)
	}
	if err != nil {
		l.Mesh.Logger().Debug().Err(err).Str("endpoint", endpoint).Msg("cannot store a webhook attempt in the delivery log")
	}
}

// Forget deletes those of an endpoint that is no more. It needs the rights of the admin.
func (l Attempts) Forget(ctx context.Context, endpoint string) error {
	for _, failures := range []bool{false, true} {
		log, err := l.open(ctx, endpoint, failures)
		if err == nil {
			err = log.Opened.Purge(ctx, jetstream.WithPurgeSubject(log.Subject))
		}
		if err != nil {
			return fmt.Errorf("webhook: delete the attempts at endpoint %s: %w", endpoint, err)
		}
	}
	return nil
}

// Of calls fn with those of an endpoint that were about some events, the oldest first. It gets a halved batch once for each of them.
func (l Attempts) Of(ctx context.Context, endpoint string, events map[string]bool, fn func(Attempt)) error {
	attempts := streamread.Source{JS: l.Mesh.JetStream(), Stream: l.Mesh.Names.AttemptsStream(), Subject: l.Mesh.Names.AttemptSubject(endpoint)}
	return attempts.All(ctx, func(msg *streamread.Message) bool {
		var a Attempt
		if json.Unmarshal(msg.Data, &a) != nil {
			return true
		}
		for _, id := range a.EventIDs() {
			if events[id] {
				a.Seq, a.EventID = msg.Seq, id
				fn(a)
			}
		}
		return true
	})
}

// List reads those of an endpoint that were noted before the one with a Seq, newest first; 0: all.
func (l Attempts) List(ctx context.Context, endpoint string, limit int, before uint64) ([]Attempt, error) {
	list, _, err := l.Search(ctx, Query{Endpoint: endpoint}, limit, before)
	return list, err
}
