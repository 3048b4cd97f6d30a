package relay

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// ackTracker publishes messages and receives their acks. It replaces the client's PublishAsync, which makes a timer, a
// future, a copy and a JSON decoder for each message: an eighth of the relay's work per event.
//
// Unless publish returns an error, exactly one of stored and failed is called for each message, on another goroutine.
type ackTracker struct {
	nc      *nats.Conn
	timeout time.Duration // a publish fails after this long, unless the server is still acking earlier ones
	stored  func(*nats.Msg, *jetstream.PubAck)
	failed  func(*nats.Msg, error)

	prefix         string // prefix of the reply subjects
	plainAckPrefix []byte // start of an ordinary ack's JSON, for the fast path in parse
	sub            *nats.Subscription
	status         chan nats.Status // receives disconnects and the closing of the connection
	closed         chan struct{}

	mu      sync.Mutex
	last    uint64 // number of the latest publish
	oldest  uint64 // no publish with a lower number awaits its ack
	waiting map[uint64]pendingAck

	highestAcked   uint64
	highestAckedAt time.Time
}

type pendingAck struct {
	msg *nats.Msg
	at  time.Time
}

func newAckTracker(nc *nats.Conn, stream string, timeout time.Duration, stored func(*nats.Msg, *jetstream.PubAck), failed func(*nats.Msg, error)) (*ackTracker, error) {
	a := &ackTracker{nc: nc, timeout: timeout, stored: stored, failed: failed, prefix: nc.NewInbox() + ".", plainAckPrefix: fmt.Appendf(nil, `{"stream":%q,`, stream),
		closed: make(chan struct{}), oldest: 1, waiting: map[uint64]pendingAck{}}
	a.status = nc.StatusChanged(nats.RECONNECTING, nats.CLOSED)
	var err error
	if a.sub, err = nc.Subscribe(a.prefix+"*", a.onReply); err != nil {
		nc.RemoveStatusListener(a.status)
		return nil, fmt.Errorf("subscribe to acks: %w", err)
	}
	return a, nil
}

// publish hands a message to the connection.
func (a *ackTracker) publish(msg *nats.Msg) error {
	a.mu.Lock()
	a.last++
	n := a.last
	a.waiting[n] = pendingAck{msg, time.Now()}
	a.mu.Unlock()
	msg.Reply = a.prefix + strconv.FormatUint(n, 10)
	err := a.nc.PublishMsg(msg)
	if err != nil {
		if _, waited := a.take(n); !waited {
			return nil // the watch goroutine has already reported this publish as failed
		}
	}
	return err
}

func (a *ackTracker) take(n uint64) (*nats.Msg, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	u, ok := a.waiting[n]
	delete(a.waiting, n)
	return u.msg, ok
}

func (a *ackTracker) onReply(answer *nats.Msg) {
	n, err := strconv.ParseUint(answer.Subject[len(a.prefix):], 10, 64)
	if err != nil {
		return
	}
	ack, err := a.parse(answer)
	if err == nil {
		a.recordAck(n, time.Now())
	}
	switch msg, waits := a.take(n); {
	case !waits: // the publish has already failed by timeout or disconnect
	case err != nil:
		a.failed(msg, err)
	default:
		a.stored(msg, ack)
	}
}

// recordAck records the server's progress. The server acks in publish order; only errors arrive out of order.
func (a *ackTracker) recordAck(n uint64, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n > a.highestAcked {
		a.highestAcked = n
		a.highestAckedAt = now
	}
}

// parse decodes a publish ack. It reads the usual form, {"stream":"MESH_EVENTS", "seq":7}, without a JSON decoder.
func (a *ackTracker) parse(answer *nats.Msg) (*jetstream.PubAck, error) {
	if data, seq := answer.Data, []byte(`"seq":`); bytes.HasPrefix(data, a.plainAckPrefix) && data[len(data)-1] == '}' {
		if at := bytes.LastIndex(data, seq); at > 0 {
			if n, err := strconv.ParseUint(string(data[at+len(seq):len(data)-1]), 10, 64); err == nil {
				return &jetstream.PubAck{Sequence: n}, nil
			}
		}
	}
	if len(answer.Data) == 0 && answer.Header.Get("Status") == "503" {
		return nil, jetstream.ErrNoStreamResponse
	}
	var got struct {
		Error *jetstream.APIError `json:"error"`
		*jetstream.PubAck
	}
	switch err := json.Unmarshal(answer.Data, &got); {
	case err != nil || got.Error == nil && (got.PubAck == nil || got.Stream == ""):
		return nil, jetstream.ErrInvalidJSAck
	case got.Error != nil:
		return nil, fmt.Errorf("send to NATS: %w", got.Error)
	}
	return got.PubAck, nil
}

// watch fails publishes whose ack is overdue, until close is called.
func (a *ackTracker) watch() {
	tick := time.NewTicker(a.timeout / 10)
	defer tick.Stop()
	status := a.status
	for {
		select {
		case <-a.closed:
			return
		case now := <-tick.C:
			a.fail(now.Add(-a.timeout), jetstream.ErrAsyncPublishTimeout)
		case _, open := <-status:
			a.fail(time.Time{}, nats.ErrDisconnected)
			if !open {
				status = nil
			}
		}
	}
}

// fail fails the publishes made before a time, or all of them if the time is zero. It spares publishes that are queued
// behind a recent ack: a slow server would receive each of them twice and fall further behind.
func (a *ackTracker) fail(before time.Time, why error) {
	var lost []*nats.Msg
	a.mu.Lock()
	for ; a.oldest <= a.last; a.oldest++ {
		u, waits := a.waiting[a.oldest]
		if !waits {
			continue
		}
		queued := a.oldest > a.highestAcked && a.highestAckedAt.After(before)
		if !before.IsZero() && (queued || !u.at.Before(before)) {
			break
		}
		delete(a.waiting, a.oldest)
		lost = append(lost, u.msg)
	}
	a.mu.Unlock()
	for _, msg := range lost {
		a.failed(msg, why)
	}
}

// longestWait returns how long the oldest unanswered publish has waited, or 0.
func (a *ackTracker) longestWait() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	for ; a.oldest <= a.last; a.oldest++ {
		if u, waits := a.waiting[a.oldest]; waits {
			return time.Since(u.at)
		}
	}
	return 0
}

// abandonAll fails the unanswered publishes, because the stream's leader has changed.
func (a *ackTracker) abandonAll() { a.fail(time.Time{}, ErrNewLeader) }

// close stops receiving acks: outstanding publishes get none.
func (a *ackTracker) close() error {
	close(a.closed)
	a.nc.RemoveStatusListener(a.status)
	if err := a.sub.Unsubscribe(); err != nil && !errors.Is(err, nats.ErrConnectionClosed) && !errors.Is(err, nats.ErrBadSubscription) {
		return fmt.Errorf("unsubscribe from acks: %w", err)
	}
	return nil
}
