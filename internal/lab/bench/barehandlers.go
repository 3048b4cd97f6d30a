package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh"
)

const (
	bareOutcomeBatch  = 500 // event ids per outcome message
	bareFlushInterval = 20 * time.Millisecond
)

// bareHandlers is a minimal consumer of the handlers' durable, as a baseline for the mesh. It acks each message at once
// and publishes the event ids in batches, as outcomes. It records no failures and survives no crash.
type bareHandlers struct {
	js      jetstream.JetStream
	names   mesh.Names
	fail    context.CancelCauseFunc
	handled *atomic.Int64
	enter   func(aggregateID string) error // called for each event; may be nil

	mu     sync.Mutex
	source string // the events' source id; a run has only one
	ids    []string
}

// startBareHandlers runs bareHandlers until the phase ends.
func (p *phase) startBareHandlers(ctx context.Context, handled *atomic.Int64, enter func(aggregateID string) error) error {
	if err := p.makeDurable(ctx); err != nil {
		return err
	}
	nc, err := mesh.Connect(p.service.natsURL)
	if err != nil {
		return err
	}
	h := &bareHandlers{names: p.mesh.Names, fail: p.fail, handled: handled, enter: enter}
	p.stops = append(p.stops, func() error { nc.Close(); return nil })
	h.js, err = jetstream.New(nc,
		// An event counts as handled when its outcome is stored, not at its earlier ack.
		jetstream.WithPublishAsyncAckHandler(func(_ jetstream.JetStream, msg *nats.Msg, _ *jetstream.PubAck) {
			h.handled.Add(int64(bytes.Count(msg.Data, []byte("\n")) + 1))
		}),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) {
			h.fail(fmt.Errorf("store outcomes: %w", err))
		}))
	if err != nil {
		return fmt.Errorf("open JetStream: %w", err)
	}
	durable, err := h.js.Consumer(ctx, h.names.EventsStream(), h.names.OwnerDurable(consumer))
	if err != nil {
		return fmt.Errorf("look up the handlers' durable: %w", err)
	}
	cc, err := durable.Consume(h.handle, jetstream.PullMaxMessages(2*p.Concurrency), jetstream.PullExpiry(5*time.Second), jetstream.PullHeartbeat(time.Second))
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	ended := make(chan struct{})
	p.watch.Go(func() { h.flushPeriodically(ended) })
	p.stops = append(p.stops, func() error {
		cc.Stop()
		<-cc.Closed()
		close(ended)
		return nil
	})
	return nil
}

func (h *bareHandlers) handle(msg jetstream.Msg) {
	id, source := msg.Headers().Get("ce-id"), msg.Headers().Get("ce-source")
	err := checkBare(id, source, msg.Data())
	if err == nil && h.enter != nil {
		err = h.enter(msg.Headers().Get("ce-subject"))
	}
	if err := errors.Join(err, msg.Ack()); err != nil {
		h.fail(fmt.Errorf("handle a message: %w", err))
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.source = source
	h.ids = append(h.ids, id)
	if len(h.ids) == bareOutcomeBatch {
		h.flushLocked()
	}
}

func checkBare(id, source string, data []byte) error {
	if id == "" || source == "" || len(data) == 0 {
		return errors.New("the message is not an event")
	}
	return nil
}

func (h *bareHandlers) flushLocked() {
	if len(h.ids) == 0 {
		return
	}
	if _, err := h.js.PublishAsync(h.names.OutcomeSubject(h.source), []byte(strings.Join(h.ids, "\n"))); err != nil {
		h.fail(fmt.Errorf("store outcomes: %w", err))
	}
	h.ids = h.ids[:0]
}

// flushPeriodically publishes incomplete batches of outcomes until ended is closed.
func (h *bareHandlers) flushPeriodically(ended <-chan struct{}) {
	tick := time.NewTicker(bareFlushInterval)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		h.mu.Lock()
		h.flushLocked()
		h.mu.Unlock()
	}
}
