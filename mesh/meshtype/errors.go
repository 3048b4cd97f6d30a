package meshtype

import (
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsx/kv"
)

// ErrConflict means that a record or document was changed concurrently. Read it again before deciding.
var ErrConflict = kv.ErrConflict

// ErrUnreadable means that a stored failure record does not decode, for example after a manual edit. Delete its key in
// the bucket; the event's outbox row then determines its state.
var ErrUnreadable = errors.New("the record does not decode: delete its key in the bucket of failure records")

// ErrNoDeadLetter means that no dead letter has the given sequence.
var ErrNoDeadLetter = errors.New("mesh: no such dead letter")

// ErrNoSubscription means that the server has no subscription with the given name.
var ErrNoSubscription = errors.New("mesh: no such subscription")

// ErrInUse means that a process is consuming the subscription.
var ErrInUse = errors.New("mesh: the subscription is being consumed: stop its processes, or force it")

// PermissionError says that the server does not let this connection's user use a subject. It wraps
// [nats.ErrPermissionViolation].
type PermissionError struct {
	Subject   string
	Subscribe bool   // true if subscribing was denied, false if publishing was
	User      string // the user in the connection's URL, if any
	Inbox     bool   // the user may not receive replies, so every request fails
}

func (e *PermissionError) Error() string {
	user := "this NATS user"
	if e.User != "" {
		user = "NATS user " + e.User
	}
	switch {
	case e.Inbox:
		return fmt.Sprintf("mesh: %s may not receive replies on %s: set the inbox prefix that its permissions name", user, e.Subject)
	case e.Subscribe:
		return fmt.Sprintf("mesh: %s may not subscribe to %s: its permissions on the server do not allow it", user, e.Subject)
	}
	return fmt.Sprintf("mesh: %s may not publish to %s: its permissions on the server do not allow it", user, e.Subject)
}

func (e *PermissionError) Unwrap() error { return nats.ErrPermissionViolation }

// An UnansweredError names durables that exist but cannot be read now, because they are electing a new leader. That
// takes a few seconds. Never treat these durables as deleted.
type UnansweredError struct{ Durables []string }

func (e *UnansweredError) Error() string {
	return fmt.Sprintf("mesh: durables %s have no leader at the moment, try again in a few seconds", strings.Join(e.Durables, ", "))
}

// A ChangeError refuses a change of subscriptions because of their present state.
type ChangeError struct{ Reason string }

func (e *ChangeError) Error() string { return "mesh: " + e.Reason }
