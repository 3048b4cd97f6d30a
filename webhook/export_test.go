package webhook

import (
	"context"
	"time"

	"github.com/rs/zerolog"
)

// Tests do not wait for minutes.
func init() {
	storeFailingAfter = 10 * time.Millisecond
	minDisableAfter = 100 * time.Millisecond
}

// A Lane is an endpoint that answers as a test says, in a process that keeps its state alone.
type Lane struct{ *lane }

func NewLane(e Endpoint) Lane {
	return Lane{newLane("webhook", "default", new(e.withDefaults(endpointDefaults)), nil, NewMetrics(), zerolog.Nop())}
}

// Note is what an attempt says that ends now.
func (l Lane) Note(err error) { l.NoteSince(time.Now(), err) }

// NoteSince is Note of an attempt that began some time ago.
func (l Lane) NoteSince(began time.Time, err error) {
	l.recordAttempt(context.Background(), &Attempt{StartedAt: began, Err: err}, err)
}

// ErrGone is what an answer of 410 comes to.
var ErrGone = newAttemptError(CodeGone, "it is gone")

func (l Lane) State() State {
	st, _ := l.currentState(context.Background())
	return st
}

// Change is what another process does to the state.
func (l Lane) Change(fn func(*State) bool) { l.updateState(context.Background(), fn) }

// Succeed is what another process notes of a success.
func (st *State) Succeed() bool { return st.succeed(time.Now()) }

// RenewAfter is how long connections are used by new requests.
func (c *Client) RenewAfter(d time.Duration) { c.renewAfter = d }

// BeforeConnect is called with each address that a client is about to connect to; an error keeps it from that.
func (c *Client) BeforeConnect(fn func(address string) error) { c.guard.beforeConnect = fn }

// RetryAfter is what the answer asked for.
func (a *Attempt) RetryAfter() time.Duration { return a.retryAfter }

// RetryAfter reads a header.
var RetryAfter = retryAfter
