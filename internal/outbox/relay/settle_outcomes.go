package relay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// maxUnackedOutcomes is the MaxAckPending of an outcomes durable. Each message holds up to 500 outcomes.
const maxUnackedOutcomes = 256

// An outcomeMsg is a decoded message of the outcomes stream.
type outcomeMsg struct {
	msg   jetstream.Msg
	batch wire.OutcomeBatch
	inbox string // name of the handlers' inbox; empty if the message lacks the header
}

// An outcomeReader reads outcomes through one durable per source id of the outbox. The relay's NATS user may not create
// a durable that reads several sources.
type outcomeReader struct {
	queue     chan jetstream.Msg
	closed    chan error // receives an error when a durable's consumer closes
	stopped   chan struct{}
	consumers []jetstream.ConsumeContext
	watching  sync.WaitGroup
}

// readOutcomes starts consuming outcomes. The caller must call stop.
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
	pullFailed := make(chan struct{}, 1)
	consumer, err := durable.Consume(
		func(msg jetstream.Msg) {
			select {
			case r.queue <- msg:
			case <-r.stopped:
				msg.Nak()
			}
		},
		jetstream.PullMaxMessages(streamread.BatchSize(durable, maxUnackedOutcomes)), jetstream.PullExpiry(5*time.Second), jetstream.PullHeartbeat(time.Second),
		jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) {
			s.log.Debug().Err(err).Msg("cannot pull outcomes")
			select {
			case pullFailed <- struct{}{}:
			default:
			}
		}),
	)
	if err != nil {
		return fmt.Errorf("consume outcomes: %w", err)
	}
	r.consumers = append(r.consumers, consumer)
	recalling, stopRecalling := context.WithCancel(ctx)
	r.watching.Go(func() {
		RecallOutcomes(recalling, engine.Of(s.m).Bus, durable.CachedInfo(), pullFailed)
	})
	r.watching.Go(func() {
		defer stopRecalling()
		<-consumer.Closed()
		r.closed <- fmt.Errorf("the consumer of durable %s was closed: the durable was deleted, or the connection closed", s.m.Names.OutcomesDurable(source))
	})
	return nil
}

// stop naks the outcomes that were not applied. Otherwise they would be redelivered only after the durable's AckWait.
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

// bindOutcomes creates or updates the outcomes durable of a source id. For the current source id it also stores the
// database's checkpoint in the durable's metadata.
func (r *recovery) bindOutcomes(ctx context.Context, source string) (jetstream.Consumer, error) {
	var metadata map[string]string
	var provisional bool
	if source == r.sourceID {
		known := r.checkpoint
		known.Database, provisional = r.lease.checkpointPosition()
		known.Provisional = provisional
		known.Strays = r.strays.sequences()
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
		AckWait:       10 * time.Second, // how soon a killed relay's outcomes reach the next relay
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
	if provisional {
		return r.bindOutcomes(ctx, source) // now with this session's lease
	}
	return durable, nil
}

// recordStopTimeout bounds the delay that recordStop adds to a shutdown.
const recordStopTimeout = time.Second

// recordStop stores the WAL position when the relay stops, so that the next relay detects the restore of any backup
// taken until now.
func (r *recovery) recordStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordStopTimeout)
	defer cancel()
	if !r.lease.positionRecorded.Load() || !r.m.Conn().IsConnected() {
		return
	}
	err := r.lease.renew(ctx) // this write moves the WAL position past every earlier backup
	if err == nil {
		_, err = r.bindOutcomes(ctx, r.sourceID)
	}
	if err != nil {
		r.log.Debug().Err(err).Msg("cannot record the database's WAL position")
	}
}

// awaitStoredOutcomes waits until the outcomes that are stored now have been applied. An outcome is stored before its message
// is acked.
func (s *session) awaitStoredOutcomes(ctx context.Context) error {
	for _, source := range s.sourceIDs() {
		if err := AwaitOutcomes(ctx, s.m, source); err != nil {
			return err
		}
	}
	return nil
}

// AwaitOutcomes waits until the relay of a source has applied the outcomes that are stored now.
func AwaitOutcomes(ctx context.Context, m *mesh.Mesh, source string) error {
	stream, err := m.JetStream().Stream(ctx, m.Names.OutcomesStream())
	if err != nil {
		return fmt.Errorf("open stream %s: %w", m.Names.OutcomesStream(), err)
	}
	for {
		c, err := stream.Consumer(ctx, m.Names.OutcomesDurable(source))
		if err != nil {
			return fmt.Errorf("look up durable %s: %w", m.Names.OutcomesDurable(source), err)
		}
		if info := c.CachedInfo(); info.AckFloor.Stream >= stream.CachedInfo().State.LastSeq || info.NumPending == 0 && info.NumAckPending == 0 {
			return nil
		}
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
