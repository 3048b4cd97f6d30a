//go:build full

package compat_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/compat"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/outbox/topics"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return outboxtest.Run(m) })) }

// The differences in a flow's transitions, and those of the command line, are tested where they are used.
func TestEachNameGivesTheOlderResult(t *testing.T) {
	for _, c := range []struct {
		name         compat.Difference
		run          func(world) any
		today, older string
	}{
		{compat.FlowStartTime, world.startFromOldEvent, "done", "running"},
		{compat.FlowEarlierEvent, world.flagsForEarlierEvent, "1", "0"},
		{compat.SagaRepeatedID, world.repeatsWithOtherAction, "false", "true"},
		{compat.SagaFailedWork, world.savesFailedWork, "false", "true"},
		{compat.SagaNotApplied, func(world) any { return saga.IsNotApplied(saga.NotApplied(context.Canceled)) }, "false", "true"},
		{compat.CommandKey, world.takesKeyOfOtherCommand, "false", "true"},
		{compat.CommandFields, world.exhaustsUnreadCommand, "true", "false"},
		{compat.SharedKey, world.runsOfSharedKey, "2", "1"},
		{compat.ScheduledKey, world.keptScheduledEvents, "[1 2]", "[0 1]"},
		{compat.DebounceKey, world.debouncedEvents, "2", "1"},
		{compat.TenantDiffers, world.differsByTenant, "true", "false"},
		{compat.RecurringZone, world.hourOfOccurrence, "12", "3"},
		{compat.ResetWrites, func(w world) any { return w.refusesReset(nil) }, "true", "false"},
		{compat.ResetSkips, func(w world) any { return w.refusesReset(mesh.Permanent(errFailed)) }, "true", "false"},
		{compat.TestAdvance, world.runsOfChain, "3", "1"},
		{compat.FlowEarlyCalls, world.callsLaterStepInStart, "true", "false"},
		{compat.RefillFrom, world.refillsOfEventThatWaited, "1", "0"},
		{compat.TestAdvanceUndo, world.stateAfterLongSilence, "undoing", "dead"},
	} {
		for value, want := range map[string]string{"": c.today, string(c.name): c.older} {
			t.Run(string(c.name)+"="+want, func(t *testing.T) {
				t.Setenv(compat.Variable, value)
				if got := fmt.Sprint(c.run(world{outboxtest.New(t, outboxtest.Config{}), t})); got != want {
					t.Errorf("with %q: got %s, want %s", value, got, want)
				}
			})
		}
	}
}

type world struct {
	*outboxtest.Env
	t *testing.T
}

var (
	visited   = mesh.Topic[int]{Type: "site.visited", AggregateType: "guest"}
	greet     = mesh.Topic[int]{Type: "greet", AggregateType: "guest"}.For("host")
	errFailed = errors.New("failed")
)

func (w world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w world) count(from string) (n int) {
	w.check(w.Pool.QueryRow(w.t.Context(), `select count(*) from `+from).Scan(&n))
	return n
}

func (w world) send(e mesh.Event) outbox.Written {
	send := w.Outbox.Write
	if e.Consumer == "" {
		send = w.Outbox.Publish
	}
	var written []outbox.Written
	w.check(w.Outbox.InTx(w.t.Context(), func(ctx context.Context, tx pgx.Tx) (err error) {
		written, err = send(ctx, tx, e)
		return err
	}))
	return written[0]
}

func keyed(e mesh.Event) mesh.Event {
	e.IdempotencyKey = "key"
	return e
}

// afterVisit runs a flow that awaits a visit, and keeps a visit of ten minutes ago.
func (w world) afterVisit() (flow.Runner[int, pgx.Tx], *sagatest.Flows[int]) {
	runner := flow.New(w.Outbox, flow.Definition[int]{Name: "stay", Steps: []flow.Step[int]{flow.Await[int](visited)}})
	flows := sagatest.RunFlows(w.t, w.Env, runner)
	flows.Settle()
	w.send(visited.New("1", 0))
	flows.Settle()
	_, err := w.Pool.Exec(w.t.Context(), `update mesh.flow_kept set committed_by = now() - interval '10 minutes'`)
	w.check(err)
	return runner, flows
}

func (w world) startFromOldEvent() any {
	runner, flows := w.afterVisit()
	w.Handle(outbox.Handle(w.Outbox, greet, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error { return runner.Start(ctx, tx, "1", 0) }))
	cause := greet.New("1", 0)
	cause.Time = time.Now().Add(-time.Hour)
	w.send(cause)
	flows.Settle()
	f, err := runner.Get(w.t.Context(), "1")
	w.check(err)
	return f.State
}

func (w world) flagsForEarlierEvent() any {
	_, flows := w.afterVisit()
	flows.Start("1", 0)
	w.check(flows.Cancel("1", "no longer needed"))
	return w.count(`mesh.flow where problem is not null`)
}

type stay struct{ saga.AggregateRoot }

func action[R any](code string, result error) saga.Action[*stay, R, int] {
	return saga.Action[*stay, R, int]{Code: code,
		Forward:    func(context.Context, saga.Key, *stay, R) (int, error) { return 0, result },
		Compensate: func(context.Context, saga.Key, R, *int) error { return nil }}
}

func work(name, id string, requirement any) saga.Work[*stay] {
	s := new(stay)
	s.Require(requirement)
	return saga.Work[*stay]{Name: name, ID: id, Aggregate: s, Save: func(context.Context, pgx.Tx, *stay) error { return nil }}
}

func (w world) repeatsWithOtherAction() any {
	x := sagatest.New(w.t, w.Env, saga.Config{Actions: saga.Actions{action[int]("a", nil), action[string]("b", nil)}}).Executor
	w.check(saga.Execute(w.t.Context(), x, work("", "id", 1)))
	return saga.Execute(w.t.Context(), x, work("", "id", "text")) == nil
}

func (w world) savesFailedWork() any {
	x := sagatest.New(w.t, w.Env, saga.Config{Actions: saga.Actions{action[int]("a", errFailed)}}).Executor
	book := work("book", "", 1)
	return errors.Is(saga.Execute(w.t.Context(), x, book), errFailed) && saga.Execute(w.t.Context(), x, book) == nil
}

func commandOf(commandType string) command.Command {
	return command.Command{Consumer: "host", Type: commandType, AggregateType: "guest", AggregateID: "1", IdempotencyKey: "key", Payload: []byte(`{"a":1}`)}
}

func (w world) takesKeyOfOtherCommand() any {
	write := func(commandType string) error {
		return w.Outbox.InTx(w.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := command.Write(ctx, w.Outbox, tx, commandOf(commandType))
			return err
		})
	}
	w.check(write("first"))
	return write("second") == nil
}

func (w world) exhaustsUnreadCommand() any {
	x := command.NewExecutor(w.Mesh, command.ExecutorConfig{})
	x.Handle(command.On("host", "release", func(context.Context, command.Delivery[struct{ B int }]) error { return nil }))
	w.Go(x.Run)
	commands := command.Commands{Mesh: w.Mesh}
	enqueued, err := commands.Enqueue(w.t.Context(), commandOf("release"))
	w.check(err)
	var stored command.Command
	meshtest.Await(w.t, "the command to end", func() bool {
		stored, _, _ = commands.Get(w.t.Context(), enqueued.Command.ID)
		return stored.Exhausted || stored.Status == command.StatusSucceeded
	})
	return stored.Exhausted
}

// runsOfSharedKey frees the key between two events, so that only the inbox knows it.
func (w world) runsOfSharedKey() any {
	w.Handle(outbox.Handle(w.Outbox, greet, func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
	for _, guest := range []string{"1", "2"} {
		w.send(keyed(greet.New(guest, 0)))
		w.Settle()
		_, err := w.Pool.Exec(w.t.Context(), `update mesh.outbox set idempotency_key = null`)
		w.check(err)
	}
	return w.count(`mesh.inbox`)
}

func (w world) keptScheduledEvents() any {
	for _, event := range []func(string, int) mesh.Event{greet.New, visited.New} {
		later := keyed(event("1", 0))
		later.NotBefore = time.Now().Add(time.Hour)
		w.send(later)
		w.send(keyed(event("2", 0)))
	}
	w.Advance(time.Hour)
	w.Settle()
	return []int{w.count(`mesh.scheduled`), w.count(`mesh.topic_event`)}
}

func (w world) debouncedEvents() any {
	for _, aggregateType := range []string{"guest", "room"} {
		e := greet.New("1", 0)
		e.AggregateType = aggregateType
		e.Debounce.Quiet = time.Hour
		w.send(e)
	}
	return w.count(`mesh.scheduled`)
}

func (w world) differsByTenant() any {
	e := keyed(greet.New("1", 0))
	w.send(e)
	e.Headers = map[string]string{"tenant": "acme"}
	return w.send(e).Differs
}

func (w world) hourOfOccurrence() any {
	var hour atomic.Int64
	w.Handle(w.Outbox.Recur(outbox.Recurring{Name: "noon", Cron: "0 12 * * *", Zone: "Asia/Seoul", Event: greet.New("1", 0)}),
		mesh.Handle(greet, func(_ context.Context, d mesh.Delivery[int]) error {
			hour.Store(int64(d.Time.Hour()))
			return nil
		}))
	w.Advance(25 * time.Hour)
	return hour.Load()
}

// refusesReset has a handler that fails and is skipped, or else writes an event.
func (w world) refusesReset(failure error) any {
	fill := func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
		if failure != nil {
			return failure
		}
		_, err := w.Outbox.Write(ctx, tx, greet.New("1", 0))
		return err
	}
	w.Handle(outbox.Handle(w.Outbox, visited.Subscriber("visits", mesh.FromOldest), fill),
		outbox.OnReset(w.Outbox, "visits", func(context.Context, pgx.Tx) error { return nil }))
	id := w.send(visited.New("1", 0)).Row.ID
	w.Settle()
	if failure != nil {
		_, err := outbox.Operator{DB: w.Pool, Mesh: w.Mesh}.Skip(w.t.Context(), w.Copy(id, "visits"), outbox.Action{Reason: "broken"})
		w.check(err)
	}
	meshtest.Await(w.t, "the subscriber's mark", func() bool {
		stored, err := subscribers.Open(w.Mesh.JetStream(), w.Mesh.Names).Get(w.t.Context(), "visits")
		return err == nil && (stored[0].Marks.Wrote > stored[0].Marks.Emptied || !stored[0].Marks.SkippedAt.IsZero())
	})
	_, err := topics.Operator{Mesh: w.Mesh, DB: w.Pool}.Rebuild(w.t.Context(), "visits", mesh.FromOldest, topics.RebuildOptions{Reset: true})
	if !errors.Is(err, topics.ErrUnsafe) {
		w.check(err)
	}
	return err != nil
}

func (w world) runsOfChain() any {
	inAnHour := func() mesh.Event {
		e := greet.New("1", 0)
		e.NotBefore = time.Now().Add(time.Hour)
		return e
	}
	w.Handle(outbox.Handle(w.Outbox, greet, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
		_, err := w.Outbox.Write(ctx, tx, inAnHour())
		return err
	}))
	w.send(inAnHour())
	w.Advance(210 * time.Minute)
	w.Settle()
	return w.count(`mesh.inbox`)
}

func (w world) callsLaterStepInStart() any {
	called := false
	later := flow.Sleep[int](time.Hour).If(func(int) bool {
		called = true
		return true
	})
	runner := flow.New(w.Outbox, flow.Definition[int]{Name: "stay", Steps: []flow.Step[int]{flow.Await[int](visited), later}})
	w.check(w.Outbox.InTx(w.t.Context(), func(ctx context.Context, tx pgx.Tx) error { return runner.Start(ctx, tx, "1", 0) }))
	return called
}

func (w world) refillsOfEventThatWaited() any {
	w.Handle(mesh.Handle(greet, func(context.Context, mesh.Delivery[int]) error { return nil }))
	w.send(greet.New("1", 0))
	w.Settle()
	_, err := w.Pool.Exec(w.t.Context(), `update mesh.outbox set published_at = now() - interval '2 hours'`)
	w.check(err)
	from := time.Now().Add(-time.Hour)
	done, err := outbox.Operator{DB: w.Pool, Mesh: w.Mesh}.Refill(w.t.Context(), "host", "host", from, from.Add(2*time.Hour), outbox.RefillOptions{})
	w.check(err)
	return done.Published
}

func (w world) stateAfterLongSilence() any {
	book := flow.Ask(flow.Request[int, int]{Consumer: "hotel", Type: "book"}, func(n int) int { return n }).
		Undo(flow.Undo[int]{Consumer: "hotel", Type: "release"})
	runner := flow.New(w.Outbox, flow.Definition[int]{Name: "stay", Steps: []flow.Step[int]{book}})
	sagatest.RunFlows(w.t, w.Env, runner).Start("1", 0)
	w.Advance(2 * flow.DefaultUndoWithin)
	f, err := runner.Get(w.t.Context(), "1")
	w.check(err)
	return f.State
}
