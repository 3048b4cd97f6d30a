package command

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/mesh"
)

// States of a [Command].
const (
	StatusPending   = "pending"   // waits for an executor
	StatusRunning   = "running"   // claimed, until LeaseUntil at the latest
	StatusSucceeded = "succeeded" // for good
	StatusFailed    = "failed"    // waits for NextRetryAt, or is exhausted
	StatusSkipped   = "skipped"   // an operator made it unnecessary
)

// A Command is something to be done, or undone, once. The zero value of an optional field means
// the default that the field names.
type Command struct {
	// ID is derived from the idempotency key, see [CommandID]. Of a command without one it is a UUID in its canonical
	// form, made (version 7) when empty: then the id is the key.
	ID string `json:"id"`
	// Consumer is who executes it: 1 to 64 of A-Z a-z 0-9 _ -.
	Consumer string `json:"consumer"`
	// Type names the action: tokens of A-Z a-z 0-9 _ - joined by dots, at most 128 bytes.
	Type string `json:"commandType"`
	// AggregateType and AggregateID name the thing it is done to, as those of a [mesh.Event].
	AggregateType string `json:"aggregateType"`
	AggregateID   string `json:"aggregateId"`
	// IdempotencyKey names the business action, see [mesh.ValidateKey]. Optional.
	IdempotencyKey string `json:"idempotencyKey,omitempty"`
	// Payload reaches the handler byte for byte as it was given. For a JSON content type it must be valid JSON. In the
	// document it takes 4/3 of its size; the document must fit the server's max_payload.
	Payload []byte `json:"payload"`
	// ContentType of the payload; default application/json.
	ContentType string `json:"contentType"`
	// Headers as those of a [mesh.Event].
	Headers map[string]string `json:"headers,omitempty"`
	// TraceID ties the command to the request that caused it; default: the context's, else a new one.
	TraceID string `json:"traceId"`
	// TraceParent and TraceState are the W3C trace context of the caller that enqueued the command.
	TraceParent string `json:"traceParent,omitempty"`
	TraceState  string `json:"traceState,omitempty"`
	// MaxRetries is how many failures exhaust the command; default 10, at most 1000. [mesh.NoRetries] and 1 mean one attempt,
	// and are stored as 1.
	MaxRetries int `json:"maxRetries"`
	// NotBefore delays the command: it stays pending until the first sweep after this time, by the NATS server's clock. An
	// operator's decision ends the delay.
	NotBefore time.Time `json:"notBefore,omitzero"`

	// The following fields are set by this package, not by the caller.

	Status string `json:"status"`
	// RetryCount is the history of the command: it only grows. RetriesBefore of it do not count against MaxRetries any
	// more, since an operator reset the budget.
	RetryCount    int       `json:"retryCount"`
	RetriesBefore int       `json:"retriesBefore,omitempty"`
	Exhausted     bool      `json:"exhausted"` // failed, and no retry is planned
	NextRetryAt   time.Time `json:"nextRetryAt,omitzero"`
	ErrorCode     string    `json:"errorCode,omitempty"` // of the last failure
	ErrorMessage  string    `json:"errorMessage,omitempty"`

	// Epoch grows with each claim and each operator's decision. A holder of an older epoch can no longer write.
	Epoch uint64 `json:"epoch"`
	// LockedBy is the instance, or the operator, that has the running command, since
	// LockedAt. The command cannot be claimed again before LeaseUntil.
	LockedBy   string    `json:"lockedBy,omitempty"`
	LockedAt   time.Time `json:"lockedAt,omitzero"`
	LeaseUntil time.Time `json:"leaseUntil,omitzero"`
	// Lost counts the claims in a row that ended with their lease, without an outcome.
	Lost int `json:"lost,omitempty"`

	Attempts  []mesh.Attempt `json:"attempts,omitempty"`  // the latest 20
	DecidedBy string         `json:"decidedBy,omitempty"` // the operator who decided last
	Reason    string         `json:"reason,omitempty"`
	// DecisionID is of the job or request that the latest decision came from, where it has one.
	DecisionID string `json:"decisionId,omitempty"`
	// Marked: it failed by an operator's word, not by an attempt.
	Marked bool `json:"marked,omitempty"`

	// Digest is set when the bucket's room was needed: of the oldest commands that succeeded only id, status, consumer, type, aggregate and times
	// are left then. It tells the payload that was from others.
	Digest string `json:"-"`

	// Outboxes are the source ids of those in which the command was written. They are told of its end.
	Outboxes []string `json:"-"`

	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
	SettledAt time.Time `json:"settledAt,omitzero"` // when it succeeded or was skipped
	ExpiresAt time.Time `json:"expiresAt,omitzero"` // when a settled command is forgotten
}

// CommandID is the id of the command with an idempotency key: a UUID of version 8 made of the key's SHA-256.
func CommandID(idempotencyKey string) string {
	sum := sha256.Sum256([]byte("jetmesh command\x00" + idempotencyKey))
	id := uuid.UUID(sum[:16])
	id[6] = id[6]&0x0f | 0x80
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}

// event is the command as an event, whose rules are those of commands.
func (c *Command) event() mesh.Event {
	return mesh.Event{
		ID: c.ID, Consumer: c.Consumer, Type: c.Type, AggregateType: c.AggregateType, AggregateID: c.AggregateID,
		IdempotencyKey: c.IdempotencyKey, Payload: c.Payload, ContentType: c.ContentType, Headers: c.Headers,
		TraceID: c.TraceID, TraceParent: c.TraceParent, TraceState: c.TraceState, MaxRetries: c.MaxRetries, NotBefore: c.NotBefore,
	}
}

// prepare returns a new command as it is stored: with defaults filled in, and without the fields that the caller may not set.
// Invalid fields are reported as [mesh.FieldError]s and [mesh.KeyError]s joined.
func prepare(ctx context.Context, c Command) (Command, error) {
	e := c.event()
	e.Trace(ctx)
	err := commandFields(e.Validate())
	switch derived := CommandID(c.IdempotencyKey); {
	case c.IdempotencyKey != "" && c.ID != "" && c.ID != derived:
		err = errors.Join(err, &mesh.FieldError{Field: "id", Reason: "is derived from the idempotency key: leave it out"})
	case c.IdempotencyKey != "":
		e.ID = derived
	case c.ID == "":
		id, idErr := uuid.NewV7()
		if idErr != nil {
			return Command{}, fmt.Errorf("command: make a command id: %w", idErr)
		}
		e.ID = id.String()
	default:
		if id, parseErr := uuid.Parse(c.ID); parseErr == nil && id.Version() == 8 {
			err = errors.Join(err, &mesh.FieldError{Field: "id", Reason: "is derived from an idempotency key (version 8): give the key too, or another id"})
		}
	}
	if err != nil {
		return Command{}, fmt.Errorf("command: refused: %w", err)
	}
	if e.ContentType == "" {
		e.ContentType = mesh.DefaultContentType
	}
	if e.Payload == nil {
		e.Payload = []byte{}
	}
	return Command{
		ID: e.ID, Consumer: e.Consumer, Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID,
		IdempotencyKey: e.IdempotencyKey, Payload: e.Payload, ContentType: e.ContentType, Headers: withOutboxes(e.Headers, nil),
		TraceID: e.TraceID, TraceParent: e.TraceParent, TraceState: e.TraceState, MaxRetries: max(mesh.MaxRetries(e.MaxRetries), 1),
		NotBefore: e.NotBefore.UTC(),
	}, nil
}

// commandFields renames the one field that commands call otherwise than events.
func commandFields(err error) error {
	switch e := err.(type) {
	case nil:
		return nil
	case *mesh.FieldError:
		if e.Field == "eventType" {
			return &mesh.FieldError{Field: "commandType", Reason: e.Reason}
		}
		return e
	case interface{ Unwrap() []error }:
		var errs []error
		for _, part := range e.Unwrap() {
			errs = append(errs, commandFields(part))
		}
		return errors.Join(errs...)
	}
	return err
}

// differs reports whether another command was meant than the one that is stored under its key.
func (c *Command) differs(from *Command) bool {
	if c.Consumer != from.Consumer || c.Type != from.Type || c.AggregateType != from.AggregateType || c.AggregateID != from.AggregateID {
		return true
	}
	if from.Digest != "" {
		return c.digest() != from.Digest
	}
	return c.IdempotencyKey != from.IdempotencyKey || c.ContentType != from.ContentType || !bytes.Equal(c.Payload, from.Payload)
}

// settled reports whether nothing is left to be done, unless an operator wants it.
func (c *Command) settled() bool { return c.Status == StatusSucceeded || c.Status == StatusSkipped }

// due is when the command next needs an executor; zero: never, unless an operator decides something.
func (c *Command) due() time.Time {
	switch c.Status {
	case StatusPending:
		if c.NotBefore.After(c.UpdatedAt) {
			return c.NotBefore
		}
		return c.UpdatedAt
	case StatusRunning:
		return c.LeaseUntil
	case StatusFailed:
		return c.NextRetryAt
	}
	return time.Time{}
}

// attempt is the number of the last attempt that was recorded.
func (c *Command) attempt() int {
	if len(c.Attempts) == 0 {
		return 0
	}
	return c.Attempts[len(c.Attempts)-1].Number
}

const keptAttempts = 20

func (c *Command) addAttempt(a mesh.Attempt) {
	a.Number = c.attempt() + 1
	c.Attempts = append(c.Attempts[:len(c.Attempts):len(c.Attempts)], a)
	if n := len(c.Attempts); n > keptAttempts {
		c.Attempts = c.Attempts[n-keptAttempts:]
	}
}

// encode is the document, at most limit bytes long. If its history makes it too long, the oldest attempts are dropped, then the error texts.
func (c Command) encode(limit int) ([]byte, error) {
	c.Headers = withOutboxes(c.Headers, c.Outboxes)
	for {
		data, err := json.Marshal(c)
		if err != nil {
			return nil, fmt.Errorf("command: encode command %s: %w", c.ID, err)
		}
		switch {
		case len(data) <= limit:
			return data, nil
		case len(c.Attempts) > 1:
			c.Attempts = c.Attempts[1:]
		case len(c.Attempts) == 1 && c.Attempts[0].ErrorMessage != "":
			a := c.Attempts[0]
			a.ErrorMessage = ""
			c.Attempts = []mesh.Attempt{a}
		case len(c.ErrorMessage) > 0:
			c.ErrorMessage = ""
		default:
			return nil, fmt.Errorf("command: refused: %w", &mesh.FieldError{Field: "payload",
				Reason: fmt.Sprintf("makes a document of %d bytes, more than the limit of %d", len(data), limit)})
		}
	}
}
