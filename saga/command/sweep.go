package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/mirror"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A Sweeper sends the hints of due commands again. A hint is lost if a process crashes between storing the command and
// sending the hint, if the stream's store is lost, or if no executor was running when a retry came due or a lease
// expired. A Sweeper also reports settled commands to their outboxes, which would otherwise recreate them after a loss
// of JetStream's store.
//
// A Sweeper covers every consumer that has ever had an executor, and trims the bucket when it is half full. Each
// [Executor] does that too.
type Sweeper struct {
	Mesh     *mesh.Mesh
	Interval time.Duration // time between sweeps; default 10s, at least 10ms
	Logger   zerolog.Logger
	Slog     *slog.Logger // receives the log in place of Logger; set only one
}

// Run sweeps until ctx ends. It returns [nats.ErrConnectionClosed] when the connection was closed permanently.
func (s Sweeper) Run(ctx context.Context) error {
	s.Interval = cmp.Or(s.Interval, defaultSweepInterval)
	if s.Interval < 10*time.Millisecond {
		return &mesh.FieldError{Field: "sweepInterval", Reason: fmt.Sprintf("must be at least 10ms, not %s", s.Interval)}
	}
	log, err := check.Logger(s.Logger, s.Slog)
	if err != nil {
		return err
	}
	ctx, stop := natsconn.UntilClosed(ctx, s.Mesh.Conn())
	defer stop()
	w := newSweep(s.Mesh, s.Interval, logging.Or(log, *s.Mesh.Logger()))
	var trimming sync.WaitGroup
	trimming.Go(func() { (&trimmer{sweep: w}).run(ctx) })
	w.run(ctx)
	trimming.Wait()
	return closedError(s.Mesh.Conn())
}

const (
	defaultSweepInterval = 10 * time.Second
	sweepGrace           = 2 * time.Second // time for a command's first wake-up message to reach an executor
	maxHintsPerSweep     = 1000            // most wake-up messages for one consumer in one sweep
	maxHintPause         = 10 * time.Minute
)

// A sweep tracks the commands that will need an executor. It reads only the headers of their documents.
type sweep struct {
	store    store
	interval time.Duration
	log      zerolog.Logger
	onWrite  func(id string, epoch uint64) // called for every write of a document; may be nil

	reporter *reporter

	mu      sync.Mutex
	synced  bool   // the whole bucket has been read
	lastSeq uint64 // stream sequence of the last document read
	open    map[string]*openCommand
}

type openCommand struct {
	indexHeader
	nextHintAt time.Time     // earliest time to wake an executor for the command again
	pause      time.Duration // delay after the next wake-up; doubles each time
}

func newSweep(m *mesh.Mesh, interval time.Duration, log zerolog.Logger) *sweep {
	return &sweep{store: store{m}, interval: interval, log: log, reporter: newReporter(store{m}, log)}
}

func (w *sweep) run(ctx context.Context) {
	var watching sync.WaitGroup
	watching.Go(func() { w.reporter.run(ctx) })
	watching.Go(func() {
		documents := w.store.source()
		documents.HeadersOnly = true
		documents.Follow(ctx, streamread.Follower{
			OnBegin: w.reset, OnMessage: w.apply, PollInterval: mirror.MaxAge,
			OnCaughtUp: func(streamread.Moment) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.synced = true
			},
			OnError: func(err error) { bus.LogFault(w.log, err).Msg("cannot watch commands, retrying") },
		})
	})
	defer watching.Wait()
	for range retry.Every(ctx, w.interval) {
		if err := w.publishHints(ctx); err != nil && ctx.Err() == nil {
			bus.LogFault(w.log, err).Msg("cannot send hints for waiting commands")
		}
	}
}

// reset clears the state before the bucket is read from its start.
func (w *sweep) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = map[string]*openCommand{}
	w.synced = false
}

func (w *sweep) apply(msg *streamread.Message) {
	id := w.store.bucket().Key(msg.Subject)
	i, ok := parseIndex(msg.Header)
	if ok && w.onWrite != nil {
		w.onWrite(id, i.epoch)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastSeq = msg.Seq
	if ok {
		w.reportStatus(id, &i, msg)
	}
	if !ok || i.due.IsZero() {
		delete(w.open, id)
		return
	}
	w.open[id] = &openCommand{indexHeader: i, nextHintAt: i.due.Add(sweepGrace), pause: w.interval}
}

// reportedSeq returns the stream sequence up to which all documents were reported to their outboxes, or 0 if unknown.
func (w *sweep) reportedSeq() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.synced {
		return 0
	}
	return w.reporter.reportedSeq(w.lastSeq)
}

// reportStatus queues a report of the command's state for its outboxes, if they may not know that state.
func (w *sweep) reportStatus(id string, i *indexHeader, msg *streamread.Message) {
	_, known := w.open[id]
	switch {
	case i.settled():
		if now(w.store.m).Sub(msg.Time) < reportWindow {
			w.reporter.add(id, wire.CommandEnded, msg)
		}
	case !w.synced: // at startup, report open commands again: their rows may lack the mark that keeps them
		w.reporter.add(id, wire.CommandMade, msg)
	case !known && i.epoch > 1: // the command may have been skipped and then replayed, which takes two epochs
		w.reporter.add(id, wire.CommandOpen, msg)
	}
}

// publishHints publishes a wake-up message (hint) for each due command. It skips consumers that have undelivered hints:
// their executors are busy or down, so a late command does not mean that its hint was lost.
func (w *sweep) publishHints(ctx context.Context) error {
	now := now(w.store.m)
	due := map[string]map[string]*openCommand{}
	w.mu.Lock()
	if w.synced {
		for id, c := range w.open {
			if byID := due[c.consumer]; !c.nextHintAt.After(now) && len(byID) < maxHintsPerSweep {
				if byID == nil {
					byID = map[string]*openCommand{}
					due[c.consumer] = byID
				}
				byID[id] = c
			}
		}
	}
	w.mu.Unlock()
	var errs []error
	for consumer, byID := range due {
		idle, err := w.idle(ctx, consumer)
		errs = append(errs, err)
		if !idle {
			continue
		}
		for id, c := range byID {
			if err := w.store.repeatHint(ctx, c.consumer, c.commandType, id); err != nil {
				errs = append(errs, err)
				break
			}
			w.mu.Lock()
			c.nextHintAt = now.Add(c.pause)
			c.pause = retry.Next(c.pause, 0, maxHintPause)
			w.mu.Unlock()
		}
	}
	return errors.Join(errs...)
}

// idle reports whether the consumer's durable exists and has no undelivered messages.
func (w *sweep) idle(ctx context.Context, consumer string) (bool, error) {
	c, err := w.store.m.JetStream().Consumer(ctx, w.store.m.Names.CommandsStream(), w.store.m.Names.ExecutorDurable(consumer))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("command: look up the executors of %s: %w", consumer, err)
	}
	return c.CachedInfo().NumPending == 0, nil
}

// closedError returns the result of Run: an error if the connection was closed permanently, and nil otherwise.
func closedError(nc *nats.Conn) error {
	if nc.IsClosed() {
		return fmt.Errorf("command: %w", nats.ErrConnectionClosed)
	}
	return nil
}
