package sagatest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/obs/logging"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
)

// Sagas runs and inspects the sagas of one test.
type Sagas struct {
	Executor *saga.Executor // pass this to the code under test
	Operator saga.Operator

	tb  testing.TB
	env *outboxtest.Env
}

// New creates an executor from cfg, with the Pool and Schema of env. Its relay runs only during [Sagas.Settle].
// If cfg has no Defaults.Tenant, it gets that of env.
func New(tb testing.TB, env *outboxtest.Env, cfg saga.Config) *Sagas {
	tb.Helper()
	cfg.Pool = env.Pool
	cfg.Schema = env.Schema
	cfg.Defaults.Tenant = cmp.Or(cfg.Defaults.Tenant, engine.Of(env.Mesh).Bus.Tenant)
	if cfg.Slog == nil {
		cfg.Logger = logging.Or(cfg.Logger, env.Logger)
	}
	x, err := saga.New(cfg)
	if err != nil {
		tb.Fatalf("sagatest: %v", err)
	}
	return Of(tb, env, x)
}

// Of is like [New], but takes a durable executor that the service has created itself on env.Pool.
func Of(tb testing.TB, env *outboxtest.Env, x *saga.Executor) *Sagas {
	tb.Helper()
	if x.Relay() == nil {
		tb.Fatalf("sagatest: the executor keeps no sagas: remove saga.Config.InMemory")
	}
	return &Sagas{Executor: x, Operator: saga.Operator{DB: env.Pool, Schema: env.Schema}, tb: tb, env: env}
}

const skipBackoff = `update {{schema}}.saga set due_at = now() where outcome = 'aborting' and owner = '' and due_at > now()`

// Settle retries failed compensations, skipping the relay's backoff, until every saga is committed, compensated or dead
// and every event is settled. It also waits for sagas that event handlers start. After the Env's Timeout it fails the
// test and lists the sagas. It ignores RetryFor, so a saga is dead after five failed passes.
func (s *Sagas) Settle() {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(s.tb.Context(), s.env.Timeout)
	defer cancel()
	for {
		if s.countUnfinished() == 0 {
			s.env.Settle()
			if s.countUnfinished() == 0 {
				return
			}
		}
		_, err := s.env.Pool.Exec(s.tb.Context(), s.env.Schema.SQL(skipBackoff))
		s.check(err)
		stats, err := s.Executor.Relay().RunOnce(tuning.IgnoreRetryFor(ctx))
		if ctx.Err() != nil {
			s.tb.Fatalf("sagatest: after %s, not all sagas have ended\n%s", s.env.Timeout, s.listing())
		}
		s.check(err)
		if stats.Claimed == 0 {
			time.Sleep(10 * time.Millisecond) // another goroutine is running the saga
		}
	}
}

func (s *Sagas) countUnfinished() int64 {
	s.tb.Helper()
	sum, err := s.Operator.Summary(s.tb.Context())
	s.check(err)
	return sum.Running + sum.Aborting
}

// List reads the sagas that match, oldest first, with their steps.
func (s *Sagas) List(f saga.Filter) (list []saga.Detail) {
	s.tb.Helper()
	for cursor := ""; ; {
		page, err := s.Operator.List(s.tb.Context(), f, saga.MaxLimit, cursor)
		s.check(err)
		for _, item := range page.Items {
			d, err := s.Operator.Get(s.tb.Context(), item.ID)
			s.check(err)
			list = append(list, d)
		}
		cursor = page.NextCursor
		if cursor == "" {
			slices.Reverse(list)
			return list
		}
	}
}

// Require fails the test unless exactly one saga has this name and outcome, and returns it.
func (s *Sagas) Require(name, outcome string) saga.Detail {
	s.tb.Helper()
	list := s.List(saga.Filter{Name: name, Outcome: outcome})
	if len(list) != 1 {
		s.tb.Fatalf("sagatest: %d sagas named %q are %s, want 1\n%s", len(list), name, outcome, s.listing())
	}
	return list[0]
}

// RequireStep fails the test unless the saga has at least one step with this action code, and all such steps are in the
// given state, such as [saga.StepCompensated].
func (s *Sagas) RequireStep(d saga.Detail, code, state string) {
	s.tb.Helper()
	found, right := false, true
	for _, step := range d.StepList {
		if step.Code == code || strings.HasSuffix(step.Code, "/"+code) { // stored codes may have a service prefix
			found = true
			right = right && step.State == state
		}
	}
	if !found || !right {
		s.tb.Fatalf("sagatest: want step %s to be %s in\n%s", code, state, describe(d))
	}
}

// Replay replays a dead saga, as an operator would. The next Settle compensates it.
func (s *Sagas) Replay(id string) {
	s.tb.Helper()
	_, err := s.Operator.Replay(s.tb.Context(), id, saga.Decision{})
	s.check(err)
}

func (s *Sagas) listing() string {
	all := s.List(saga.Filter{})
	lines := []string{fmt.Sprintf("sagas in the database: %d", len(all))}
	for _, d := range all[:min(len(all), 20)] {
		lines = append(lines, describe(d))
	}
	return strings.Join(lines, "\n")
}

func describe(d saga.Detail) string {
	text := strings.TrimSuffix(d.Name+" is "+d.Outcome+": "+d.Cause, ": ")
	for _, step := range d.StepList {
		text += strings.TrimSuffix("\n  "+step.Code+" is "+step.State+": "+step.Error, ": ")
	}
	return text
}

func (s *Sagas) check(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatalf("sagatest: %v", err)
	}
}
