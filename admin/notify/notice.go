package notify

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"math"
	"strings"
	"time"

	"jetmesh/mesh"
)

// States of a notice; see the package.
const (
	stateWaiting = "waiting"
	stateSending = "sending"
	stateSent    = "sent"
	stateFailed  = "failed"
)

// Prefixes of the keys of notices. Older servers do not see those for people: they would give them up within minutes, or at once
// without a mail server.
const (
	noticeKey = "notice."
	alertKey  = "alert."
)

// A message is stored with one of its fields set. Sinks for people always get an Alert.
type message struct {
	Notification *Notification `json:"notification,omitempty"`
	Alert        *Alert        `json:"alert,omitempty"`
}

func (m message) id() string {
	if m.Notification != nil {
		return m.Notification.ID
	}
	return m.Alert.ID
}

func (m message) text() string {
	if m.Notification != nil {
		return m.Notification.Text()
	}
	return m.Alert.Text()
}

func (m message) isTest() bool { return m.Alert != nil && m.Alert.State == AlertTest }

// A notice is one message on its way to one receiver. When it is over it holds no more than when it may be forgotten.
type notice struct {
	message
	State       string    `json:"state"`
	RuleID      string    `json:"ruleId,omitempty"`
	Receiver    *Receiver `json:"receiver,omitempty"`
	CreatedAt   time.Time `json:"createdAt"`
	DedupeUntil time.Time `json:"dedupeUntil"`
	Attempts    int       `json:"attempts,omitempty"` // that were begun
	NextAt      time.Time `json:"nextAt,omitzero"`
	LeaseUntil  time.Time `json:"leaseUntil,omitzero"` // of the notifier that sends it
	HoldUntil   time.Time `json:"holdUntil,omitzero"`  // the receiver's Retry-After, which holds the whole lane
	GivenUp     string    `json:"givenUp,omitempty"`   // see Notification.givenUp

	key      string
	revision uint64
}

// noticeOf returns the key of the notice for a rule, receiver and dedupe key. It holds only a digest of the target.
func noticeOf(r *Rule, to Receiver, dedupe string) string {
	if to.forPeople() {
		return alertKey + digest(r.ID, to.id(), dedupe)
	}
	return noticeKey + digest(r.ID, to.Kind, to.Target, to.Format, dedupe)
}

func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:16])
}

func newNotice(r *Rule, to Receiver, dedupe string, now time.Time, window time.Duration) *notice {
	return &notice{State: stateWaiting, RuleID: r.ID, Receiver: &to, CreatedAt: now.UTC(), DedupeUntil: now.Add(window).UTC(), key: noticeOf(r, to, dedupe)}
}

func decodeNotice(key string, data []byte, revision uint64) (*notice, bool) {
	n := &notice{key: key, revision: revision}
	if json.Unmarshal(data, n) != nil || !n.over() && (n.Receiver == nil || n.message == message{}) {
		return nil, false
	}
	return n, true
}

func (n *notice) over() bool { return n.State == stateSent || n.State == stateFailed }

// backoff is a variable for tests alone. Its base gives the first attempts the mean pause that older servers have.
var backoff = mesh.Backoff{Base: 1500 * time.Millisecond, Cap: 5 * time.Minute}

// planRetry counts a failed attempt by the rules for events and commands, and reports whether another one follows.
// attempts is their limit; 0 means none.
func (n *notice) planRetry(f mesh.Failure, attempts int, now time.Time) bool {
	// A refusal ends only a program's notification. People need theirs after a password or a channel was mended.
	f.Permanent = f.Permanent && !n.Receiver.forPeople()
	if f.Delay > 0 {
		n.HoldUntil = now.Add(f.Delay)
	}
	f.Delay = -1 // Retry-After holds the lane, and must not shorten the backoff
	rec := mesh.Record{RetryCount: n.Attempts - 1, MaxRetries: cmp.Or(attempts, math.MaxInt), UpdatedAt: now}
	if rec.FailWith(&f, backoff); rec.Exhausted {
		return false
	}
	n.State, n.LeaseUntil, n.NextAt = stateWaiting, time.Time{}, rec.NextRetryAt
	return true
}

// expired reports whether it was tried for long enough.
func (n *notice) expired(now time.Time) bool {
	age := now.Sub(n.CreatedAt)
	return age > giveUpAfter || n.isTest() && age > testTimeout
}

// due returns when the notice must next be processed; zero means never.
func (n *notice) due() time.Time {
	switch n.State {
	case stateWaiting:
		return n.NextAt
	case stateSending:
		return n.LeaseUntil
	}
	return time.Time{}
}

// lane identifies the notice's send queue. Lanes do not delay each other.
func (n *notice) lane() string { return n.Receiver.id() }

// ttl is how long the server keeps it: while it is on its way longer than that may take.
func (n *notice) ttl(now time.Time) time.Duration {
	ttl := n.DedupeUntil.Sub(now)
	if !n.over() {
		ttl = max(ttl, 0) + giveUpAfter + time.Hour
	}
	return max(ttl, time.Second)
}
