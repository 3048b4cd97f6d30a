//go:build full

package saga_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga"
)

func service(name string) func(*saga.Config) { return func(c *saga.Config) { c.Service = name } }

func TestServicesWithOneCodeUndoOnlyTheirOwnSteps(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for _, name := range []string{"books", "toys", ""} {
		expectError(t, name, saga.Execute(t.Context(), s.executor(service(name)), s.order("rule", undoFails).command()), "not undone")
	}
	s.act.Compensate = func(context.Context, saga.Key, thing, *answer) error { return nil }
	for _, c := range []struct {
		service string
		relay   saga.RelayConfig
		left    string
	}{
		{"books", saga.RelayConfig{PrefixedOnly: true}, "get-thing toys/get-thing"},
		{"books", saga.RelayConfig{}, "toys/get-thing"}, // the step was stored before the service had a name
		{"", saga.RelayConfig{}, "toys/get-thing"},
		{"books", saga.RelayConfig{OrphanAfter: 1}, "toys/get-thing"},
		{"toys", saga.RelayConfig{}, ""},
	} {
		s.expire()
		_, err := s.executor(service(c.service), func(cfg *saga.Config) { cfg.Relay = c.relay }).Relay().RunOnce(t.Context())
		left := query[string](s.world, `select coalesce(string_agg(code, ' ' order by code), '') from mesh.saga_step where state <> 'COMPENSATED'`)
		if err != nil || left != c.left {
			t.Errorf("the relay of %q left %q, want %q; %v", c.service, left, c.left, err)
		}
	}
}

func TestExecutorSaysWhenNoRelayRunsAnywhere(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	must(s.executor(service("other")).Relay().RunOnce(t.Context()))
	var log strings.Builder
	x := s.executor(service("shop"), func(c *saga.Config) { c.Logger = zerolog.New(&log) })
	if err := saga.Execute(t.Context(), x, s.order("", ok).command()); err != nil || !strings.Contains(log.String(), "Executor.Run") {
		t.Errorf("Execute = %v with log %s; want nil and a warning that names Executor.Run", err, &log)
	}
	expectError(t, "a saga whose undo fails", saga.Execute(t.Context(), x, s.order("rule", undoFails).command()), "the relay continues")
	if n := strings.Count(log.String(), "no saga relay"); n != 1 {
		t.Errorf("got %d warnings, want 1", n)
	}

	ctx, stop := context.WithCancel(t.Context())
	done, elsewhere := make(chan error, 1), s.executor(service("shop"))
	go func() { done <- elsewhere.Run(ctx) }()
	meshtest.Await(t, "the other executor's relay to be seen", func() bool { return x.Check(t.Context()) == nil })
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	s.exec(`update mesh.saga_relay set expires_at = expires_at - interval '2 minutes'`)
	if err := x.Check(t.Context()); !errors.Is(err, saga.ErrNoRelay) {
		t.Errorf("Check after the relay stopped = %v, want ErrNoRelay", err)
	}
	expectError(t, "Run in memory", s.executor(inMemory).Run(t.Context()), "InMemory has no relay")
}
