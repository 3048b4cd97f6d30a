package command

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/travel"
	"jetmesh/mesh"
)

// States of a [Command].
const (
	StatusPending   = "pending"   // waits for an executor
	StatusRunning   = "running"   // claimed, until LeaseUntil at the latest
	StatusSucceeded = "succeeded" // final: the command never changes again
	StatusFailed    = "failed"    // waits for NextRetryAt, or has no retries left
	StatusSkipped   = "skipped"   // an operator decided that it need not run
)

// A Command is an action to be executed once, typically to undo an earlier step. An optional field that is left zero
// gets the default named in its comment.
type Command struct {
	// ID is derived from the idempotency key, see [CommandID]. If the command has no key, ID is a canonical UUID and
	// serves as the key; an empty ID gets a new UUID of version 7.
	ID string `json:"id"`
	// Consumer names the service that executes the command: 1 to 64 of A-Z a-z 0-9 _ -.
	Consumer string `json:"consumer"`
	// Type names the action: tokens of A-Z a-z 0-9 _ - joined by dots, at most 128 bytes.
	Type string `json:"commandType"`
	// AggregateType and AggregateID name the entity that the command acts on, as in a [mesh.Event].
	AggregateType string `json:"aggregateType"`
	AggregateID   string `json:"aggregateId"`
	// IdempotencyKey names the business action, see [mesh.ValidateKey]. Optional.
	IdempotencyKey string `json:"idempotencyKey,omitempty"`
	// Payload reaches the handler byte for byte. With a JSON content type it must be valid JSON. It is stored as
	// base64, which takes 4/3 of its size, and the document must fit the server's max_payload.
	Payload []byte `json:"payload"`
	// ContentType of the payload; default application/json.
	ContentType string `json:"contentType"`
	// Headers follow the same rules as the headers of a [mesh.Event]. The handler's context has them too.
	Headers map[string]string `json:"headers,omitempty"`
	// TraceID ties the command to the request that caused it. It defaults to the context's trace id, or a new one.
	TraceID string `json:"traceId"`
	// TraceParent and TraceState are the W3C trace context of the caller that enqueued the command.
	TraceParent string `json:"traceParent,omitempty"`
	TraceState  string `json:"traceState,omitempty"`
	// MaxAttempts is how often the handler may fail before the command is exhausted; default 10, at most 1000. Enqueuing
	// moves the value to MaxRetries. If it is set, [ExecutorConfig].RetryFor does not apply.
	MaxAttempts int `json:"-"`
	// MaxRetries is the field in which a stored command has its limit. Like MaxAttempts, it counts the first attempt.
	// [mesh.NoRetries] is stored as 1.
	MaxRetries int `json:"maxRetries"`
	// NotBefore delays the command: it stays pending until the first sweep after this time, by the NATS server's clock.
	// An operator's decision ends the delay.
	NotBefore time.Time `json:"notBefore,omitzero"`

	// The following fields are set by this package, not by the caller.

	Status string `json:"status"`
	// MaxRetriesGiven is true if MaxRetries comes from the writer, and is not just the default.
	MaxRetriesGiven bool `json:"maxRetriesGiven,omitempty"`
	// RetryCount is the number of failures so far, and never decreases. RetriesBefore is its value when an operator
	// last reset the retry budget; those failures do not count against MaxRetries.
	RetryCount    int       `json:"retryCount"`
	RetriesBefore int       `json:"retriesBefore,omitempty"`
	Exhausted     bool      `json:"exhausted"` // the command failed, and no retry is planned
	NextRetryAt   time.Time `json:"nextRetryAt,omitzero"`
	ErrorCode     string    `json:"errorCode,omitempty"` // code of the last failure
	ErrorMessage  string    `json:"errorMessage,omitempty"`

	// FailingSince is the time of the first failure since the retry budget was last reset. Before RetryUntil, a command
	// without attempts left is still retried. Both are set only under [ExecutorConfig].RetryFor.
	FailingSince time.Time `json:"failingSince,omitzero"`
	RetryUntil   time.Time `json:"retryUntil,omitzero"`

	// Epoch grows with each claim and each operator decision. An executor that holds an older epoch can no longer
	// write.
	Epoch uint64 `json:"epoch"`
	// LockedBy is the instance or operator that claimed the running command at LockedAt. The command cannot be claimed
	// again before LeaseUntil.
	LockedBy   string    `json:"lockedBy,omitempty"`
	LockedAt   time.Time `json:"lockedAt,omitzero"`
	LeaseUntil time.Time `json:"leaseUntil,omitzero"`
	// Lost counts the consecutive claims whose lease expired before a result was stored.
	Lost int `json:"lost,omitempty"`

	Attempts  []mesh.Attempt `json:"attempts,omitempty"`  // the latest 20 attempts
	DecidedBy string         `json:"decidedBy,omitempty"` // the operator who made the latest decision
	Reason    string         `json:"reason,omitempty"`
	// DecisionID is the id of the job or request that made the latest decision, if it had one.
	DecisionID string `json:"decisionId,omitempty"`
	// Marked is true if an operator, not a handler, marked the command as failed.
	Marked bool `json:"marked,omitempty"`

	// Digest is a hash of the payload. It is set only on a trimmed command: when the bucket fills up, the oldest
	// succeeded commands keep only their id, status, consumer, type, aggregate and times.
	Digest string `json:"-"`

	// Outboxes lists the source ids of the outboxes that the command was written to. They are notified when it settles.
	Outboxes []string `json:"-"`

	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
	SettledAt time.Time `json:"settledAt,omitzero"` // when the command succeeded or was skipped
	ExpiresAt time.Time `json:"expiresAt,omitzero"` // when the server deletes the settled command
}

// CommandID returns the command id for an idempotency key: a UUID of version 8 derived from the key's SHA-256.
func CommandID(idempotencyKey string) string {
	sum := sha256.Sum256([]byte("jetmesh command\x00" + idempotencyKey))
	id := uuid.UUID(sum[:16])
	id[6] = id[6]&0x0f | 0x80
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}

// event converts the command to an event, so that the validation and tracing of events can be reused.
func (c *Command) event() mesh.Event {
	return mesh.Event{
		ID: c.ID, Consumer: c.Consumer, Type: c.Type, AggregateType: c.AggregateType, AggregateID: c.AggregateID,
		IdempotencyKey: c.IdempotencyKey, Payload: c.Payload, ContentType: c.ContentType, Headers: c.Headers,
		TraceID: c.TraceID, TraceParent: c.TraceParent, TraceState: c.TraceState, MaxAttempts: c.MaxAttempts, MaxRetries: c.MaxRetries,
		NotBefore: c.NotBefore,
	}
}

// prepare returns a new command as it will be stored: with defaults filled in, and without the fields that the caller
// may not set. It reports invalid fields as joined [mesh.FieldError]s and [mesh.KeyError]s.
func prepare(ctx context.Context, c Command) (Command, error) {
	e := c.event()
	travel.SetApart(ctx, &e)
	if e.IdempotencyKey != c.IdempotencyKey && c.ID == CommandID(c.IdempotencyKey) {
		c.ID = "" // the new key makes another
	}
	c.IdempotencyKey = e.IdempotencyKey
	e.Trace(ctx)
	err := renameTypeField(e.Validate())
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
	limit := cmp.Or(e.MaxAttempts, e.MaxRetries)
	return Command{
		ID: e.ID, Consumer: e.Consumer, Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID,
		IdempotencyKey: e.IdempotencyKey, Payload: e.Payload, ContentType: e.ContentType, Headers: withOutboxes(e.Headers, nil),
		TraceID: e.TraceID, TraceParent: e.TraceParent, TraceState: e.TraceState, MaxRetries: max(mesh.MaxRetries(limit), 1),
		MaxRetriesGiven: limit != 0, NotBefore: e.NotBefore.UTC(),
	}, nil
}

// renameTypeField changes the field name eventType to commandType in an event's validation errors.
func renameTypeField(err error) error {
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
			errs = append(errs, renameTypeField(part))
		}
		return errors.Join(errs...)
	}
	return err
}

// differs reports whether c has different content than from, the command that is stored under the same key.
func (c *Command) differs(from *Command) bool {
	if from.Digest != "" {
		return c.digest() != from.Digest
	}
	return c.IdempotencyKey != from.IdempotencyKey || c.ContentType != from.ContentType || !bytes.Equal(c.Payload, from.Payload)
}

// settled reports whether the command has succeeded or was skipped.
func (c *Command) settled() bool { return c.Status == StatusSucceeded || c.Status == StatusSkipped }

// dueAt returns when the command next needs an executor, or zero if it is settled or exhausted.
func (c *Command) dueAt() time.Time {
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

// lastAttempt returns the number of the last recorded attempt, or 0 if there is none.
func (c *Command) lastAttempt() int {
	if len(c.Attempts) == 0 {
		return 0
	}
	return c.Attempts[len(c.Attempts)-1].Number
}

const maxKeptAttempts = 20

func (c *Command) addAttempt(a mesh.Attempt) {
	a.Number = c.lastAttempt() + 1
	c.Attempts = append(c.Attempts[:len(c.Attempts):len(c.Attempts)], a)
	if n := len(c.Attempts); n > maxKeptAttempts {
		c.Attempts = c.Attempts[n-maxKeptAttempts:]
	}
}

// encode returns the command's document, at most limit bytes long. To make it fit, encode drops the oldest attempts,
// and then the error messages.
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
