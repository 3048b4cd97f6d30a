package consume

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
)

// Outcomes are stored in batches, limited by outcomeBatch, outcomeWait and max_payload. While outcomeRush of them come within each
// outcomeWait, a batch waits for more, up to outcomeWaitMost.
const (
	outcomeBatch     = 500
	outcomeWait      = 5 * time.Millisecond
	outcomeWaitMost  = 50 * time.Millisecond
	outcomeRush      = 10
	outcomesInFlight = 8 // batches published and not yet acked

)

// settled is an attempt that ended: its outcome is to be stored, then its message to be
// answered.
type settled struct {
	source  string // where the outcome goes; "" for nowhere
	inbox   string // see [sibling.InboxHeader]; "" for none
	outcome wire.Outcome
	of      *delivery           // nil: there is no message to answer
	answer  func(message) error // acks, naks or terminates
}

// A batchKey is what the outcomes of one batch have in common.
type batchKey struct{ source, inbox string }

// A batch is the outcomes gathered for one key.
type batch struct {
	outcomes []wire.Outcome
	answers  []pendingAnswer
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func (b *batch) add(s settled) {
	b.outcomes = append(b.outcomes, s.outcome)
	if s.of != nil {
		b.answers = append(b.answers, pendingAnswer{s.of, s.answer})
	}
}

// reuse ends the use of a batch, whose memory serves for the next one.
func (b *batch) reuse() {
	clear(b.outcomes)
	clear(b.answers)
	b.outcomes, b.answers = b.outcomes[:0], b.answers[:0]
	batches.Put(b)
}

// writeOutcomes stores outcomes and answers messages afterwards, never before: a message
// acked without its outcome would leave its row unsettled. It ends when the channel is closed and empty,
// or when ctx ends; events whose outcomes are not stored by then are redelivered.
func (pool *Pool) writeOutcomes(ctx context.Context) {
	slots := make(chan struct{}, outcomesInFlight)
	defer func() {
		for range outcomesInFlight {
			slots <- struct{}{}
		}
	}()
	for {
		gathered, open := pool.collect(int(pool.bus.Conn.MaxPayload()) - wire.MaxOutcomeBytes)
		for key, batch := range gathered {
			slots <- struct{}{}
			go func() {
				defer func() { <-slots }()
				if pool.storeOutcomes(ctx, key, batch.outcomes) {
					fault("stored")
					pool.answer(ctx, batch.answers)
				}
				batch.reuse()
			}()
		}
		if !open {
			return
		}
	}
}

// tell hands an outcome to the writer. It reports false if ctx ended before there was room.
func (pool *Pool) tell(ctx context.Context, s settled) bool {
	select {
	case pool.outcomes <- s:
		return true
	default:
	}
	select {
	case pool.outcomes <- s:
		return true
	case <-ctx.Done():
		return false
	}
}

// collect waits for outcomes and gathers a batch per key, of about as many bytes as there is room for in a message.
func (pool *Pool) collect(room int) (gathered map[batchKey]*batch, open bool) {
	first, open := <-pool.outcomes
	if !open {
		return nil, false
	}
	gathered = map[batchKey]*batch{}
	size, n := 0, 0
	add := func(s settled) {
		key := batchKey{s.source, s.inbox}
		b := gathered[key]
		if b == nil {
			b = batches.Get().(*batch)
			gathered[key] = b
		}
		b.add(s)
		size, n = size+s.outcome.MaxSize(), n+1
	}
	add(first)
	began, before := time.Now(), 0
	tick := time.NewTicker(outcomeWait)
	defer tick.Stop()
	for n < outcomeBatch && size < room {
		if len(pool.outcomes) > 0 { // cheaper than a select with a timer
			add(<-pool.outcomes)
			continue
		}
		select {
		case s, open := <-pool.outcomes:
			if !open {
				return gathered, false
			}
			add(s)
		case now := <-tick.C:
			if n-before < outcomeRush || now.Sub(began) >= outcomeWaitMost {
				return gathered, true
			}
			before = n
		}
	}
	return gathered, true
}

// storeOutcomes publishes a batch, again and again until it is stored or ctx ends. A batch
// stored twice is harmless: a row applies an attempt once.
func (pool *Pool) storeOutcomes(ctx context.Context, key batchKey, outcomes []wire.Outcome) bool {
	if key.source == "" {
		return true
	}
	data, err := wire.OutcomeBatch{Instance: pool.bus.Instance, Outcomes: outcomes}.Encode()
	if err != nil {
		pool.bus.Log.Error().Err(err).Msg("outcomes cannot be encoded; their events will be delivered again")
		return false
	}
	return pool.persist(ctx, "store outcomes", func() error {
		header := nats.Header{sibling.InboxHeader: {cmp.Or(key.inbox, sibling.NoInbox)}}
		return pool.bus.JS.Store(ctx, &nats.Msg{Subject: pool.bus.Names.OutcomeSubject(key.source), Header: header, Data: data})
	})
}

// answer acks, naks and terminates. While the connection is down the client refuses to;
// an answer is worth keeping until it is back, since without one the handler runs again.
func (pool *Pool) answer(ctx context.Context, answers []pendingAnswer) {
	for _, answer := range answers {
		if answer.send() != nil {
			pool.persist(ctx, "answer message", answer.send)
		}
	}
}

// persist repeats do with growing pauses until it succeeds or ctx ends, or the connection does.
func (pool *Pool) persist(ctx context.Context, what string, do func() error) bool {
	for b := retry.Start(50*time.Millisecond, 2*time.Second); ; b.Wait(ctx) {
		err := do()
		if err == nil {
			return true
		}
		if ctx.Err() != nil || pool.bus.Conn.IsClosed() {
			pool.bus.Log.Warn().Err(err).Str("what", what).Msg("stopped retrying at shutdown; the events will be redelivered")
			return false
		}
		denied := errors.Is(err, nats.ErrPermissionViolation)
		if b.Pause >= time.Second || denied {
			bus.LogFault(pool.bus.Log, err).Str("what", what).Msg("NATS request failed, retrying")
		}
		if denied {
			b.Pause = max(b.Pause, time.Second) // it takes a person
		}
	}
}
