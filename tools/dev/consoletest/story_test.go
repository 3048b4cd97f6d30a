//go:build full

package consoletest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func publishTogether(t *testing.T, env *meshtest.Env, events ...mesh.Event) {
	t.Helper()
	box := outbox.New(env.Pool)
	err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) (all error) {
		for _, e := range events {
			_, err := box.Publish(ctx, tx, e)
			all = errors.Join(all, err)
		}
		return all
	})
	if err != nil {
		t.Fatal(err)
	}
}

// lacks fails if the page has a text now.
func (b *tab) lacks(text string) {
	b.t.Helper()
	if strings.Contains(strings.Join(strings.Fields(b.text()), " "), text) {
		b.t.Errorf("%s says %q", b.address(), text)
	}
}

func TestSearchLeavesOutTheOtherEventsOfARequest(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	failFor := func(subscriber, order, text string) mesh.Subscription {
		return mesh.Handle(orderPlaced.Subscriber(subscriber, mesh.FromOldest), func(_ context.Context, d mesh.Delivery[placed]) error {
			if d.AggregateID == order && d.Data.Cents == 0 {
				return mesh.Permanent(errors.New(text))
			}
			return nil
		})
	}
	startService(t, env, "shop", failFor("billing", "IMP-1", "no tariff"), failFor("carrier", "IMP-2", "no address"))
	env.Relay(outbox.RelayConfig{})
	publishTogether(t, env, orderPlaced.New("IMP-1", placed{}), orderPlaced.New("IMP-2", placed{}))
	env.AwaitCount(outbox.StatusFailed, 2)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/find?id=IMP-2")
	b.sees("IMP-2 stopped at carrier: no address")
	b.lacks("IMP-1")
	b.press("Show the whole request")
	b.sees("for order IMP-1")
	b.open("/find?id=IMP-2")
	b.press("Review and replay")
	b.shows("h1", "order.placed for order IMP-2")

	// The published event has the state of its subscriber's edited copy.
	op, failed := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}, strings.TrimPrefix(b.address(), "/events/")
	if _, err := meshtest.Replace(t.Context(), op, failed, operator.Edit{Payload: []byte(`{"Cents":1}`)}, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 3)
	b.open("/find?id=IMP-2")
	b.sees("IMP-2 was handled everywhere")
	b.sees("4 records: 3 handled, 1 replaced.")
}

func TestTimelineEndsWithTheLatestAttempt(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt < 14 {
			return mesh.RetryAfter(time.Millisecond, errors.New("connection refused"))
		}
		return mesh.RetryAfter(time.Hour, errors.New("certificate expired"))
	})
	sub.RetryFor = 23 * time.Hour
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(receipt(1, 0))[0].Row.ID
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events/" + id)
	b.sees("mail failed 14 times")
	b.shows(".life li", "2 failed attempts are not kept")
	b.shows(".life li", "mail failed, attempt 14", "certificate expired")
}

func TestReplacedEventIsNotCalledSkipped(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	original := env.Write(withPayload("", `"typo"`))[0].Row
	env.AwaitStatus(original.ID, outbox.StatusFailed)
	op := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}
	edited, err := meshtest.Replace(t.Context(), op, original.ID, operator.Edit{Payload: []byte(`"fixed"`)}, operator.Action{By: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(edited.ID, outbox.StatusDispatched)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/find?id=" + original.AggregateID)
	b.sees(original.AggregateID + " was handled everywhere")
	b.sees("1 replaced")
	b.lacks("skipped")
	b.open("/failures")
	b.shows(".pane", "1 was replaced by an edited copy")
	b.lacks("Try again")
	b.lacks("can still be replayed")

	// A skipped event with the same error joins the group, and can be replayed.
	skipped := env.Write(withPayload("", `"typo"`))[0].Row.ID
	env.AwaitStatus(skipped, outbox.StatusFailed)
	if _, err := op.Skip(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	b.open("/failures")
	b.sees("1 was replaced by an edited copy, and 1 can still be replayed.")
}

func TestRecordSaysWhetherItsHandlerOrAnOperatorEndedIt(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	must := func(_, _ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	commands := command.Commands{Mesh: env.NewMesh()}
	enqueue := func() string {
		e, err := commands.Enqueue(t.Context(), command.Command{Consumer: "bank", Type: "refund", AggregateType: "card", AggregateID: "C-1", Payload: []byte("1")})
		must(nil, nil, err)
		return e.Command.ID
	}
	replayed, marked, ann := enqueue(), enqueue(), command.Action{By: "ann"}
	must(commands.Succeed(t.Context(), marked, ann))
	must(commands.Skip(t.Context(), replayed, ann))
	must(commands.Replay(t.Context(), replayed, ann))
	finish := make(chan struct{})
	executor := command.NewExecutor(env.NewMesh(), command.ExecutorConfig{Timeout: time.Hour})
	executor.Handle(command.On("bank", "refund", func(context.Context, command.Delivery[int]) error {
		select {
		case <-finish:
		case <-t.Context().Done():
		}
		return nil
	}))
	env.Run("executor", executor.Run)
	rejecting(env)
	event := env.Write(withPayload("", `"typo"`))[0].Row.ID
	env.AwaitStatus(event, outbox.StatusFailed)
	_, err := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}.Dispatch(t.Context(), event, operator.Action{By: "ann"})
	must(nil, nil, err)

	b := newTab(t, serve(t, env).base, desk)
	b.open("/commands/" + replayed)
	b.shows("[role=status]", "Running at bank")
	close(finish)
	b.shows("[role=status]", "Handled by bank")
	for _, path := range []string{"/commands/" + marked, "/events/" + event} {
		b.open(path)
		b.shows("[role=status]", "Marked as handled by ann")
	}
}
