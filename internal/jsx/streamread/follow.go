package streamread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// A Follower receives a source's stored messages, and then new ones. Its functions are called one at a time and must return soon.
// Nil functions are skipped.
type Follower struct {
	// Begin is called before the first message, and again before the stream is reread because it was recreated or lost messages.
	Begin func()
	// Take is called with each message, in the order of the stream.
	Take func(*Message)
	// Current is called when everything was taken that the stream held at a moment, about once each Every.
	Current func(Moment)
	// Held returns how many messages the follower expects the stream to hold. A lasting difference means that messages were removed
	// silently, and the stream is reread. Only for a source that is a whole stream.
	Held func() int
	// Failed is called with a fault, after which the follower tries again by itself.
	Failed func(error)
	Every  time.Duration   // between looks at the leader; default 30s
	Look   <-chan struct{} // asks for a look at once; may be nil
}

// A Moment of a stream.
type Moment struct {
	At     time.Time // by this process's clock, when the leader was asked
	Server time.Time // by the leader's
}

const (
	quiet     = 20 * time.Millisecond  // without a message, after which the leader is asked whether there are more
	deafLooks = 3                      // in a row at which the leader had messages that the consumer did not bring
	shortest  = 100 * time.Millisecond // between tries,
	longest   = 10 * time.Second       // and at most
	// A difference may last as long as this: the server and a follower forget what has expired at different times.
	lackingFor = 30 * time.Second
)

// follow is the state of one follower.
type follow struct {
	Source
	Follower
	created time.Time // of the stream
	next    uint64    // every message below it was taken
	lacking time.Time // since when the stream has another number of messages than the follower; zero: it has the same
	reading time.Time // when everything began to come
	took    time.Duration
}

// Follow reads the source's stored and new messages until ctx ends or the connection is closed permanently. It survives a lost
// connection, a server restart and a recreated stream.
func (s Source) Follow(ctx context.Context, f Follower) {
	f.Every = cmp.Or(f.Every, 30*time.Second)
	w := follow{Source: s, Follower: f}
	for b := retry.Start(shortest, longest); ctx.Err() == nil; b.Wait(ctx) {
		err := w.round(ctx)
		if ctx.Err() != nil || s.JS.Conn().IsClosed() {
			return
		}
		if errors.Is(err, errAgain) {
			b.Pause = 0
			continue
		}
		if f.Failed != nil {
			f.Failed(err)
		}
		b.ResetAfter(longest)
	}
}

// errAgain ends a round that was no fault.
var errAgain = errors.New("another consumer is needed")

// round follows the source by one consumer.
func (w *follow) round(ctx context.Context) error {
	nc := w.JS.Conn()
	reconnected := nc.StatusChanged(nats.CONNECTED) // the server may have been restarted, and have forgotten the consumer
	defer nc.RemoveStatusListener(reconnected)
	stream, err := w.JS.Stream(ctx, w.Stream)
	if err != nil {
		return fmt.Errorf("open stream %s: %w", w.Stream, err)
	}
	if info := stream.CachedInfo(); w.next == 0 || w.another(info) {
		w.begin(info)
	}
	c, err := w.consume(ctx, stream, w.next)
	if err != nil {
		return err
	}
	defer c.end(ctx)

	look := time.NewTimer(quiet)
	defer look.Stop()
	looked, deaf := false, 0
	var behind struct { // at the last look; nil: it was not
		Moment
		info *jetstream.StreamInfo
	}
	current := func(at Moment, info *jetstream.StreamInfo) error {
		behind.info = nil
		w.current(at)
		if w.lacks(info) {
			w.next = 0
			return errAgain
		}
		look.Reset(w.Every)
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-reconnected:
			return errAgain
		case err := <-c.failed:
			return err
		case m := <-c.messages:
			deaf = 0
			w.take(&m.Message)
			if behind.info != nil && m.Seq >= behind.info.State.LastSeq {
				if err := current(behind.Moment, behind.info); err != nil {
					return err
				}
			}
			if !looked && m.left > 0 {
				look.Reset(quiet)
			} else if !looked {
				look.Reset(0)
			}
			continue
		case <-w.Look:
		case <-look.C:
		}
		looked = true
		moment := Moment{At: time.Now()}
		info, err := stream.Info(ctx)
		if err != nil {
			return fmt.Errorf("read stream %s: %w", w.Stream, err)
		}
		if w.another(info) {
			return errAgain
		}
		moment.Server = info.TimeStamp
		last := info.State.LastSeq
		if w.next <= last && len(c.messages) == 0 {
			// The consumer is late, or the stream's last messages are not for this source, or were removed.
			found, err := w.catchUp(ctx, stream, last)
			if err != nil {
				return err
			}
			if found {
				deaf++
			}
			if deaf == deafLooks {
				return errAgain
			}
		}
		if w.next <= last {
			behind.Moment, behind.info = moment, info
			look.Reset(5 * quiet)
			continue
		}
		if err := current(moment, info); err != nil {
			return err
		}
	}
}

// catchUp takes some messages up to the stream's last one from the leader. It reports whether there were any.
func (w *follow) catchUp(ctx context.Context, stream jetstream.Stream, last uint64) (any bool, err error) {
	more := true
	found, err := w.fromLeader(ctx, stream, w.next, manyMessages, func(m *Message) bool {
		if more = m.Seq < last; m.Seq <= last {
			any = true
			w.take(m)
		}
		return more
	})
	if err == nil && (found < manyMessages || !more) {
		w.next = max(w.next, last+1)
	}
	return any, err
}

// another reports whether the stream was recreated since it was read.
func (w *follow) another(info *jetstream.StreamInfo) bool {
	return !info.Created.Equal(w.created) || info.State.LastSeq+1 < w.next
}

func (w *follow) begin(info *jetstream.StreamInfo) {
	w.created, w.next, w.lacking, w.reading, w.took = info.Created, 1, time.Time{}, time.Now(), 0
	if w.Begin != nil {
		w.Begin()
	}
}

func (w *follow) take(m *Message) {
	if m.Seq < w.next {
		return
	}
	w.next = m.Seq + 1
	if w.Take != nil {
		w.Take(m)
	}
}

func (w *follow) current(at Moment) {
	if w.took == 0 {
		w.took = time.Since(w.reading)
	}
	if w.Current != nil {
		w.Current(at)
	}
}

// lacks reports whether messages were removed from the stream. It is not asked again before reading everything costs less than 1 % of the time.
func (w *follow) lacks(info *jetstream.StreamInfo) bool {
	if w.Held == nil || uint64(w.Held()) == info.State.Msgs {
		w.lacking = time.Time{}
		return false
	}
	now := time.Now()
	if w.lacking.IsZero() {
		w.lacking = now
	}
	return now.Sub(w.lacking) > lackingFor && now.Sub(w.reading) > 100*w.took
}
