package relay

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// This file lets a session go on while a NATS cluster changes leaders or moves the relay to another
// server.
//
// A new session first checks whether NATS has lost data, and waits for every stream of the mesh to do so. That is not
// needed after a move within a running cluster. So the session goes on after a reconnect if all of this holds:
//
//   - The events stream is replicated.
//   - The connection was back within seconds, which is too soon to restore the servers' stores.
//   - The stream is the same one, and still holds the last message that the session knows of.
//
// Any other reconnect ends the session.
//
// A leader that steps down or dies never answers the publishes that it had not committed. A [FailoverWatch] notices the new
// leader, so that the relay repeats them before their timeout. [RecallOutcomes] does the same for lost deliveries of
// outcomes.

const (
	interval       = 250 * time.Millisecond
	maxElection    = 15 * time.Second
	requestTimeout = time.Second // short, because a stream without a leader does not answer
	overdueAfter   = 2 * interval
	maxOutage      = 3 * time.Second // the longest time without a connection that a session outlives
)

var (
	// ErrReconnected ends a session: NATS may have lost messages, and a new session checks for that first.
	ErrReconnected = errors.New("the connection to NATS was lost and is back")
	// ErrNewLeader fails the publishes that a former leader has left unanswered.
	ErrNewLeader = fmt.Errorf("the events stream has a new leader: %w", jetstream.ErrNoStreamResponse)
)

// A FailoverWatch follows the connection and the events stream during one session. It is safe for concurrent use.
type FailoverWatch struct {
	js         jetstream.JetStream
	nc         *nats.Conn
	began      *jetstream.StreamInfo
	maxPayload int64
	maxOutage  time.Duration
	ended      <-chan struct{}

	verified atomic.Uint64 // the connection's reconnect count when the stream was last known to be whole
	resuming sync.Mutex
	refusal  error // why the session cannot resume; guarded by resuming

	mu          sync.Mutex
	last        witness
	connectedAt time.Time // when the connection was last seen up
	reconnects  uint64    // its reconnect count then
	longOutage  bool
}

// A witness is the last message that the session knows of. It has an event id or, at the session's start, a time.
type witness struct {
	seq     uint64
	eventID string
	stored  time.Time
}

// NewFailoverWatch returns the watch of a session that lasts until ctx ends. reconnects is the connection's count from before the
// stream's state was read.
func NewFailoverWatch(ctx context.Context, js jetstream.JetStream, reconnects uint64, stream *jetstream.StreamInfo) *FailoverWatch {
	w := &FailoverWatch{js: js, nc: js.Conn(), began: stream, maxPayload: js.Conn().MaxPayload(), maxOutage: maxOutage, ended: ctx.Done(),
		last: witness{seq: stream.State.LastSeq, stored: stream.State.LastTime}, connectedAt: time.Now(), reconnects: reconnects}
	w.longOutage = w.nc.Stats().Reconnects != reconnects // its length is unknown
	w.verified.Store(reconnects)
	return w
}

func (w *FailoverWatch) replicated() bool { return w.began.Config.Replicas > 1 }

// Stored records that the stream has acked an event.
func (w *FailoverWatch) Stored(seq uint64, eventID string) {
	if !w.replicated() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if seq > w.last.seq {
		w.last = witness{seq: seq, eventID: eventID}
	}
}

// Reconnected reports whether the relay must call [Watch.Resume] before it publishes.
func (w *FailoverWatch) Reconnected() bool { return w.nc.Stats().Reconnects != w.verified.Load() }

// Resume returns nil if the session may go on after a reconnect, and otherwise [ErrReconnected]. It waits for the
// stream to have a leader.
func (w *FailoverWatch) Resume() error {
	if !w.replicated() {
		return ErrReconnected
	}
	w.resuming.Lock()
	defer w.resuming.Unlock()
	for began := time.Now(); w.refusal == nil && w.Reconnected(); {
		reconnects := w.nc.Stats().Reconnects
		switch err := w.verify(); {
		case err == nil:
			w.verified.Store(reconnects)
		case !bus.Unreachable(err) || time.Since(began) > maxElection:
			w.refusal = fmt.Errorf("%w: %v", ErrReconnected, err)
		default:
			select {
			case <-w.ended:
				w.refusal = ErrReconnected
			case <-time.After(interval / 2):
			}
		}
	}
	return w.refusal
}

// verify returns nil if the stream has lost nothing that the session knows of.
func (w *FailoverWatch) verify() error {
	connected := w.noteConnection()
	w.mu.Lock()
	last, long := w.last, w.longOutage || !connected && time.Since(w.connectedAt) > w.maxOutage
	w.mu.Unlock()
	switch {
	case long:
		return fmt.Errorf("it was away for more than %s", w.maxOutage)
	case !connected:
		return nats.ErrDisconnected
	case w.nc.MaxPayload() != w.maxPayload:
		return errors.New("the server has another max_payload")
	}
	stream, err := w.stream(context.Background())
	if err != nil {
		return err
	}
	switch info := stream.CachedInfo(); {
	case !info.Created.Equal(w.began.Created):
		return errors.New("the events stream was recreated")
	case info.State.LastSeq < last.seq:
		return errLostMessages
	case last.seq == 0 || last.seq < info.State.FirstSeq: // the message was trimmed
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	msg, err := streamread.Head(ctx, stream, last.seq)
	if err == nil && !last.is(msg) { // other relays have filled the sequences again
		return errLostMessages
	}
	return err
}

var errLostMessages = errors.New("the events stream has lost its latest messages")

func (l witness) is(msg *jetstream.RawStreamMsg) bool {
	if l.eventID == "" {
		return msg.Time.Equal(l.stored)
	}
	e, err := mesh.ParseMessage(msg.Header, msg.Data)
	return err == nil && e.ID == l.eventID
}

// stream looks the stream up. It returns an error unless the stream has a leader.
func (w *FailoverWatch) stream(ctx context.Context) (jetstream.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	stream, err := w.js.Stream(ctx, w.began.Config.Name)
	if err == nil && !natsconn.HasQuorum(stream.CachedInfo()) {
		err = jetstream.ErrNoStreamResponse
	}
	return stream, err
}

// noteConnection reports whether the connection is up, and measures the outage that has just ended.
func (w *FailoverWatch) noteConnection() bool {
	if !w.nc.IsConnected() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	reconnects := w.nc.Stats().Reconnects
	w.longOutage = w.longOutage || reconnects != w.reconnects && time.Since(w.connectedAt) > w.maxOutage
	w.connectedAt = time.Now()
	w.reconnects = reconnects
	return true
}

// Run follows the connection and the stream's leader until ctx ends. oldest returns how long the oldest publish has
// waited for its ack. If that is long and the leader has changed, Run calls newLeader.
func (w *FailoverWatch) Run(ctx context.Context, oldest func() time.Duration, newLeader func()) {
	if !w.replicated() {
		return
	}
	var timing sync.WaitGroup
	defer timing.Wait()
	timing.Go(func() {
		for range retry.Every(ctx, interval) {
			w.noteConnection()
		}
	})
	known := natsconn.Leadership(w.began.Cluster)
	for range retry.Every(ctx, interval) {
		if oldest() < overdueAfter {
			continue
		}
		if stream, err := w.stream(ctx); err == nil && natsconn.Leadership(stream.CachedInfo().Cluster) != known {
			known = natsconn.Leadership(stream.CachedInfo().Cluster)
			newLeader()
		}
	}
}
