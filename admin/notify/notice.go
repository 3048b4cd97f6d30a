package notify

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"math"
	"strings"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// States of a notice, a message queued for one receiver; see the package comment.
const (
	stateWaiting = "waiting"
	stateSending = "sending"
	stateSent    = "sent"
	stateFailed  = "failed"
)

// Key prefixes of notices. New notices for people use alertKey, but stored ones may have either.
const (
	noticeKey = "notice."
	alertKey  = "alert."
)

// A message is the content of a notice. Only one field is set when it is stored. Sinks for people always get an Alert.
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

// A notice is one message queued for one receiver. Once it is sent or has failed, it keeps only the fields needed for
// deduplication.
type notice struct {
	message
	State       string    `json:"state"`
	RuleID      string    `json:"ruleId,omitempty"`
	Receiver    *Receiver `json:"receiver,omitempty"`
	CreatedAt   time.Time `json:"createdAt"`
	DedupeUntil time.Time `json:"dedupeUntil"`
	Attempts    int       `json:"attempts,omitempty"` // number of attempts started
	NextAt      time.Time `json:"nextAt,omitzero"`
	LeaseUntil  time.Time `json:"leaseUntil,omitzero"` // end of the sending notifier's lease
	HoldUntil   time.Time `json:"holdUntil,omitzero"`  // from the receiver's Retry-After; pauses all messages to that receiver
	GivenUp     string    `json:"givenUp,omitempty"`   // identifies a final failure; empty if the failed event is retried

	key      string
	revision uint64
}

// noticeKeyFor returns the bucket key of the notice for a rule, receiver and dedupe key. The key is a digest, so it
// does not reveal the target.
func noticeKeyFor(r *Rule, to Receiver, dedupe string) string {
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
	return &notice{State: stateWaiting, RuleID: r.ID, Receiver: &to, CreatedAt: now.UTC(), DedupeUntil: now.Add(window).UTC(), key: noticeKeyFor(r, to, dedupe)}
}

func decodeNotice(key string, data []byte, revision uint64) (*notice, bool) {
	n := &notice{key: key, revision: revision}
	if json.Unmarshal(data, n) != nil || !n.finished() && (n.Receiver == nil || n.message == message{}) {
		return nil, false
	}
	return n, true
}

func (n *notice) finished() bool { return n.State == stateSent || n.State == stateFailed }

// backoff is a variable only so that tests can shorten it.
var backoff = mesh.Backoff{Base: 1500 * time.Millisecond, Cap: 5 * time.Minute}

// planRetry records a failed attempt by the same rules as for events and commands, and reports whether a retry follows.
// attempts is the limit on attempts; 0 means unlimited.
func (n *notice) planRetry(f invoke.Failure, attempts int, now time.Time) bool {
	// Messages for people are retried even after a permanent error: someone may fix the password or the channel.
	f.Permanent = f.Permanent && !n.Receiver.forPeople()
	if f.Delay > 0 {
		n.HoldUntil = now.Add(f.Delay)
	}
	f.Delay = -1 // Retry-After pauses the receiver's queue, and must not shorten the backoff
	rec := meshtype.Record{RetryCount: n.Attempts - 1, MaxRetries: cmp.Or(attempts, math.MaxInt), UpdatedAt: now}
	rec.FailWith(&f, backoff)
	if rec.Exhausted {
		return false
	}
	n.State = stateWaiting
	n.LeaseUntil = time.Time{}
	n.NextAt = rec.NextRetryAt
	return true
}

// expired reports whether the notice is too old to be sent.
func (n *notice) expired(now time.Time) bool {
	age := now.Sub(n.CreatedAt)
	return age > giveUpAfter || n.isTest() && age > testTimeout
}

// dueAt returns when the notice must next be processed; zero means never.
func (n *notice) dueAt() time.Time {
	switch n.State {
	case stateWaiting:
		return n.NextAt
	case stateSending:
		return n.LeaseUntil
	}
	return time.Time{}
}

// lane identifies the send queue of the notice's receiver. One receiver's queue never delays another's.
func (n *notice) lane() string { return n.Receiver.id() }

// ttl returns how long the server keeps the notice: until its dedupe window ends and, while it is unsent, for longer
// than its retries can take.
func (n *notice) ttl(now time.Time) time.Duration {
	ttl := n.DedupeUntil.Sub(now)
	if !n.finished() {
		ttl = max(ttl, 0) + giveUpAfter + time.Hour
	}
	return max(ttl, time.Second)
}
