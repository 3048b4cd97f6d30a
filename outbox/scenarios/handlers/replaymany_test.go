//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// failMany writes events whose handler fails for good, and waits until they have.
func failMany(tb testing.TB, env *meshtest.Env, consumer string, n int) []operator.Target {
	tb.Helper()
	var targets []operator.Target
	before := env.Count(outbox.StatusFailed)
	for len(targets) < n {
		events := make([]mesh.Event, min(n-len(targets), 500))
		for i := range events {
			events[i] = meshtest.Separate(consumer)
			events[i].MaxRetries = mesh.NoRetries
		}
		for _, w := range env.Write(events...) {
			targets = append(targets, operator.Target{ID: w.Row.ID})
		}
	}
	env.AwaitCount(outbox.StatusFailed, before+n)
	return targets
}

// replayUntilDecided repeats a call whose answers a starved server has swallowed.
func replayUntilDecided(tb testing.TB, op operator.Operator, targets []operator.Target, a operator.Action) (results []operator.Replayed) {
	tb.Helper()
	meshtest.Await(tb, "every replay to be decided", func() bool {
		results = op.ReplayMany(context.Background(), targets, a)
		return !slices.ContainsFunc(results, func(r operator.Replayed) bool { return r.Err != nil && !operator.Refused(r.Err) })
	})
	return results
}

func replayed(results []operator.Replayed) (n int) {
	for _, r := range results {
		if r.Err == nil {
			n++
		}
	}
	return n
}

//test:slow
func TestManyAreReplayedAtOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(errors.New("down"))
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	targets := failMany(t, env, "orders", 1200)
	skipped, moved := targets[7].ID, targets[8].ID
	h.Set(nil)
	if _, err := op.Skip(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Replay(t.Context(), moved, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(moved, outbox.StatusDispatched)
	unknown := uuid.NewString()
	all := append(targets[:1200:1200], operator.Target{ID: unknown}, operator.Target{ID: "no-uuid"}, targets[3])
	a := operator.Action{By: "ada", Reason: "it is back", ID: "job-1"}
	for round := range 2 { // the second one finds everything done
		results := replayUntilDecided(t, op, all, a)
		if n := replayed(results); n != 1198 {
			t.Fatalf("round %d: %d replayed", round, n)
		}
		state, field := (*operator.StateError)(nil), (*mesh.FieldError)(nil)
		for i, r := range results {
			switch {
			case r.ID != all[i].ID:
				t.Fatalf("result %d is about %s, not %s", i, r.ID, all[i].ID)
			case i == 1200 && errors.Is(r.Err, outbox.ErrNotFound), i == 1201 && errors.As(r.Err, &field), i == 1202 && errors.As(r.Err, &field) && field.Field == "id":
			case r.ID == skipped && errors.As(r.Err, &state) && state.Status == outbox.StatusSkipped && state.Reason != "":
			case r.ID == moved && errors.As(r.Err, &state) && state.Status == outbox.StatusDispatched:
			case r.Err == nil && r.Generation == 1 && r.Subscription == "orders" && (r.Before || round == 0):
				continue
			default:
				t.Fatalf("round %d: result %+v; want a replay or a refusal", round, r)
			}
			if !operator.Refused(r.Err) {
				t.Errorf("%v is no refusal", r.Err)
			}
		}
		env.AwaitCount(outbox.StatusDispatched, 1199)
	}
	for _, target := range targets {
		if target.ID != skipped && h.Deliveries(target.ID) != 2 {
			t.Fatalf("event %s was handled %d times", target.ID, h.Deliveries(target.ID))
		}
	}
	rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", targets[0].ID)
	if err != nil || rec == nil || rec.Status != meshtype.RecordDispatched || rec.DecidedBy != "ada" || rec.Reason != "it is back" || rec.DecisionID != "job-1" {
		t.Errorf("record %+v, %v; want dispatched, with the action's By, Reason and ID", rec, err)
	}
	// Nothing of an older generation can come: nobody has to remember these. What a repeated call left open, the relay closes.
	meshtest.Await(t, "only the two single decisions to be open", func() bool {
		open, err := engine.Of(m).Ledger.OpenDecisions(t.Context())
		return err == nil && len(open) == 2
	})
	// An event that was skipped is replayed where that is meant, and where it was not looked at before.
	if r := op.ReplayMany(t.Context(), []operator.Target{{ID: skipped, Generation: operator.AnyGeneration}}, a); r[0].Err != nil || r[0].Generation != 2 {
		t.Errorf("skipped: %+v; want a replay in generation 2", r)
	}
	env.AwaitStatus(skipped, outbox.StatusDispatched)
}

//test:race
//test:slow
func TestOfReplaysAndSkipsThatMeetOneWins(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(errors.New("down"))
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	targets := failMany(t, env, "orders", 300)
	h.Set(nil)
	wins := make([][]bool, 4)
	var wg sync.WaitGroup
	for i := range wins {
		wins[i] = make([]bool, len(targets))
		wg.Go(func() {
			if i == 3 {
				for j, target := range targets[:40] {
					_, err := op.Skip(context.Background(), target.ID, operator.Action{})
					wins[i][j] = err == nil
					if err != nil && !operator.Refused(err) {
						t.Error(err)
					}
				}
				return
			}
			for j, r := range replayUntilDecided(t, op, targets, operator.Action{ID: fmt.Sprint("job-", i)}) {
				wins[i][j] = r.Err == nil
			}
		})
	}
	wg.Wait()
	skips := 0
	for j, target := range targets {
		n := 0
		for i := range wins[:3] {
			if wins[i][j] {
				n++
			}
		}
		skipped := wins[3][j]
		// A skip may come after a replay, which is then overtaken; but no replay after a skip.
		if n > 1 || n == 0 && !skipped {
			t.Errorf("event %s: %d replays won, skipped %t", target.ID, n, skipped)
		}
		if skipped {
			skips++
			continue
		}
		env.AwaitStatus(target.ID, outbox.StatusDispatched)
		if h.Deliveries(target.ID) != 2 {
			t.Errorf("event %s was handled %d times", target.ID, h.Deliveries(target.ID))
		}
	}
	if n := env.Count(outbox.StatusSkipped); n != skips {
		t.Errorf("%d events are skipped, not %d", n, skips)
	}
}

// An operator dies between records and rows: the relay lets the rows follow, and the same call repeated finds
// everything done.
//
//test:slow
func TestReplaysOfADeadOperatorGoOn(t *testing.T) {
	for _, repeated := range []bool{false, true} {
		t.Run(fmt.Sprint("repeated ", repeated), func(t *testing.T) {
			env := meshtest.New(t)
			_, stopRelay := env.Relay(outbox.RelayConfig{})
			var h fixture.Switchable
			h.Set(errors.New("down"))
			m, _ := env.Handle(h.On("orders"))
			op := fixture.Operator(env, m)
			targets := failMany(t, env, "orders", 20)
			h.Set(nil)
			stopRelay()
			var list []ledger.Recorded
			for _, target := range targets {
				rec, revision, err := engine.Of(m).Ledger.Record(t.Context(), "orders", target.ID)
				if err != nil {
					t.Fatal(err)
				}
				rec.Generation = 1
				rec.Status = meshtype.RecordReplaying
				rec.DecisionID = "job-1"
				rec.Exhausted = false
				list = append(list, ledger.Recorded{Record: rec, Revision: revision})
			}
			if _, errs := engine.Of(m).Ledger.DecideMany(t.Context(), list, true); errors.Join(errs...) != nil {
				t.Fatal(errs)
			}
			if repeated {
				results := replayUntilDecided(t, op, targets, operator.Action{ID: "job-1"})
				for _, r := range results {
					if r.Err != nil || !r.Before || r.Generation != 1 {
						t.Errorf("result %+v; want generation 1, reported as replayed before", r)
					}
				}
			}
			env.Relay(outbox.RelayConfig{})
			env.AwaitCount(outbox.StatusDispatched, 20)
			for _, target := range targets {
				if h.Deliveries(target.ID) != 2 {
					t.Errorf("event %s was handled %d times", target.ID, h.Deliveries(target.ID))
				}
			}
			meshtest.Await(t, "the decisions to be closed", func() bool {
				open, err := engine.Of(m).Ledger.OpenDecisions(t.Context())
				return err == nil && len(open) == 0
			})
		})
	}
}

// Without an owner there is no record; then the row says who was first.
func TestReplaysThatNobodyOwnsAreToldOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	_, nc := natstest.Start(t)
	env = meshtest.On(t, env.Pool, nc)
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	op := fixture.Operator(env, m)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	if _, err := op.Skip(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	won := make([]bool, 6)
	for i := range won {
		wg.Go(func() {
			if i%2 == 0 {
				_, err := op.Replay(context.Background(), id, operator.Action{})
				won[i] = err == nil
				return
			}
			won[i] = op.ReplayMany(context.Background(), []operator.Target{{ID: id, Generation: operator.AnyGeneration}}, operator.Action{})[0].Err == nil
		})
	}
	wg.Wait()
	n := 0
	for _, w := range won {
		if w {
			n++
		}
	}
	if row, _ := env.Row(id); n != 1 || row.Status != outbox.StatusPending || row.Generation != 2 {
		t.Errorf("%d won; row %+v; want 1 winner, and the row pending in generation 2", n, row)
	}
}

// BenchmarkReplayMany measures replays per second until they are decided and their rows have followed, with nothing else
// at work; and with a relay and a handler, until they are handled.
func BenchmarkReplayMany(b *testing.B) {
	if os.Getenv("JETMESH_TEST_LOG") != "" {
		b.Skip("logs too much")
	}
	const n = 20_000
	for _, alone := range []bool{true, false} {
		b.Run(fmt.Sprintf("alone=%v", alone), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				env := meshtest.New(b)
				_, stopRelay := env.Relay(outbox.RelayConfig{})
				var h fixture.Switchable
				h.Set(errors.New("down"))
				m, stopHandler := env.Handle(h.On("orders"))
				targets := failMany(b, env, "orders", n)
				h.Set(nil)
				if alone {
					stopHandler()
					stopRelay()
				}
				b.StartTimer()
				began := time.Now()
				if got := replayed(fixture.Operator(env, m).ReplayMany(b.Context(), targets, operator.Action{ID: "bench"})); got != n {
					b.Fatalf("%d replayed", got)
				}
				b.ReportMetric(n/time.Since(began).Seconds(), "replays/s")
				if !alone {
					env.AwaitCount(outbox.StatusDispatched, n)
					b.ReportMetric(n/time.Since(began).Seconds(), "handled/s")
				}
			}
		})
	}
}

// What stands in the place of a record and is none keeps its own event from being replayed, and no other.
func TestUnreadableRecordFailsItsEventAlone(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(errors.New("down"))
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	targets := failMany(t, env, "orders", 6)
	h.Set(nil)
	broken := map[string]bool{targets[0].ID: true, targets[3].ID: true} // the first one of a part is read in another way
	for id := range broken {
		if _, err := m.JetStream().Publish(t.Context(), "$KV.mesh-failures.orders."+id, []byte("{")); err != nil {
			t.Fatal(err)
		}
	}
	for i, r := range op.ReplayMany(t.Context(), targets, operator.Action{}) {
		if broken[targets[i].ID] != errors.Is(r.Err, meshtype.ErrUnreadable) || !broken[targets[i].ID] && r.Err != nil {
			t.Errorf("event %d: %v", i, r.Err)
		}
	}
	env.AwaitCount(outbox.StatusDispatched, len(targets)-len(broken))
	if _, err := op.Replay(t.Context(), targets[3].ID, operator.Action{}); !errors.Is(err, meshtype.ErrUnreadable) {
		t.Errorf("alone: %v", err)
	}
}
