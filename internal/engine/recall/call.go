package recall

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	// Delay is the delay of a recalled or withheld message. It gives the processes time to see the call closed.
	Delay = 400 * time.Millisecond

	// minCallTime lets the processes answer that the roster does not show: new ones, and those that share a name.
	minCallTime  = pollInterval + pollInterval/4
	answerTime   = 4 * time.Second  // how long the caller waits for answers
	callTime     = 6 * time.Second  // no nak is sent later than this after the call was opened
	withholdTime = 15 * time.Second // how long a process withholds messages if the call is never closed

	maxUnansweredCalls = 3 // each call delays the subscription's retries
	retryDelay         = 250 * time.Millisecond

	// A call covers the latest recentSequences of the stream. It covers earlier ones, in up to maxEarlierChunks, unless
	// more than maxUnheld messages have no holder: most of these wait for a retry.
	recentSequences  = 1 << 16
	maxEarlierChunks = 256
	maxUnheld        = 10_000
)

// A call asks the processes of a subscription which messages they hold.
type call struct {
	ID         string            `json:"id"`
	Opened     time.Time         `json:"opened"`
	UpTo       uint64            `json:"upTo"`              // the durable's last delivered stream sequence
	Deliveries uint64            `json:"deliveries"`        // the durable's last delivery number
	Answers    map[string]answer `json:"answers,omitempty"` // by member; a closed call has none
	Closed     bool              `json:"closed,omitempty"`
	Recalled   bool              `json:"recalled,omitempty"` // the caller has sent its naks

	revision uint64
}

type answer struct {
	Instance string   `json:"instance"`
	Held     []uint64 `json:"held,omitempty"`
}

func (c call) open(now time.Time) bool {
	return c.ID != "" && !c.Closed && now.Sub(c.Opened) < withholdTime
}

var (
	errUnanswered = errors.New("a process of the subscriber does not answer")
	errNotYet     = errors.New("another process has opened a call")
)

// denied reports whether NATS has refused a request, as it does if the user may ack only the messages that it received.
func denied(err error) bool { return errors.As(err, new(*mesh.PermissionError)) }

// repair repeats the latest acks, and has the messages redelivered that no process holds.
func (m *Member) repair(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, m.repairTime())
	defer cancel()
	var lost *loss
	var err error
	for unanswered := 0; unanswered < maxUnansweredCalls && ctx.Err() == nil; retry.Sleep(ctx, retryDelay) {
		if lost == nil {
			lost, err = m.findLoss(ctx)
		}
		if lost != nil {
			err = m.recall(ctx, lost)
		}
		if err == nil || denied(err) || errors.Is(err, jetstream.ErrConsumerNotFound) {
			break
		}
		if errors.Is(err, errUnanswered) {
			unanswered++
		}
	}
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		m.board.bus.Log.Info().Err(err).Str("subscription", m.Subscription).Msg("cannot recall messages: any that were lost are redelivered after AckWait")
	}
}

// A loss is the state after an interruption, when the durable has unacked messages that this process does not hold.
type loss struct {
	noticed       time.Time
	deliveries    uint64 // the durable's last delivery number
	interruptions uint64
}

// findLoss repeats the latest acks. It returns nil if no call is needed.
func (m *Member) findLoss(ctx context.Context) (*loss, error) {
	select {
	case <-m.interrupted: // this repair covers that interruption too
	default:
	}
	interruptions := m.Interruptions()
	durable, err := m.repeatAcks(ctx)
	if err != nil {
		return nil, err
	}
	m.noteLeader(durable)
	m.mu.Lock()
	m.acks.unsure = m.Interruptions() != interruptions
	m.mu.Unlock()
	if m.AckWait <= callTime || durable.NumAckPending <= len(m.held(durable.Delivered.Stream)) {
		return nil, nil
	}
	return &loss{time.Now(), durable.Delivered.Consumer, interruptions}, nil
}

// held returns the held sequences up to a limit, sorted.
func (m *Member) held(upTo uint64) []uint64 {
	held := slices.DeleteFunc(m.Held(), func(seq uint64) bool { return seq > upTo })
	slices.Sort(held)
	return slices.Compact(held)
}

// recall makes a call, unless the call of another process has covered the loss.
func (m *Member) recall(ctx context.Context, lost *loss) error {
	c, err := m.load(ctx)
	if err != nil {
		return err
	}
	m.mu.Lock()
	covered := c.Recalled && c.ID == m.answered && m.answeredAfter >= lost.interruptions && c.Deliveries >= lost.deliveries
	m.mu.Unlock()
	switch {
	case covered:
		return nil
	case c.open(m.board.bus.Now()):
		return errNotYet
	}
	listing, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	// Without the roster a call cannot succeed, and would only delay the subscription's retries.
	if _, err := m.board.processes(listing, m.Subscription, lost.noticed.Add(-pollInterval)); err != nil {
		return err
	}
	if m.board.registry.Checkpoints.HalfFull(listing) {
		return fmt.Errorf("%w: the checkpoint bucket is half full, so the roster may lack processes", errUnanswered)
	}
	durable, err := m.durable(ctx)
	if err != nil || durable.NumAckPending == 0 {
		return err
	}
	return m.conduct(ctx, c.revision, durable)
}

// conduct opens a call in place of the given revision, collects the answers, sends the naks and closes the call.
func (m *Member) conduct(ctx context.Context, revision uint64, durable *jetstream.ConsumerInfo) error {
	began := time.Now()
	calling, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	c := call{ID: uuid.NewString(), Opened: m.board.bus.Now(), UpTo: durable.Delivered.Stream, Deliveries: durable.Delivered.Consumer, revision: revision}
	err := m.save(calling, c)
	if errors.Is(err, kv.ErrConflict) {
		return errNotYet
	}
	var held map[uint64]bool
	if err == nil {
		held, err = m.collect(calling, c.ID, began)
	}
	if err == nil {
		if err = m.nakUnheld(calling, durable, held); err != nil && !denied(err) {
			return err // naks may still be in transit, so the call stays open until it expires
		}
	}
	if err == nil {
		m.board.bus.Log.Debug().Str("subscription", m.Subscription).Int("unacked", durable.NumAckPending).Int("held", len(held)).Msg("recalled the messages that no process holds")
	}
	closing, stop := context.WithTimeout(context.WithoutCancel(ctx), 2*requestTimeout)
	defer stop()
	// If closing the call fails, it expires.
	_ = m.change(closing, c.ID, func(c *call) {
		c.Closed = true
		c.Recalled = err == nil
		c.Answers = nil
	})
	return err
}

// collect waits until every process has answered a call, and returns the sequences that they hold.
func (m *Member) collect(ctx context.Context, id string, began time.Time) (map[uint64]bool, error) {
	ctx, cancel := context.WithDeadline(ctx, began.Add(answerTime))
	defer cancel()
	for ; ctx.Err() == nil; retry.Sleep(ctx, openPollInterval) {
		var processes []roster.Process
		var err error
		if time.Since(began) >= minCallTime { // a late listing also shows the processes that were just starting
			if processes, err = m.board.processes(ctx, m.Subscription, began.Add(pollInterval)); err != nil {
				continue
			}
		}
		c, err := m.load(ctx)
		if err != nil || c.ID != id {
			continue
		}
		m.see(c)
		held, answered := map[uint64]bool{}, map[string]bool{}
		for _, a := range c.Answers {
			answered[a.Instance] = true
			for _, seq := range a.Held {
				held[seq] = true
			}
		}
		// A roster that lacks this process was lost or is outdated, and may lack others too.
		listed := slices.ContainsFunc(processes, func(p roster.Process) bool { return p.Instance == m.board.bus.Instance })
		if _, own := c.Answers[m.id]; own && listed && !slices.ContainsFunc(processes, func(p roster.Process) bool { return !answered[p.Instance] }) {
			return held, nil
		}
	}
	return nil, errUnanswered
}

var errEnoughChunks = errors.New("too many sequences")

// nakUnheld naks the messages that no process holds. The latest come first, because a lost delivery is most likely
// among them. The earlier ones follow as far as the call's time allows.
func (m *Member) nakUnheld(ctx context.Context, durable *jetstream.ConsumerInfo, held map[uint64]bool) error {
	unheld := func(first, last uint64) (sequences []uint64, err error) {
		for seq := first; seq <= last; seq++ {
			if !held[seq] {
				sequences = append(sequences, seq)
			}
		}
		return sequences, nil
	}
	naks := Naks{Bus: m.board.bus, Durable: durable, Body: fmt.Appendf(nil, `-NAK {"delay":%d}`, Delay.Nanoseconds()), Choose: unheld}
	first, last := durable.AckFloor.Stream+1, durable.Delivered.Stream
	startOfLatest := func(n uint64) uint64 { return max(first, last+1-min(last, n)) }
	latest, recent := startOfLatest(chunkSize), startOfLatest(recentSequences)
	if err := naks.Send(ctx, latest, last); err != nil || latest == first {
		return err
	}

	// The sweep ends early, so that its last naks are confirmed and the call can be closed.
	deadline, _ := ctx.Deadline()
	sweeping, cancel := context.WithDeadline(ctx, deadline.Add(-requestTimeout))
	defer cancel()
	select {
	case m.board.sweeps <- struct{}{}:
		defer func() { <-m.board.sweeps }()
	case <-sweeping.Done():
		return nil
	}
	chunks := recentSequences/chunkSize + maxEarlierChunks
	naks.Choose = func(first, last uint64) ([]uint64, error) {
		chunks--
		if chunks < 0 || sweeping.Err() != nil {
			return nil, errEnoughChunks
		}
		return unheld(first, last)
	}
	err := naks.Send(ctx, recent, latest-1)
	if err == nil && durable.NumAckPending-len(held) <= maxUnheld {
		err = naks.Send(ctx, first, recent-1)
	}
	if errors.Is(err, errEnoughChunks) {
		return nil
	}
	return err
}

// answer adds the messages that this process holds to the open call.
func (m *Member) answer(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	m.mu.Lock()
	c := m.latest
	m.mu.Unlock()
	if m.withheld.Load() == nil {
		return
	}
	interruptions := m.Interruptions()
	// List the messages before the acks are repeated: an event whose ack was lost or is in transit must not run again.
	a := answer{m.board.bus.Instance, m.held(c.UpTo)}
	for err := m.RepeatAcks(ctx); err != nil; err = m.RepeatAcks(ctx) {
		if denied(err) || retry.Sleep(ctx, retryDelay) != nil {
			return
		}
	}
	if m.change(ctx, c.ID, func(c *call) {
		if c.Answers == nil {
			c.Answers = map[string]answer{}
		}
		c.Answers[m.id] = a
	}) == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.answered = c.ID
		m.answeredAfter = interruptions
	}
}

// change edits a call while it is open. It retries until ctx ends.
func (m *Member) change(ctx context.Context, id string, edit func(*call)) error {
	for {
		c, err := m.load(ctx)
		if err == nil {
			if c.ID != id || c.Closed {
				return errors.New("the call is closed")
			}
			edit(&c)
			if err = m.save(ctx, c); err == nil {
				return nil
			}
		}
		if retry.Sleep(ctx, rand.N(openPollInterval)) != nil {
			return err
		}
	}
}
