//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/command"
)

type lines struct {
	sync.Mutex
	all []string
}

func (l *lines) add(parts ...any) {
	l.Lock()
	defer l.Unlock()
	l.all = append(l.all, strings.TrimSpace(fmt.Sprintln(parts...)))
}

// take returns the lines since the last call.
func (l *lines) take() []string {
	l.Lock()
	defer l.Unlock()
	all := l.all
	l.all = nil
	return all
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

type valueKey struct{}

func numbers(consumer string) mesh.Route[int] {
	return mesh.Route[int]{Consumer: consumer, Type: "counted", AggregateType: "number"}
}

func TestMiddlewareWrapsEveryKindOfHandler(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env := outboxtest.New(spy, outboxtest.Config{})
	var seen lines
	env.Use(func(ctx context.Context, d delivery, next func(context.Context) error) error {
		err := next(context.WithValue(ctx, valueKey{}, "outer"))
		seen.add("result", string(d.Data), err != nil)
		return err
	}, func(ctx context.Context, d delivery, next func(context.Context) error) error {
		if string(d.Data) == "2" {
			return mesh.Permanent(errors.New("not this one"))
		}
		return next(context.WithValue(ctx, valueKey{}, fmt.Sprint(ctx.Value(valueKey{}), "+inner")))
	})
	handle := func(ctx context.Context, d mesh.Delivery[int]) error {
		seen.add("handler", ctx.Value(valueKey{}))
		if d.Data == 1 {
			return mesh.Permanent(errors.New("it fails"))
		}
		return nil
	}
	handleAll := func(_ context.Context, b mesh.Batch[int]) error {
		b[0].Fail(handle(b[0].Context(), b[0].Delivery))
		return nil
	}
	env.Handle(
		mesh.Handle(numbers("plain"), handle),
		mesh.HandleBatch(numbers("batch"), handleAll),
		outbox.Handle(env.Outbox, numbers("once"), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[int]) error { return handle(ctx, d) }),
		outbox.HandleBatch(env.Outbox, numbers("all-once"), func(ctx context.Context, _ pgx.Tx, b mesh.Batch[int]) error { return handleAll(ctx, b) }),
		command.Bridge(command.Commands{Mesh: env.Mesh}),
	)
	run := func(consumer, payload string) (id string) {
		id = env.Write(mesh.Event{Consumer: consumer, Type: "counted", AggregateID: payload, Payload: []byte(payload)})
		env.Settle()
		return id
	}
	for _, consumer := range []string{"plain", "batch", "once", "all-once"} {
		env.RequireHandled(run(consumer, "0"))
		env.RequireExhausted(run(consumer, "1"), "it fails")
		env.RequireExhausted(run(consumer, "2"), "not this one")
		env.RequireExhausted(run(consumer, "{}"), "does not decode")
		wantLines(t, seen.take(), "handler outer+inner", "result 0 false", "handler outer+inner", "result 1 true", "result 2 true", "result {} true")
	}

	env.Write(mesh.Event{Consumer: command.BridgeConsumer, Type: command.BridgeType})
	env.Settle()
	wantLines(t, seen.take())
	spy.Fails("call Use before Settle", func() { env.Use() })
}

func TestMiddlewareSeesAFailedCommit(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Use(func(ctx context.Context, _ delivery, next func(context.Context) error) error {
		return mesh.Permanent(fmt.Errorf("seen: %w", next(ctx)))
	})
	env.Handle(outbox.Handle(env.Outbox, numbers("once"), func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
		_, err := tx.Exec(ctx, `create table twice (n int unique deferrable initially deferred); insert into twice values (1), (1)`)
		return err
	}))
	id := env.Write(numbers("once").New("1", 1))
	env.Settle()
	env.RequireExhausted(id, "seen: outbox: commit")
}

// inFullBatches makes the first call wait for n events. Its Env needs RealDelays.
func inFullBatches(n int, s mesh.Subscription) mesh.Subscription {
	s.BatchSize = n
	s.BatchWait = 10 * time.Second
	return s
}

func TestEventsOfASplitBatchGetTheirOwnResultsDespiteAMiddlewareThatRetries(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{RealDelays: true})
	var seen lines
	env.Use(func(ctx context.Context, d delivery, next func(context.Context) error) error {
		err := next(ctx)
		if err != nil {
			err = next(ctx)
		}
		seen.add(d.AggregateID, "failed", err != nil, "postponed", errors.As(err, new(*mesh.PostponedError)))
		return err
	})
	env.Handle(inFullBatches(2, mesh.HandleBatch(numbers("batch"), func(_ context.Context, b mesh.Batch[int]) error {
		if b[0].Data == 1 {
			return mesh.Permanent(errors.New("it fails"))
		}
		return nil
	})))
	bad := env.Write(numbers("batch").New("bad", 1))
	good := env.Write(numbers("batch").New("good", 0))
	env.Settle()
	env.RequireExhausted(bad, "it fails")
	env.RequireHandled(good)
	wantLines(t, slices.Sorted(slices.Values(seen.take())),
		"bad failed true postponed false", "bad failed true postponed true", "good failed false postponed false", "good failed true postponed true")
}
