//go:build full

package saga_test

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga"
)

// A saga is dead after exactly the fifth failed pass, an event says so, it never runs by itself again, and a replay starts it anew.
func TestSagaIsDeadAfterTheFifthFailedPass(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.fail(ok, undoFails)
	r := w.relay(func(c *saga.RelayConfig) { c.RetryFor = mesh.Off })
	id := query[string](w, `select id::text from mesh.saga where name = $1`, o.ID)
	for pass := 1; pass <= saga.MaxPasses; pass++ {
		w.expire()
		s, err := r.RunOnce(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		want := saga.Stats{Claimed: 1, Failed: 1}
		if pass == saga.MaxPasses {
			want = saga.Stats{Claimed: 1, Dead: 1}
		}
		if s != want {
			t.Fatalf("invariant five-passes: pass %d: stats = %+v, want %+v", pass, s, want)
		}
		if pass == 1 { // it waits for its next pass
			if s, err := r.RunOnce(t.Context()); err != nil || s != (saga.Stats{}) {
				t.Errorf("RunOnce during the backoff = %+v, %v; want no pass", s, err)
			}
		}
		checked("five-passes")
	}
	var payload []byte
	var consumer string
	if err := w.pool.QueryRow(t.Context(), `select consumer, payload from mesh.outbox where event_type = 'mesh.saga.dead' and aggregate_id = $1`, id).Scan(&consumer, &payload); err != nil {
		t.Fatal(err)
	}
	var dead saga.DeadEvent
	if err := json.Unmarshal(payload, &dead); err != nil {
		t.Fatal(err)
	}
	if dead.ID != id || dead.Attempts != 5 || !strings.Contains(dead.Cause, "too big") || len(dead.Steps) != 1 || dead.Steps[0].Seq != 2 ||
		!strings.Contains(dead.Steps[0].Error, "cannot be undone") || consumer != saga.DefaultDeadConsumer {
		t.Errorf("the dead event is %s, want the saga's id, 5 attempts, its cause and the error of step 2", payload)
	}
	w.exec(`update mesh.saga set due_at = now() - interval '1 day'`)
	if s, err := r.RunOnce(t.Context()); err != nil || s != (saga.Stats{}) {
		t.Errorf("invariant five-passes: a dead saga ran by itself: %+v, %v", s, err)
	}
	w.check(o, toldLeft)
	op := saga.Operator{DB: w.pool}
	d, err := op.Replay(t.Context(), id, saga.Decision{})
	if err != nil || d.Outcome != saga.OutcomeAborting || d.Attempts != 0 || d.StepList[1].State != saga.StepFailed {
		t.Fatalf("invariant five-passes: Replay = %+v, %v; want an aborting saga with 0 attempts and step 2 failed", d, err)
	}
	if s := w.toTheEnd(r); s.Claimed != saga.MaxPasses || s.Dead != 1 {
		t.Errorf("invariant five-passes: stats after the replay = %+v, want 5 claims and 1 dead saga", s)
	}
	checked("five-passes")
	if d, err = op.SkipStep(t.Context(), id, 2, saga.Decision{By: "ann", Reason: "undone by phone"}); err != nil || d.Outcome != saga.OutcomeCompensated {
		t.Errorf("SkipStep = %+v, %v; want a compensated saga", d, err)
	}
	if n := query[int](w, `select count(*)::int from mesh.outbox where event_type = 'mesh.saga.dead'`); n != 2 {
		t.Errorf("got %d mesh.saga.dead events, want 2", n)
	}
}

// A compensation that kills its process counts a pass each time; the sixth never comes. The steps before it are still undone.
func TestCompensationThatKillsTheProcessEndsInDeath(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.order("rule", ok, ok)
	s := spec(o)
	s.Point = "compensate"
	s.At = 1
	w.child(s)
	for pass := 1; pass <= saga.MaxPasses; pass++ {
		w.expire()
		if c := w.child(childSpec{Relay: true, Point: "compensate", At: 1}); !c.killed {
			t.Fatalf("invariant five-passes: pass %d did not come to the compensation", pass)
		}
		checked("five-passes")
	}
	w.expire()
	id := query[string](w, `select id::text from mesh.saga`)
	w.part.note(id+"/2", "undo failed", saga.OutcomeAborting) // its tries never reached the participant
	if c := w.child(childSpec{Relay: true, Point: "compensate", At: 2}); c.killed {
		t.Error("invariant five-passes: there was a sixth pass")
	}
	d, err := saga.Operator{DB: w.pool}.Get(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if s := d.StepList[0]; s.State != saga.StepCompensated {
		t.Errorf("the step that no pass had reached is %+v, want compensated", s)
	}
	if s := d.StepList[1]; s.State != saga.StepDead || s.Attempts != 1+saga.MaxPasses || !strings.Contains(s.Error, "the process ended") {
		t.Errorf("invariant five-passes: the crashing step is %+v, want dead after 6 attempts because the process ended", s)
	}
	if s := w.check(o, toldNothing); s.outcome != saga.OutcomeDead {
		t.Errorf("invariant five-passes: the saga is %s, want dead", s.outcome)
	}
	if n := query[int](w, `select attempts from mesh.saga`); n != saga.MaxPasses {
		t.Errorf("%d passes were counted, want 5", n)
	}
}

// A relay without the action leaves the saga to those who have it, for a while; then it takes it, and never says that it was undone.
func TestSagaWithoutAHandlerIsNeverCompensated(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.fail(undoFails)
	alien := w.relay(func(c *saga.RelayConfig) {
		c.Registry = nil
		c.OrphanAfter = time.Hour
	})
	w.expire()
	if s, err := alien.RunOnce(t.Context()); err != nil || s != (saga.Stats{}) {
		t.Errorf("RunOnce before OrphanAfter = %+v, %v; want no pass", s, err)
	}
	alien = w.relay(func(c *saga.RelayConfig) { c.Registry = nil })
	if s := w.toTheEnd(alien); s.Compensated != 0 || s.Dead != 1 {
		t.Errorf("invariant unknown-action-fails: stats = %+v, want 1 dead saga and none compensated", s)
	}
	checked("unknown-action-fails")
	s := w.check(o, toldLeft)
	d, err := saga.Operator{DB: w.pool}.Get(t.Context(), s.id)
	if err != nil || d.Outcome != saga.OutcomeDead || !strings.Contains(d.StepList[0].Error, "no handler") {
		t.Errorf("invariant unknown-action-fails: Get = %+v, %v; want a dead saga whose step has no handler", d, err)
	}
}

// A saga whose compensation hangs holds up no other.
//
//test:race
func TestOnePoisonedSagaHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hung, goOn := make(chan struct{}), make(chan struct{})
	once := sync.OnceFunc(func() { close(hung) })
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, thing, answer]{
		Code:    "get-thing",
		Forward: func(context.Context, saga.Key, *order, thing) (a answer, err error) { return a, err },
		Compensate: func(_ context.Context, k saga.Key, r thing, _ *answer) error {
			if r.Mode == undoFails {
				once()
				<-goOn
			}
			return nil
		},
		Timeout: time.Hour, // it hangs until the test lets it go on
	})
	poisoned := w.fail(undoFails)
	w.expire()
	r := w.relay(func(c *saga.RelayConfig) {
		c.Registry = reg
		c.Concurrency = 2
		c.Interval = time.Millisecond
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	<-hung
	for range 3 {
		w.fail(undoPanics) // what this relay does not mind
	}
	meshtest.Await(t, "the others to be compensated", func() bool {
		return query[int](w, `select count(*)::int from mesh.saga where outcome = 'compensated'`) == 3
	})
	if o := query[string](w, `select outcome from mesh.saga where name = $1`, poisoned.ID); o != saga.OutcomeAborting {
		t.Errorf("the poisoned saga is %s, want aborting", o)
	}
	cancel() // and Run waits for what is under way
	close(goOn)
	if err := <-done; err != nil {
		t.Error(err)
	}
	if o := query[string](w, `select outcome from mesh.saga where name = $1`, poisoned.ID); o != saga.OutcomeCompensated {
		t.Errorf("the compensation under way was not finished: %s", o)
	}
}

func TestOnePollStartsAllWorkers(t *testing.T) {
	t.Parallel()
	const workers = 3
	w := newWorld(t)
	var started atomic.Int32
	goOn := make(chan struct{})
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, thing, answer]{
		Code:    "get-thing",
		Forward: func(context.Context, saga.Key, *order, thing) (a answer, err error) { return a, err },
		Compensate: func(context.Context, saga.Key, thing, *answer) error {
			started.Add(1)
			<-goOn
			return nil
		},
		Timeout: time.Hour,
	})
	for range workers {
		w.fail(undoFails)
	}
	w.expire()
	r := w.relay(func(c *saga.RelayConfig) {
		c.Registry = reg
		c.Concurrency = workers
		c.Interval = time.Hour
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	defer running.Wait()
	defer cancel()
	defer close(goOn)
	meshtest.Await(t, "all compensations to run at once", func() bool { return started.Load() == workers })
}

// A pass that is cut off at the end of the process does not count, and the saga is free at once. A schema without tables is an error.
func TestInterruptedPassDoesNotCount(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	hung := make(chan struct{})
	once := sync.OnceFunc(func() { close(hung) })
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, thing, answer]{
		Code:    "get-thing",
		Forward: func(context.Context, saga.Key, *order, thing) (a answer, err error) { return a, err },
		Compensate: func(ctx context.Context, _ saga.Key, _ thing, _ *answer) error {
			once()
			<-ctx.Done()
			return ctx.Err()
		},
		Timeout: time.Hour,
	})
	o := w.fail(undoFails)
	w.expire()
	r := w.relay(func(c *saga.RelayConfig) {
		c.Registry = reg
		c.Concurrency = 1
		c.DrainTimeout = time.Millisecond
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	<-hung
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if s := query[string](w, `select concat_ws(' ', outcome, attempts, owner, due_at <= now()) from mesh.saga where name = $1`, o.ID); s != "aborting 0  t" {
		t.Errorf("outcome, attempts, owner and due are %q, want aborting, 0, no owner and due now", s)
	}
	r = w.relay(func(c *saga.RelayConfig) { c.Schema = "elsewhere" })
	if err := r.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "migrate up") {
		t.Errorf("Run without tables = %v, want an error that says to migrate up", err)
	}
}

// A fifth pass that undid everything and did not live to say so leaves a saga that is compensated, not a dead one.
func TestCrashAfterASuccessfulFifthPassEndsCompensated(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.order("rule", ok)
	s := spec(o)
	s.Point = "compensate"
	s.At = 1
	w.child(s)
	w.expire()
	w.exec(`update mesh.saga set attempts = $1`, saga.MaxPasses-1)
	if c := w.child(childSpec{Relay: true, Point: "close", At: 1}); !c.killed {
		t.Fatal("the pass did not come to its end")
	}
	w.expire()
	if s, err := w.relay().RunOnce(t.Context()); err != nil || s != (saga.Stats{Claimed: 1, Compensated: 1}) {
		t.Errorf("invariant five-passes: RunOnce = %+v, %v; want 1 saga claimed and compensated", s, err)
	}
	if s := w.check(o, toldNothing); s.outcome != saga.OutcomeCompensated {
		t.Errorf("invariant five-passes: the saga is %s, want compensated", s.outcome)
	}
	checked("five-passes")
}

// A relay that learns in the middle of a compensation that another process has the saga lets it go: that is no fault of Postgres.
func TestPassEndsWhenAnotherProcessHasTheSaga(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, thing, answer]{
		Code:    "get-thing",
		Forward: func(context.Context, saga.Key, *order, thing) (a answer, err error) { return a, err },
		Compensate: func(ctx context.Context, _ saga.Key, _ thing, _ *answer) error {
			w.exec(`update mesh.saga set epoch = epoch + 1, owner = 'another', due_at = now() + interval '1 hour'`)
			<-ctx.Done()
			return ctx.Err()
		},
		Timeout: time.Hour,
	})
	o := w.fail(undoFails)
	w.expire()
	// One worker: a second one that starts late would find the short lease over, and claim the saga again.
	r := w.relay(func(c *saga.RelayConfig) {
		c.Registry = reg
		c.Lease = time.Second
		c.Concurrency = 1
	})
	if s, err := r.RunOnce(t.Context()); err != nil || s != (saga.Stats{Claimed: 1}) {
		t.Errorf("RunOnce = %+v, %v; want 1 claim and no result", s, err)
	}
	if s := query[string](w, `select concat_ws(' ', outcome, attempts, owner) from mesh.saga where name = $1`, o.ID); s != "aborting 1 another" {
		t.Errorf("invariant epoch-fence: outcome, attempts and owner are %q, want \"aborting 1 another\"", s)
	}
	checked("epoch-fence")
}

// The relay is killed at each point of its pass, after the executor was: pairs of crashes.
func TestRelayIsKilledAtEachPointToo(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killPairs([]int{3, 9}, func(at int) bool { return true })
}

// killPairs kills executors at the given points, and for each of them relays at each point that is wanted.
func (w *world) killPairs(executor []int, wanted func(at int) bool) {
	w.t.Helper()
	r := w.relay()
	for _, first := range executor {
		for second, reached := 1, true; reached; second++ {
			if !wanted(second) {
				continue
			}
			o := w.order("rule", ok, ok)
			s := spec(o)
			s.At = first
			if c := w.child(s); !c.killed {
				w.t.Fatalf("it was not killed at point %d", first)
			}
			w.expire()
			reached = w.child(childSpec{Relay: true, At: second}).killed
			w.toTheEnd(r)
			w.check(o, toldNothing)
		}
	}
}
