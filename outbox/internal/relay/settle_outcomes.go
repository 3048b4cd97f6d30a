package relay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/jsx/streamread"
)

// maxUnackedOutcomes bounds the unacked messages of a durable, of up to 500 outcomes each.
const maxUnackedOutcomes = 256

// outcomeMsg is a message of the outcomes stream, decoded.
type outcomeMsg struct {
	msg   jetstream.Msg
	batch wire.OutcomeBatch
	inbox string // of its handlers; empty if they are too old to name it
}

// An outcomeReader reads the events' outcomes, through one durable for each source id of
// the outbox: a relay's user may create none that reads several.
type outcomeReader struct {
	queue     chan jetstream.Msg
	closed    chan error // told when a durable can be read no more
	stopped   chan struct{}
	consumers []jetstream.ConsumeContext
	watching  sync.WaitGroup
}

// readOutcomes begins to read; the caller stops it.
func (s *settler) readOutcomes(ctx context.Context) (*outcomeReader, error) {
	sources := s.sourceIDs()
	r := &outcomeReader{queue: make(chan jetstream.Msg, maxUnackedOutcomes), closed: make(chan error, len(sources)), stopped: make(chan struct{})}
	for _, source := range sources {
		if err := s.readSource(ctx, source, r); err != nil {
			r.stop()
			return nil, err
		}
	}
	return r, nil
}

func (s *settler) readSource(ctx context.Context, source string, r *outcomeReader) error {
	durable, err := s.recovery.bindOutcomes(ctx, source)
	if err != nil {
		return err
	}
	consumer, err := durable.Consume(
		func(msg jetstream.Msg) {
			select {
			case r.queue <- msg:
			case <-r.stopped:
				msg.Nak()
			}
		},
		jetstream.PullMaxMessages(streamread.Batch(durable, maxUnackedOutcomes)), jetstream.PullExpiry(5*time.Second), jetstream.PullHeartbeat(time.Second),
		jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) { s.log.Debug().Err(err).Msg("cannot pull outcomes") }),
	)
	if err != nil {
		return fmt.Errorf("consume outcomes: %w", err)
	}
	r.consumers = append(r.consumers, consumer)
	r.watching.Go(func() {
		<-consumer.Closed()
		r.closed <- fmt.Errorf("the consumer of durable %s was closed: the durable was deleted, or the connection closed", s.m.Names.OutcomesDurable(source))
	})
	return nil
}

// stop hands back unsettled outcomes at once; otherwise they would be redelivered only after the durable's AckWait.
func (r *outcomeReader) stop() {
	close(r.stopped)
	for _, c := range r.consumers {
		c.Drain()
	}
	r.watching.Wait()
	close(r.queue)
	for msg := range r.queue {
		msg.Nak()
	}
}

// bindOutcomes makes the durable of a source id. That of the present one notes how far the database has come.
func (r *recovery) bindOutcomes(ctx context.Context, source string) (jetstream.Consumer, error) {
	var metadata map[string]string
	if source == r.sourceID {
		known := r.checkpoint
		known.Database = *r.lease.position.Load()
		var err error
		if metadata, err = known.metadata(); err != nil {
			return nil, err
		}
	}
	name := r.m.Names.OutcomesDurable(source)
	durable, err := r.m.JetStream().CreateOrUpdateConsumer(ctx, r.m.Names.OutcomesStream(), jetstream.ConsumerConfig{
		Durable:       name,
		Description:   "outcomes of an outbox",
		FilterSubject: r.m.Names.OutcomeSubject(source),
		AckPolicy:     jetstream.AckExplicitPolicy,
		AckWait:       10 * time.Second, // what a relay that was killed held comes to the next one
		MaxDeliver:    -1,
		MaxAckPending: maxUnackedOutcomes,
		Metadata:      metadata,
	})
	if err != nil {
		return nil, fmt.Errorf("bind durable %s: %w", name, err)
	}
	if source == r.sourceID {
		r.lease.positionRecorded.Store(true)
	}
	return durable, nil
}

// recordStopTimeout bounds the delay that recordStop adds to a shutdown.
const recordStopTimeout = time.Second

// recordStop notes the position of a relay that stops, so that the restore of any backup taken while it worked is noticed.
func (r *recovery) recordStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordStopTimeout)
	defer cancel()
	if !r.lease.positionRecorded.Load() || !r.m.Conn().IsConnected() {
		return
	}
	err := r.lease.renew(ctx) // moves the position past that of every backup so far
	if err == nil {
		_, err = r.bindOutcomes(ctx, r.sourceID)
	}
	if err != nil {
		r.log.Debug().Err(err).Msg("cannot record the database's WAL position")
	}
}
