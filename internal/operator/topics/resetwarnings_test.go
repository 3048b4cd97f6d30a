//go:build full

package topics_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func plainReset(e *env) mesh.Subscription { return e.onReset() }

func (e *env) expectUnsafe(text string) {
	e.t.Helper()
	done, err := e.rebuild(topics.RebuildOptions{Reset: true})
	if !errors.Is(err, topics.ErrUnsafe) || len(done.Warnings) != 1 || !strings.Contains(done.Warnings[0], text) {
		e.t.Fatalf("got the warnings %q and error %v, want a refusal for %q alone", done.Warnings, err, text)
	}
}

func TestResetDuringADeployNeedsForce(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	registry := engine.Of(e.op.Mesh).Registry
	processes, err := registry.Processes(t.Context())
	e.check(err)
	old := processes[0]
	old.Instance = "old"
	old.Build = "another"
	e.check(registry.Checkpoints.Set(t.Context(), floors.Process.Key("old"), old))
	e.expectUnsafe("different builds")
	old.Stopping = true
	e.check(registry.Checkpoints.Set(t.Context(), floors.Process.Key("old"), old))
	e.expectReset(1, topics.RebuildOptions{})
}

func TestResetIsRefusedWhileProcessesHandleDifferentTypes(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	paid := mesh.Topic[int]{Type: "order.paid", AggregateType: "order"}
	e.serve(e.onReset(), outbox.Handle(outbox.New(e.Pool), paid.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
	_, err := e.rebuild(topics.RebuildOptions{Reset: true, Force: true})
	expectRefusal(t, err, "different types")
}

func TestResetAfterARetiredOutboxNeedsForceOnce(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	forget := func(eventType string) {
		const gone = "0198c0de-0000-7000-8000-000000000001"
		report := subscribers.Report{Source: gone, Name: "gone", Types: map[string]subscribers.TypeReport{eventType: {Published: 1, Newest: time.Now()}}}
		e.check(subscribers.Open(e.op.Mesh.JetStream(), e.op.Mesh.Names).PutReport(t.Context(), report))
		_, err := upkeep.ForgetOutbox(t.Context(), e.op.Mesh, gone, nil)
		e.check(err)
	}
	forget(placed.Type)
	e.expectUnsafe("retired")
	e.expectReset(1, topics.RebuildOptions{Force: true})
	forget("other")
	e.expectReset(2, topics.RebuildOptions{})
}

func TestResetNeedsForceOnceForWrittenEventsThatWerePurged(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	stop := e.relay()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset())
	purge := func(rows int) {
		e.AwaitCount(outbox.StatusDispatched, rows)
		stop()
		e.exec(`update mesh.outbox set created_at = now() - interval '1 year', settled_at = now() - interval '1 year'`)
		stop = e.relay()
		meshtest.Await(t, "the purge", func() bool { return e.count("mesh.outbox") == 0 })
	}
	e.publish(1, 1)
	purge(1)
	if e.count("mesh.meta where purged_written = '{}'") != 1 {
		t.Fatal("a purged copy counts as written")
	}
	e.Write(placed.For("loyalty").New("0", 2))
	purge(1)
	e.expectUnsafe("rows were purged")
	e.expectReset(1, topics.RebuildOptions{Force: true})
	e.expectReset(2, topics.RebuildOptions{})
}

func TestResetDoesNotTakeErasedCopiesForWrittenEvents(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	e.AwaitCount(outbox.StatusDispatched, 3)
	e.exec(`update mesh.outbox set payload = '', headers = '{}', content_type = '` + mesh.ErasedContentType + `'`)
	e.expectReset(1, topics.RebuildOptions{})
}

func TestResetAfterASkipNeedsForce(t *testing.T) {
	t.Parallel()
	for _, how := range []string{operator.OpSkip, operator.OpDispatch, "give up"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			e, ctx := newEnv(t), t.Context()
			e.relay()
			e.serve(e.onReset(), outbox.Handle(outbox.New(e.Pool), placed.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[int]) error {
				return mesh.Permanent(errors.New("bogus"))
			}))
			e.publish(1, 1)
			e.AwaitCount(outbox.StatusFailed, 1)
			e.expectReset(1, topics.RebuildOptions{})
			var id string
			meshtest.Await(t, "the new copy to fail", func() bool {
				return e.Pool.QueryRow(ctx, `select id::text from mesh.outbox where status = 'failed'
					and exists (select from mesh.outbox where status = 'skipped')`).Scan(&id) == nil
			})
			if at := e.registration().Marks.SkippedAt; !at.IsZero() {
				t.Fatalf("the relay's own skip is marked, at %s", at)
			}
			op := operator.Operator{DB: e.Pool, Mesh: e.op.Mesh}
			if how == "give up" {
				_, err := op.GiveUp(ctx, operator.Unwanted{Consumer: "loyalty", Before: time.Now()}, operator.Action{})
				e.check(err)
			} else {
				e.check(op.DecideMany(ctx, how, []operator.Target{{ID: id, Generation: operator.AnyGeneration}}, operator.Action{})[0].Err)
			}
			e.expectUnsafe("has skipped")
		})
	}
}

func TestResetAfterARebuildByHandNamesTheWayOut(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	e.awaitPublished(3)
	e.expectRebuilt(1)
	e.expectUnsafe("--reset --force")
	_, err := e.rebuild(topics.RebuildOptions{Reset: true, Force: true})
	e.check(err)
	e.resume()
	e.expectSeen([2]int{1, 3})
}

func TestResetIsRefusedWhileASubscribedTypeHasNoHandler(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	_, err := e.op.Subscribe(t.Context(), "loyalty", "order.paid", mesh.FromOldest)
	e.check(err)
	const remedy = "`jetmesh topics unsubscribe loyalty order.paid`"
	_, err = e.rebuild(topics.RebuildOptions{Reset: true, Force: true})
	expectRefusal(t, err, remedy)

	// A request that was made before the handler went away.
	_, err = subscribers.Open(e.op.Mesh.JetStream(), e.op.Mesh.Names).Update(t.Context(), []string{"loyalty"}, func(s *subscribers.Subscriber) bool {
		s.Reset = subscribers.Reset{ID: "earlier", From: "oldest", Until: time.Now().Add(time.Hour)}
		return true
	})
	e.check(err)
	meshtest.Await(t, "the process to refuse", func() bool { return strings.Contains(e.registration().Reset.Error, remedy) })
	e.check(e.op.CancelReset(t.Context(), "loyalty"))

	done, err := e.rebuild(topics.RebuildOptions{})
	if err != nil || !strings.Contains(strings.Join(done.Warnings, " "), remedy) {
		t.Errorf("got the warnings %q and error %v, want a rebuild by hand to name the type", done.Warnings, err)
	}
}

func TestResetOfADividedSubscriptionIsRefused(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	registry := engine.Of(e.op.Mesh).Registry
	var other roster.Process
	meshtest.Await(t, "the process to tell its database", func() bool {
		processes, err := registry.Processes(t.Context())
		e.check(err)
		other = processes[0]
		return len(other.Subscriptions[0].Inboxes) > 0
	})
	other.Instance = "other"
	other.Subscriptions[0].Inboxes["loyalty order.placed"] = roster.Inbox{ID: "elsewhere", Database: "billing.mesh"}
	e.check(registry.Checkpoints.Set(t.Context(), floors.Process.Key("other"), other))
	_, err := e.rebuild(topics.RebuildOptions{Reset: true, Force: true})
	expectRefusal(t, err, "billing.mesh (process other)")
}

func TestResetOfHandlersThatPublishNeedsForce(t *testing.T) {
	t.Parallel()
	derived := mesh.Topic[int]{Type: "points.earned", AggregateType: "order"}
	for _, kind := range []string{"single", "batch", "event of a batch", "sets a schedule", "removes a schedule"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			e := newEnv(t)
			publish := func(ctx context.Context, tx pgx.Tx) error {
				_, err := outbox.New(nil).Publish(ctx, tx, derived.New("0", 1))
				return err
			}
			box, route := outbox.New(e.Pool), placed.Subscriber("loyalty", mesh.FromOldest)
			sub := outbox.Handle(box, route, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
				switch kind {
				case "sets a schedule":
					return box.SetRecurring(ctx, tx, outbox.Recurring{Name: "points", Cron: "0 6 1 1 *", Event: derived.New("0", 1)})
				case "removes a schedule":
					_, err := box.RemoveRecurring(ctx, tx, "points")
					return err
				}
				return publish(ctx, tx)
			})
			if strings.HasSuffix(kind, "batch") {
				sub = outbox.HandleBatch(box, route, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
					if kind == "event of a batch" {
						ctx = b[0].Context()
					}
					return publish(ctx, tx)
				})
			}
			e.relay()
			stop := e.serve(sub)
			e.publish(1, 1)
			meshtest.Await(t, "the mark", func() bool { return e.registration().Marks.Wrote > 0 })
			stop()

			// The deploy that adds OnReset has handled nothing yet, and its handler no longer publishes.
			quiet := e.loyalty(mesh.FromOldest)
			quiet.Unordered = true
			e.serve(quiet, e.onReset())
			e.expectUnsafe("d.PublishedID()")
			e.expectReset(1, topics.RebuildOptions{Force: true})
			e.expectSeen([2]int{1, 1})
			e.expectReset(2, topics.RebuildOptions{})
		})
	}
}

func TestRebuildByHandNamesOnReset(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, plainReset)
	e.awaitPublished(3)
	done, err := e.rebuild(topics.RebuildOptions{})
	if err != nil || !strings.Contains(strings.Join(done.Warnings, " "), "--reset") {
		t.Errorf("got the warnings %q and error %v, want --reset named", done.Warnings, err)
	}
}

func TestResetThatWaitsIsCheckedAgain(t *testing.T) {
	t.Parallel()
	e, _ := filled(t, func(e *env) mesh.Subscription {
		return outbox.OnReset(outbox.New(e.Pool), "loyalty", func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `truncate seen`)
			return err
		})
	})
	awaitError := func(text string) {
		meshtest.Await(t, text, func() bool { return strings.Contains(e.registration().Reset.Error, text) })
	}
	endReport := e.hold(`select from seen`)
	first := e.beginReset()
	awaitError("another transaction")
	_, err := e.Pool.Exec(t.Context(), `select mesh.write('loyalty', $1, 'order', 'O-4', '4')`, placed.Type)
	e.check(err)
	e.expectSeen([2]int{1, 4})

	registry := engine.Of(e.op.Mesh).Registry
	processes, err := registry.Processes(t.Context())
	e.check(err)
	next := processes[0]
	next.Instance = "next"
	next.Build = "another"
	e.check(registry.Checkpoints.Set(t.Context(), floors.Process.Key("next"), next))
	if err := <-first; !errors.Is(err, topics.ErrUnfinished) || !strings.Contains(err.Error(), "different builds") {
		t.Fatalf("during a deploy: %v", err)
	}
	endReport()
	next.Stopping = true
	e.check(registry.Checkpoints.Set(t.Context(), floors.Process.Key("next"), next))
	meshtest.Await(t, "the reset", func() bool { return e.registration().Reset.Run > 0 })
	done, err := e.rebuild(topics.RebuildOptions{Reset: true})
	if err != nil || !strings.Contains(strings.Join(done.Warnings, " "), "since the reset was asked for: 1") {
		t.Errorf("got the warnings %q and error %v, want the written event named", done.Warnings, err)
	}
}
