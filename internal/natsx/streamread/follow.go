package streamread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

// A Follower receives a source's stored messages, and then new ones. Its callbacks run one at a time and must return
// quickly. Nil callbacks are skipped.
type Follower struct {
	// OnBegin is called before the first message, and again before the stream is reread because it was recreated or
	// lost messages.
	OnBegin func()
	// OnMessage is called with each message, in stream order.
	OnMessage func(*Message)
	// OnCaughtUp is called when OnMessage has received every message that the stream held at the given moment, about
	// once per PollInterval.
	OnCaughtUp func(Moment)
	// ExpectedCount returns how many messages the follower expects the stream to hold. A lasting difference means that
	// messages were removed silently, and the stream is reread. Set it only if the source is a whole stream.
	ExpectedCount func() int
	// OnPolling is called with true when NATS has no consumer left for the follower, which then asks the leader for
	// new messages twice a second. It is called with false once a consumer has caught up again.
	OnPolling func(polling bool)
	// OnError is called with each error. The follower then retries by itself.
	OnError      func(error)
	PollInterval time.Duration   // how often to poll the stream's leader; default 30s
	PollNow      <-chan struct{} // a receive triggers an immediate poll; may be nil
}

// A Moment is the time at which the stream's leader was polled, by two clocks.
type Moment struct {
	At     time.Time // time of the poll by this process's clock
	Server time.Time // time of the poll by the stream leader's clock
}

const (
	idleDelay       = 20 * time.Millisecond  // poll the leader after this long without a message
	maxMissedPolls  = 3                      // replace the consumer after this many polls in a row find messages it missed
	minBackoff      = 100 * time.Millisecond // first delay between retries
	maxBackoff      = 10 * time.Second       // longest delay between retries
	leaderPollPause = 500 * time.Millisecond // between the polls of a follower without a consumer
	// countMismatchGrace is how long the stream's and the follower's message counts may differ. They drop expired
	// messages at different times.
	countMismatchGrace = 30 * time.Second
)

// followState is the state of one call of Follow.
type followState struct {
	Source
	Follower
	created       time.Time // the stream's creation time
	next          uint64    // every sequence below this was passed to OnMessage
	mismatchSince time.Time // since when ExpectedCount differs from the stream's message count; zero if equal
	readStarted   time.Time // when the current read from the stream's start began
	readDuration  time.Duration
	polling       bool
}

// Follow reads the source's stored and new messages until ctx ends or the connection is closed permanently. It survives
// a lost connection, a server restart, a recreated stream and the limit of consumers.
func (s Source) Follow(ctx context.Context, f Follower) {
	f.PollInterval = cmp.Or(f.PollInterval, 30*time.Second)
	w := followState{Source: s, Follower: f}
	for b := retry.Start(minBackoff, maxBackoff); ctx.Err() == nil; b.Wait(ctx) {
		err := w.runConsumer(ctx)
		if ctx.Err() != nil || s.JS.Conn().IsClosed() {
			return
		}
		if errors.Is(err, errNewConsumer) {
			b.Pause = 0
			continue
		}
		if f.OnError != nil {
			f.OnError(err)
		}
		b.ResetAfter(maxBackoff)
	}
}

// errNewConsumer makes Follow replace the consumer at once, without reporting an error.
var errNewConsumer = errors.New("another consumer is needed")

// runConsumer follows the source with one consumer, until that consumer fails or must be replaced.
func (w *followState) runConsumer(ctx context.Context) error {
	nc := w.JS.Conn()
	reconnected := nc.StatusChanged(nats.CONNECTED) // a restarted server has lost the consumer
	defer nc.RemoveStatusListener(reconnected)
	stream, err := w.JS.Stream(ctx, w.Stream)
	if err != nil {
		return fmt.Errorf("open stream %s: %w", w.Stream, err)
	}
	if info := stream.CachedInfo(); w.next == 0 || w.recreated(info) {
		w.begin(info)
	}
	c, err := w.newConsumer(ctx, stream, w.next)
	if natsconn.AtConsumerLimit(err) {
		return w.pollLeader(ctx, stream)
	}
	if err != nil {
		return err
	}
	defer c.stop(ctx)

	poll := time.NewTimer(idleDelay)
	defer poll.Stop()
	polled, missed := false, 0
	var behind struct { // the last poll, if the follower was behind the leader; otherwise info is nil
		Moment
		info *jetstream.StreamInfo
	}
	current := func(at Moment, info *jetstream.StreamInfo) error {
		behind.info = nil
		w.setPolling(false)
		w.reportCurrent(at)
		if w.needsReread(info) {
			w.next = 0
			return errNewConsumer
		}
		poll.Reset(w.PollInterval)
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-reconnected:
			return errNewConsumer
		case err := <-c.failed:
			return err
		case m := <-c.messages:
			missed = 0
			w.take(&m.Message)
			if behind.info != nil && m.Seq >= behind.info.State.LastSeq {
				if err := current(behind.Moment, behind.info); err != nil {
					return err
				}
			}
			if !polled && m.pending > 0 {
				poll.Reset(idleDelay)
			} else if !polled {
				poll.Reset(0)
			}
			continue
		case <-w.PollNow:
		case <-poll.C:
		}
		polled = true
		moment := Moment{At: time.Now()}
		info, err := stream.Info(ctx)
		if err != nil {
			return fmt.Errorf("read stream %s: %w", w.Stream, err)
		}
		if w.recreated(info) {
			return errNewConsumer
		}
		moment.Server = info.TimeStamp
		last := info.State.LastSeq
		if w.next <= last && len(c.messages) == 0 {
			// The consumer is lagging, or the stream's last messages do not match the source or were removed.
			found, err := w.catchUp(ctx, stream, last)
			if err != nil {
				return err
			}
			if found {
				missed++
			}
			if missed == maxMissedPolls {
				return errNewConsumer
			}
		}
		if w.next <= last {
			behind.Moment, behind.info = moment, info
			poll.Reset(5 * idleDelay)
			continue
		}
		if err := current(moment, info); err != nil {
			return err
		}
	}
}

// pollLeader follows the source without a consumer, until it is time to ask for one again.
func (w *followState) pollLeader(ctx context.Context, stream jetstream.Stream) error {
	w.setPolling(true)
	askAgain := time.After(min(w.PollInterval, maxBackoff))
	for report := true; ; {
		asked := time.Now()
		info, err := stream.Info(ctx)
		if err != nil {
			return fmt.Errorf("read stream %s: %w", w.Stream, err)
		}
		if w.recreated(info) {
			return errNewConsumer
		}
		for w.next <= info.State.LastSeq {
			if _, err := w.catchUp(ctx, stream, info.State.LastSeq); err != nil {
				return err
			}
		}
		if report { // OnCaughtUp may cost too much for every poll
			w.reportCurrent(Moment{At: asked, Server: info.TimeStamp})
			if w.needsReread(info) {
				w.next = 0
				return errNewConsumer
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-askAgain:
			return errNewConsumer
		case <-w.PollNow:
			report = true
		case <-time.After(leaderPollPause):
			report = false
		}
	}
}

func (w *followState) setPolling(polling bool) {
	if polling != w.polling && w.OnPolling != nil {
		w.OnPolling(polling)
	}
	w.polling = polling
}

// catchUp reads a batch of messages, up to sequence last, directly from the leader. It reports whether it found any.
func (w *followState) catchUp(ctx context.Context, stream jetstream.Stream, last uint64) (took bool, err error) {
	more := true
	found, err := w.readFromLeader(ctx, stream, w.next, maxLeaderReads, func(m *Message) bool {
		more = m.Seq < last
		if m.Seq <= last {
			took = true
			w.take(m)
		}
		return more
	})
	if err == nil && (found < maxLeaderReads || !more) {
		w.next = max(w.next, last+1)
	}
	return took, err
}

// recreated reports whether the stream was recreated since the follower began to read it.
func (w *followState) recreated(info *jetstream.StreamInfo) bool {
	return !info.Created.Equal(w.created) || info.State.LastSeq+1 < w.next
}

func (w *followState) begin(info *jetstream.StreamInfo) {
	w.created = info.Created
	w.next = 1
	w.mismatchSince = time.Time{}
	w.readStarted = time.Now()
	w.readDuration = 0
	if w.OnBegin != nil {
		w.OnBegin()
	}
}

func (w *followState) take(m *Message) {
	if m.Seq < w.next {
		return
	}
	w.next = m.Seq + 1
	if w.OnMessage != nil {
		w.OnMessage(m)
	}
}

func (w *followState) reportCurrent(at Moment) {
	if w.readDuration == 0 {
		w.readDuration = time.Since(w.readStarted)
	}
	if w.OnCaughtUp != nil {
		w.OnCaughtUp(at)
	}
}

// needsReread reports whether messages were silently removed from the stream. It delays a true result so that rereading
// takes less than 1 % of the time.
func (w *followState) needsReread(info *jetstream.StreamInfo) bool {
	if w.ExpectedCount == nil || uint64(w.ExpectedCount()) == info.State.Msgs {
		w.mismatchSince = time.Time{}
		return false
	}
	now := time.Now()
	if w.mismatchSince.IsZero() {
		w.mismatchSince = now
	}
	return now.Sub(w.mismatchSince) > countMismatchGrace && now.Sub(w.readStarted) > 100*w.readDuration
}
