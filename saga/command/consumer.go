package command

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// maxAckPending limits a consumer's hints (messages that wake an executor) that are in progress or wait for a retry.
const maxAckPending = 100_000

// pullExpiry is how long an executor's pull request to JetStream stays open.
const pullExpiry = 5 * time.Second

// A consumerRunner executes one consumer's commands. It pulls hints: messages that name a command that may be due.
type consumerRunner struct {
	executor        *Executor
	consumer        string
	log             zerolog.Logger
	handlers        map[string]Handler // keyed by command type
	meters          map[string]*typeMeters
	noHandlerMeters *typeMeters // metrics for command types without a handler
	slots           chan struct{}
	durable         jetstream.Consumer
	inFlight        sync.WaitGroup

	mu        sync.Mutex
	abandoned int                  // handlers that ignored their timeout and are still running
	unhandled map[string]time.Time // when each type without a handler first came
}

func newConsumerRunner(x *Executor, consumer string) *consumerRunner {
	return &consumerRunner{
		executor: x, consumer: consumer, log: x.log.With().Str("consumer", consumer).Logger(),
		handlers: map[string]Handler{}, meters: map[string]*typeMeters{}, noHandlerMeters: x.meters.forType(consumer, noHandler),
		slots: make(chan struct{}, max(x.cfg.Concurrency, 1)), unhandled: map[string]time.Time{},
	}
}

// handler returns the handler for a command type. It falls back to the consumer's handler for AnyType.
func (s *consumerRunner) handler(commandType string) (Handler, *typeMeters, bool) {
	for _, t := range []string{commandType, mesh.AnyType} {
		if h, ok := s.handlers[t]; ok {
			return h, s.meters[t], true
		}
	}
	return Handler{}, s.noHandlerMeters, false
}

// bind looks up the consumer's durable, creates it if it is missing, and checks its configuration.
func (s *consumerRunner) bind(ctx context.Context) error {
	names := s.executor.m.Names
	want := jetstream.ConsumerConfig{
		Durable: names.ExecutorDurable(s.consumer), Description: "wakes the executors of commands for " + s.consumer,
		FilterSubject: names.CommandFilter(s.consumer), DeliverPolicy: jetstream.DeliverAllPolicy, AckPolicy: jetstream.AckExplicitPolicy,
		AckWait: s.executor.cfg.AckWait, MaxDeliver: -1, MaxAckPending: maxAckPending,
	}
	stream, err := s.executor.m.Open(ctx, names.CommandsStream())
	if err != nil {
		return err
	}
	c, err := stream.Consumer(ctx, want.Durable)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		c, err = stream.CreateConsumer(ctx, want)
	}
	if err != nil {
		return fmt.Errorf("command: bind durable %s: %w", want.Durable, err)
	}
	if got := c.CachedInfo().Config; got.FilterSubject != want.FilterSubject || got.AckPolicy != want.AckPolicy || got.AckWait != want.AckWait ||
		got.MaxDeliver != want.MaxDeliver || got.MaxAckPending > want.MaxAckPending { // the server may lower MaxAckPending
		return fmt.Errorf("command: durable %s exists with another configuration than this executor needs (ack_wait %s, want %s): agree on AckWait, or delete the durable",
			want.Durable, got.AckWait, want.AckWait)
	}
	s.durable = c
	return nil
}

// run pulls and executes commands until ctx ends. It returns when every handler has returned or was abandoned.
func (s *consumerRunner) run(ctx, handling context.Context) {
	defer s.inFlight.Wait()
	for ctx.Err() == nil {
		err := s.pull(ctx, handling)
		if err == nil || ctx.Err() != nil {
			continue
		}
		s.durable = nil
		bus.LogFault(s.log, err).Msg("cannot pull command hints, retrying")
		retry.Sleep(ctx, time.Second)
	}
}

// pull fetches one wake-up message (hint) for each free handler slot.
func (s *consumerRunner) pull(ctx, handling context.Context) error {
	if s.durable == nil {
		if err := s.bind(ctx); errors.Is(err, jetstream.ErrStreamNotFound) {
			return errors.Join(err, engine.Of(s.executor.m).Topology.EnsureTopology(ctx)) // the stream was lost, for example with a server's disk
		} else if err != nil {
			return err
		}
	}
	free := 0
	select {
	case s.slots <- struct{}{}:
		free++
	case <-ctx.Done():
		return nil
	}
	for more := true; more && free < cap(s.slots); {
		select {
		case s.slots <- struct{}{}:
			free++
		default:
			more = false
		}
	}
	defer func() {
		for range free {
			<-s.slots
		}
	}()

	pulling, cancel := context.WithTimeoutCause(ctx, pullExpiry, nats.ErrTimeout)
	defer cancel()
	pulling, deny := context.WithCancelCause(pulling)
	defer deny(nil)
	names := s.executor.m.Names
	subject := jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT." + names.CommandsStream() + "." + names.ExecutorDurable(s.consumer)
	defer engine.Of(s.executor.m).Bus.OnDenied(func(e *mesh.PermissionError) bool {
		ours := natsrights.Plain(e.Subject) == subject
		if ours {
			deny(e)
		}
		return ours
	})()
	batch, err := s.durable.Fetch(streamread.BatchSize(s.durable, free), jetstream.FetchContext(pulling))
	if err != nil {
		return fmt.Errorf("command: pull hints: %w", err)
	}
	for msg := range batch.Messages() {
		free--
		s.inFlight.Add(1)
		go s.handleHint(ctx, handling, msg)
	}
	err = batch.Error()
	if denied := (*mesh.PermissionError)(nil); errors.As(context.Cause(pulling), &denied) {
		return fmt.Errorf("command: pull hints: %w", denied)
	}
	if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) && !errors.Is(err, nats.ErrTimeout) {
		return fmt.Errorf("command: pull hints: %w", err)
	}
	return nil
}

// handleHint claims and executes the command that a wake-up message names, if it is due. It then acks or naks the
// message.
func (s *consumerRunner) handleHint(ctx, handling context.Context, msg jetstream.Msg) {
	defer s.inFlight.Done()
	slot := true
	defer func() {
		if slot {
			<-s.slots
		}
	}()
	id := string(msg.Data())
	cmd, revision, err := s.claim(handling, id, false)
	if errors.Is(err, errNeedsTurn) {
		slot = s.awaitTurn(ctx, msg)
		if !slot {
			s.logAckError(msg.Nak())
			return
		}
		defer s.endTurn()
		cmd, revision, err = s.claim(handling, id, true)
	}
	var waiting awaitsHandler
	switch {
	case errors.As(err, &waiting) && msg.Headers().Get(hdrRepeat) != "":
		// The command stays due, so the sweeps send more of these. Unacked, they would use up maxAckPending.
		s.logAckError(msg.Ack())
	case errors.As(err, &waiting):
		s.logAckError(msg.NakWithDelay(waiting.delay))
	case errors.Is(err, ErrNotFound):
		s.logAckError(msg.Ack())
	case err != nil:
		if handling.Err() == nil {
			bus.LogFault(s.log, err).Str("command_id", id).Msg("a command cannot be claimed, trying again later")
		}
		s.logAckError(msg.NakWithDelay(2 * time.Second))
	case revision == 0:
		s.ackOrDelay(msg, &cmd)
	default:
		reachFaultPoint("claimed")
		e := newExecution(handling, s, msg, cmd, revision)
		slot = e.run(handling)
	}
}

// claim claims the command if it is due. It returns revision 0 if this process must not execute the command now.
// It claims a suspect of a crash only if the caller has the turn.
func (s *consumerRunner) claim(ctx context.Context, id string, hasTurn bool) (Command, uint64, error) {
	for range 10 {
		cmd, revision, err := s.executor.store.get(ctx, id)
		if err != nil {
			return Command{}, 0, err
		}
		at := now(s.executor.m)
		if claimable, _ := cmd.claimable(at); !claimable || cmd.Consumer != s.consumer {
			return cmd, 0, nil
		}
		if ctx.Err() != nil {
			return cmd, 0, ctx.Err()
		}
		cmd.planRetries(s.executor.cfg.RetryFor, at)
		next := cmd.claim(s.executor.m.Instance(), at, s.executor.lifetimes.claim)
		_, meters, ok := s.handler(cmd.Type)
		if next.Status == StatusRunning && ok && next.isSuspect() && !hasTurn {
			return cmd, 0, errNeedsTurn
		}
		if next.Status == StatusRunning && !ok {
			if err := s.awaitHandler(&cmd, at); err != nil {
				return cmd, 0, err
			}
			f := invoke.Failed(mesh.CodeNoHandler, "the executors of consumer %s have no handler for command type %s", cmd.Consumer, cmd.Type)
			next = next.withResult(f, 0, at, s.executor.cfg.Backoff, s.executor.lifetimes.retention)
		}
		revision, err = s.storeClaim(ctx, next, revision)
		if errors.Is(err, ErrConflict) {
			continue
		}
		if err != nil {
			return Command{}, 0, err
		}
		if cmd.Status == StatusRunning {
			s.log.Warn().Str("command_id", id).Str("type", cmd.Type).Str("locked_by", cmd.LockedBy).Int("lost", next.Lost).Msg("the command's lease expired before its executor finished")
		}
		if cmd.Status == StatusRunning || !ok {
			meters.count(&next)
		}
		if next.Status != StatusRunning {
			return next, 0, nil
		}
		return next, revision, nil
	}
	return Command{}, 0, ErrConflict
}

// storeClaim stores a claim. While NATS does not reply, it retries for up to half a lease: if the write succeeded
// unnoticed, the command would wait until the lease expires, and lose an attempt.
func (s *consumerRunner) storeClaim(ctx context.Context, next Command, revision uint64) (uint64, error) {
	until := now(s.executor.m).Add(s.executor.lifetimes.claim / 2)
	write := uuid.NewString()
	for b := retry.Start(50*time.Millisecond, time.Second); ; b.Wait(ctx) {
		// Shutdown must not cancel the write: if the claim was stored, it has to be released.
		stored, err := s.executor.store.write(context.WithoutCancel(ctx), write, next, revision)
		if err == nil || errors.Is(err, ErrConflict) || !bus.Unreachable(err) || ctx.Err() != nil || now(s.executor.m).After(until) {
			return stored, err
		}
		bus.LogFault(s.log, err).Str("command_id", next.ID).Msg("NATS did not confirm the claim on a command, retrying")
	}
}

// ackOrDelay naks a wake-up message until its command is due, or acks it if this consumer has nothing more to do.
func (s *consumerRunner) ackOrDelay(msg jetstream.Msg, cmd *Command) {
	at := cmd.dueAt()
	if at.IsZero() || cmd.Consumer != s.consumer {
		s.logAckError(msg.Ack())
		return
	}
	s.logAckError(msg.NakWithDelay(min(max(at.Sub(now(s.executor.m)), time.Millisecond), time.Hour)))
}

// logAckError logs a failed ack or nak. The failure is harmless: the message is redelivered and checked against the
// stored command.
func (s *consumerRunner) logAckError(err error) {
	if err != nil && !errors.Is(err, jetstream.ErrMsgAlreadyAckd) {
		s.log.Debug().Err(err).Msg("cannot ack or nak a command hint")
	}
}
