package notify

import (
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/text/clip"
)

// A Notification reports one failure to a program. Its JSON is the body of webhooks and of messages to subjects. Status
// "failed" without a NextRetryAt means that the event or command has no retries left.
type Notification struct {
	ID     string    `json:"id"` // set by the notifier; stays the same when sending is retried
	Source string    `json:"source"`
	Key    string    `json:"dedupeKey"` // default: source, consumer, type, business id and error code, joined by colons
	Link   string    `json:"link"`      // link to the console; default /outbox
	At     time.Time `json:"at"`        // time of the failure; default now

	OutboxID       string    `json:"outboxId,omitempty"`   // the outbox that the event was written to
	BusinessID     string    `json:"businessId,omitempty"` // id of the event, command, saga or endpoint
	Subscription   string    `json:"subscription,omitempty"`
	Consumer       string    `json:"consumer,omitempty"`
	Type           string    `json:"type,omitempty"` // type of the event, command or saga
	AggregateType  string    `json:"aggregateType,omitempty"`
	AggregateID    string    `json:"aggregateId,omitempty"`
	IdempotencyKey string    `json:"idempotencyKey,omitempty"`
	Status         string    `json:"status,omitempty"`
	RetryCount     int       `json:"retryCount"`
	MaxRetries     int       `json:"maxRetries"`
	NextRetryAt    time.Time `json:"nextRetryAt,omitzero"`
	TraceID        string    `json:"traceId,omitempty"`
	NoHandler      bool      `json:"noHandler"` // no handler was registered for the type
	ErrorCode      string    `json:"errorCode,omitempty"`
	ErrorMessage   string    `json:"errorMessage,omitempty"`

	givenUp string // identifies a final failure, per subscription and replay; empty if a retry follows
}

const (
	maxTextBytes = 2048
	consolePath  = "/outbox"
)

// fillDefaults fills in defaults, and truncates long fields.
func (n *Notification) fillDefaults(now time.Time) {
	if n.Key == "" {
		n.Key = strings.Join([]string{n.Source, n.Consumer, n.Type, n.BusinessID, n.ErrorCode}, ":")
	}
	if n.Link == "" {
		n.Link = consolePath
	}
	if n.At.IsZero() {
		n.At = now
	}
	for _, text := range []*string{&n.Key, &n.Link, &n.OutboxID, &n.BusinessID, &n.Subscription, &n.Consumer, &n.Type, &n.AggregateType,
		&n.AggregateID, &n.IdempotencyKey, &n.Status, &n.TraceID, &n.ErrorCode, &n.ErrorMessage} {
		*text = clip.Text(*text, maxTextBytes)
	}
}

// Title returns a one-line summary of the notification.
func (n *Notification) Title() string {
	text := n.Source
	for _, part := range []string{n.Consumer, n.Type, n.BusinessID} {
		if part != "" {
			text += " " + part
		}
	}
	if n.ErrorCode != "" {
		text += " (" + n.ErrorCode + ")"
	}
	return clip.Text(oneLine(text), 300)
}

// Text returns the notification as plain text.
func (n *Notification) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n", n.Title())
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s: %s\n", name, oneLine(value))
		}
	}
	line("status", n.Status)
	if n.MaxRetries > 0 {
		line("failed", fmt.Sprintf("%d of %d times", n.RetryCount, n.MaxRetries))
	}
	if !n.NextRetryAt.IsZero() {
		line("next attempt", n.NextRetryAt.UTC().Format(time.RFC3339))
	}
	if n.NoHandler {
		line("handler", "none for this type")
	}
	line("error", n.ErrorCode)
	line("message", n.ErrorMessage)
	line("aggregate", strings.Trim(n.AggregateType+"/"+n.AggregateID, "/"))
	line("idempotency key", n.IdempotencyKey)
	line("subscription", n.Subscription)
	line("outbox", n.OutboxID)
	line("trace", n.TraceID)
	line("at", n.At.UTC().Format(time.RFC3339))
	line("see", n.Link)
	return b.String()
}
