//go:build full

package saga_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/saga"
)

// A shop is a service whose action only counts its calls. A test replaces functions of act before it makes an executor.
type shop struct {
	*world
	act            saga.Action[*order, thing, answer]
	called, undone atomic.Int64
	hang           chan struct{} // closed by release, at the latest when the test ends
	release        func()
}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{world: &world{t: t}, hang: make(chan struct{})}
	if faketime.Active() {
		s.pool = faketime.Pool(t)
	} else {
		s.url = pgtest.URL(t, serviceDatabase)
		s.pool = s.connect(s.url)
	}
	s.release = sync.OnceFunc(func() { close(s.hang) })
	t.Cleanup(s.release)
	s.act = saga.Action[*order, thing, answer]{
		Code: "get-thing",
		Forward: func(_ context.Context, k saga.Key, _ *order, r thing) (answer, error) {
			s.called.Add(1)
			return answer{k.String()}, map[string]error{refuse: saga.NotApplied(errAway), lost: errAway}[r.Mode]
		},
		Apply: func(o *order, a answer) error { o.answers = append(o.answers, a.Ref); return nil },
		Compensate: func(_ context.Context, _ saga.Key, r thing, _ *answer) error {
			if r.Mode == undoFails {
				return errAway
			}
			s.undone.Add(1)
			return nil
		},
		Retry: saga.Retry{Pause: 1},
	}
	return s
}

func (s *shop) executor(change ...func(*saga.Config)) *saga.Executor {
	s.t.Helper()
	cfg := saga.Config{Pool: s.pool, Actions: saga.Actions{s.act}, Logger: zerolog.Nop(), SettleTimeout: 30 * time.Second}
	for _, c := range change {
		c(&cfg)
	}
	x, err := saga.New(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	return x
}

func inMemory(c *saga.Config) { c.InMemory = true }

// expectCalls checks the calls since the last check.
func (s *shop) expectCalls(after string, called, undone int64) {
	s.t.Helper()
	if c, u := s.called.Swap(0), s.undone.Swap(0); c != called || u != undone {
		s.t.Errorf("%s: %d calls and %d compensations, want %d and %d", after, c, u, called, undone)
	}
}

func (s *shop) detail(o *order) saga.Detail {
	s.t.Helper()
	d, err := saga.Operator{DB: s.pool}.Get(s.t.Context(), query[string](s.world, `select id::text from mesh.saga where name = $1`, o.ID))
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

//test:race
func TestCompensationThatIgnoresItsContextIsGivenUp(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.act.Timeout = time.Hour
	s.act.CompensateTimeout = 200 * time.Millisecond
	s.act.Compensate = func(_ context.Context, _ saga.Key, r thing, _ *answer) error {
		if r.Mode == undoFails {
			<-s.hang
		}
		return nil
	}
	x := s.executor(func(c *saga.Config) {
		c.Relay.Concurrency = 1
		c.Relay.Backoff = time.Hour
	})
	o := s.order("rule", ok, undoFails)
	if err := saga.Execute(t.Context(), x, o.command()); !errors.Is(err, saga.ErrGivenUp) || told(err) != toldLeft {
		t.Fatalf("Execute = %v, want a CompensationError with ErrGivenUp", err)
	}
	s.exec(`insert into mesh.saga (id, name, owner, trace_id, due_at) values (gen_random_uuid(), 'next in line', '', '', now())`)
	if did, err := x.Relay().RunOnce(t.Context()); err != nil || did != (saga.Stats{Claimed: 2, Failed: 1, Compensated: 1}) {
		t.Errorf("RunOnce with one worker = %+v, %v; want 2 claimed, 1 failed, 1 compensated", did, err)
	}
	d := s.detail(o)
	if d.StepList[0].State != saga.StepCompensated || d.StepList[1].State != saga.StepFailed || !strings.Contains(d.StepList[1].Error, "given up") {
		t.Errorf("steps = %+v, want the first compensated and the second failed as given up", d.StepList)
	}
	promtest.Check(t, promtest.Gather(t, x.Collector()), map[string]float64{
		`jetmesh_saga_calls_given_up_total{by="executor",code="get-thing"}`: 1, `jetmesh_saga_calls_hanging{by="executor"}`: 1,
		`jetmesh_saga_calls_given_up_total{by="relay",code="get-thing"}`: 1, `jetmesh_saga_calls_hanging{by="relay"}`: 1,
	})
	if d, err := (saga.Operator{DB: s.pool}).SkipStep(t.Context(), d.ID, 2, saga.Decision{}); err != nil || d.Outcome != saga.OutcomeCompensated {
		t.Errorf("after skipping the step that hangs: %s, %v; want compensated", d.Outcome, err)
	}
	s.release()
	promtest.Await(t, x.Collector(), map[string]float64{`jetmesh_saga_calls_hanging{by="executor"}`: 0, `jetmesh_saga_calls_hanging{by="relay"}`: 0})
}

func TestRunReturnsWhileACompensationHangs(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	o := s.order("rule", undoFails)
	expectError(t, "Execute", saga.Execute(t.Context(), s.executor(), o.command()), "not undone")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.act.Timeout = time.Hour
	s.act.Compensate = func(context.Context, saga.Key, thing, *answer) error { cancel(); <-s.hang; return nil }
	if err := s.executor(func(c *saga.Config) {
		c.Relay.Concurrency = 1
		c.Relay.DrainTimeout = time.Millisecond
	}).Run(ctx); err != nil {
		t.Error(err)
	}
	if d := s.detail(o); d.Owner != "" || d.Attempts != 0 {
		t.Errorf("the saga was not given back: %+v", d)
	}
}

//test:race
func TestForwardThatReturnsAfterItWasGivenUpIsCompensatedAgain(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	answers := make(chan *answer, 2)
	s.act.Timeout = time.Millisecond
	s.act.CompensateTimeout = time.Hour
	s.act.Forward = func(context.Context, saga.Key, *order, thing) (answer, error) { <-s.hang; return answer{"late"}, nil }
	s.act.Compensate = func(_ context.Context, _ saga.Key, _ thing, a *answer) error { answers <- a; return nil }
	x, o := s.executor(), s.order("", ok)
	if err := saga.Execute(t.Context(), x, o.command()); !errors.Is(err, saga.ErrGivenUp) || s.detail(o).Outcome != saga.OutcomeCompensated {
		t.Fatalf("Execute = %v, want ErrGivenUp and a compensated saga", err)
	}
	s.release()
	promtest.Await(t, x.Collector(), map[string]float64{`jetmesh_saga_calls_hanging{by="executor"}`: 0})
	if len(answers) != 2 || <-answers != nil || (<-answers).Ref != "late" {
		t.Error("want one compensation without the answer, then one with it")
	}
}

func TestHangingCallsAreBounded(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.act.Timeout = time.Millisecond
	s.act.CompensateTimeout = time.Hour
	s.act.Forward = func(context.Context, saga.Key, *order, thing) (a answer, err error) {
		<-s.hang
		return a, saga.NotApplied(errAway)
	}
	x := s.executor(inMemory)
	run := func() error {
		o := new(order)
		o.Require(thing{ok})
		return saga.Execute(t.Context(), x, saga.Work[*order]{Aggregate: o, Save: o.save})
	}
	var wg sync.WaitGroup
	for range 1000 {
		wg.Go(func() { expectError(t, "a call that hangs", run(), "given up") })
	}
	wg.Wait()
	expectError(t, "one more", run(), "was not called")
	s.expectCalls("only calls that were made are compensated", 0, 1000)
}

func TestLookupAndCompensateHaveTimeoutsOfTheirOwn(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var lookup, compensate time.Time
	s.act.LookupTimeout = 2 * time.Hour
	s.act.CompensateTimeout = 5 * time.Hour
	s.act.Lookup = func(ctx context.Context, _ saga.Key, _ thing) (a answer, err error) {
		lookup, _ = ctx.Deadline()
		return a, nil
	}
	s.act.Compensate = func(ctx context.Context, _ saga.Key, _ thing, _ *answer) error {
		compensate, _ = ctx.Deadline()
		return nil
	}
	err := saga.Execute(t.Context(), s.executor(func(c *saga.Config) { c.RollbackTimeout = 24 * time.Hour }), s.order("", lost).command())
	if err != errAway || time.Until(lookup).Round(time.Hour) != 2*time.Hour || time.Until(compensate).Round(time.Hour) != 5*time.Hour {
		t.Errorf("got %v with deadlines %v and %v; want errAway, 2h for Lookup and 5h for Compensate", err, lookup, compensate)
	}
}

func TestStepsLeftAtRollbackTimeoutAreStillUndone(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.act.Compensate = func(ctx context.Context, _ saga.Key, r thing, _ *answer) error {
		if r.Mode == undoFails {
			<-ctx.Done()
		}
		if ctx.Err() == nil {
			s.undone.Add(1)
		}
		return ctx.Err()
	}
	s.act.Timeout = 2 * time.Second
	hurry := func(c *saga.Config) { c.RollbackTimeout = 200 * time.Millisecond }
	expectError(t, "in memory", saga.Execute(t.Context(), s.executor(hurry, inMemory), s.order("rule", ok, undoFails).command()), "step 2")
	s.expectCalls("in memory", 2, 1)

	o := s.order("rule", ok, undoFails)
	expectError(t, "durable", saga.Execute(t.Context(), s.executor(hurry), o.command()), "the relay continues")
	if d := s.detail(o); d.Owner != "" {
		t.Errorf("the relay has to wait for the lease: %+v", d)
	}
}

func TestLoggedStepThatWasNeverCalledIsNotCompensated(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	x.LoseAppendAnswers(errAway)
	o := s.order("", ok, undoFails)
	err := saga.Execute(t.Context(), x, o.command())
	if d := s.detail(o); told(err) != toldOriginal || d.Outcome != saga.OutcomeCompensated || d.StepList[1].State != saga.StepNotApplied {
		t.Errorf("got error %v and saga %+v; want the original error, a compensated saga and step 2 not applied", err, d)
	}
}

func TestLeaseIsRenewedWhileRulesRun(t *testing.T) {
	t.Parallel()
	faketime.Run(t, serviceDatabase, func(t *testing.T) {
		s := newShop(t)
		work := s.order("", ok).command()
		work.Rules = func(context.Context, *order) error {
			due := func() time.Time { return query[time.Time](s.world, `select due_at from mesh.saga`) }
			for range 2 { // one renewal may have been under way before the rules
				before := due()
				meshtest.Await(t, "the lease to be renewed", func() bool { return due().After(before) })
			}
			return nil
		}
		if err := saga.Execute(t.Context(), s.executor(func(c *saga.Config) { c.Lease = time.Second }), work); err != nil {
			t.Error(err)
		}
	})
}

func TestSagaWhoseRulesHangIsUndoneByTheRelay(t *testing.T) {
	t.Parallel()
	faketime.Run(t, serviceDatabase, func(t *testing.T) {
		s := newShop(t)
		s.act.Apply = nil
		x := s.executor(func(c *saga.Config) {
			c.Lease = time.Second
			c.RulesTimeout = time.Millisecond
			c.Relay = saga.RelayConfig{Lease: time.Hour, Concurrency: 1}
		})
		work := s.order("", ok).command()
		work.Rules = func(context.Context, *order) error {
			meshtest.Await(t, "the relay to undo the saga", func() bool { return must(x.Relay().RunOnce(t.Context())).Compensated == 1 })
			return nil
		}
		expectError(t, "Execute", saga.Execute(t.Context(), x, work), "RulesTimeout")
		s.expectCalls("the rules hung", 1, 1)
	})
}
