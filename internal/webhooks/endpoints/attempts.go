package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// An Attempt is the stored record of a request to an endpoint.
type Attempt struct {
	EventID   string        `json:"eventId"`
	EventType string        `json:"eventType"`
	Number    int           `json:"attempt"`
	StartedAt time.Time     `json:"startedAt"`
	Connected time.Duration `json:"connectedNs,omitempty"` // time to get a connection
	FirstByte time.Duration `json:"firstByteNs,omitempty"` // time to the first response byte
	Duration  time.Duration `json:"durationNs"`
	Status    int           `json:"status,omitempty"`   // 0 if there was no response
	Answer    string        `json:"answer,omitempty"`   // the start of the response body, without secrets
	Location  string        `json:"location,omitempty"` // the redirect target
	Succeeded bool          `json:"succeeded"`
	ErrorCode string        `json:"errorCode,omitempty"`
	Error     string        `json:"error,omitempty"`
	ToTenant  bool          `json:"toTenant,omitempty"` // the sender knew the endpoint as a tenant's

	Request *Request  `json:"request,omitempty"` // nil if no request was made, or the attempt was stored without it
	Halved  *[]string `json:"halved,omitempty"`  // see [webhook.Attempt.Halved]; a pointer keeps attempts comparable

	Seq      uint64 `json:"-"` // the entry's sequence in the log stream
	Endpoint string `json:"-"` // the endpoint's id; set only in search results
}

// A Request is the logged part of an HTTP request. The body is not logged, because it comes from the event.
type Request struct {
	Headers map[string]string `json:"headers"` // see [webhook.Attempt.RequestHeaders]
}

// BatchID returns the batch's id if the request was a batch, and "" otherwise.
func (a *Attempt) BatchID() string {
	if a.Request == nil || !strings.HasPrefix(a.Request.Headers[webhook.HeaderEventID], webhook.BatchIDPrefix) {
		return ""
	}
	return a.Request.Headers[webhook.HeaderEventID]
}

// EventIDs returns the ids of the events that the entry covers. A batch normally has one entry per event; a batch that
// was split has one entry for all of them.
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

// Attempts is the delivery log: each endpoint's latest 1000 requests of the last 7 days, in the stream
// MESH_WEBHOOK_ATTEMPTS. The log is best-effort, and may miss requests made during a NATS outage. The mesh's failure
// records hold every failure.
type Attempts struct{ Mesh *mesh.Mesh }

// Note appends an attempt to an endpoint's log. It does not wait for an ack.
func (l Attempts) Note(endpoint string, a Attempt) { l.record(&Endpoint{ID: endpoint}, a) }

// record appends an attempt to the log, and a failed one also to the failure log.
func (l Attempts) record(e *Endpoint, a Attempt) {
	a.ToTenant = e.Tenant != ""
	data, err := json.Marshal(a)
	if err == nil {
		err = l.Mesh.Conn().Publish(l.Mesh.Names.AttemptSubject(e.ID), data)
	}
	if err == nil && !a.Succeeded {
		err = l.Mesh.Conn().Publish(hookstream.Of(l.Mesh.Names).FailureSubject(e.ID), data)
	}
	if err != nil {
		l.Mesh.Logger().Debug().Err(err).Str("endpoint", e.ID).Msg("cannot store a webhook attempt in the delivery log")
	}
}

// Forget deletes the logged attempts of a removed endpoint. It needs the admin role.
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

// Of calls fn with an endpoint's attempts for the given event ids, oldest first. It reports a split batch once for each
// matching event.
func (l Attempts) Of(ctx context.Context, endpoint string, events map[string]bool, fn func(Attempt)) error {
	attempts := streamread.Source{JS: l.Mesh.JetStream(), Stream: l.Mesh.Names.AttemptsStream(), Subject: l.Mesh.Names.AttemptSubject(endpoint)}
	return attempts.All(ctx, func(msg *streamread.Message) bool {
		var a Attempt
		if json.Unmarshal(msg.Data, &a) != nil {
			return true
		}
		for _, id := range a.EventIDs() {
			if events[id] {
				a.Seq = msg.Seq
				a.EventID = id
				fn(a)
			}
		}
		return true
	})
}

// Delivered returns the ids of the events that the log shows an endpoint to have accepted, in that order.
func (l Attempts) Delivered(ctx context.Context, endpoint string) (ids []string, err error) {
	attempts := streamread.Source{JS: l.Mesh.JetStream(), Stream: l.Mesh.Names.AttemptsStream(), Subject: l.Mesh.Names.AttemptSubject(endpoint)}
	err = attempts.All(ctx, func(msg *streamread.Message) bool {
		if a := (Attempt{}); json.Unmarshal(msg.Data, &a) == nil && a.Succeeded {
			ids = append(ids, a.EventID)
		}
		return true
	})
	return ids, err
}

// List returns up to limit of an endpoint's attempts whose Seq is below before, newest first. If before is 0, it starts
// at the newest.
func (l Attempts) List(ctx context.Context, endpoint string, limit int, before uint64) ([]Attempt, error) {
	list, _, err := l.Search(ctx, Query{Endpoint: endpoint}, limit, before)
	return list, err
}
