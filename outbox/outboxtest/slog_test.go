//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

func TestEveryConfigRefusesTwoLoggers(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	z, s, m := zerolog.Nop(), slog.Default(), env.Mesh
	errOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"relay":      errOf(outbox.NewRelay(env.Pool, m, outbox.RelayConfig{Logger: z, Slog: s})),
		"saga":       errOf(saga.New(saga.Config{Pool: env.Pool, Logger: z, Slog: s})),
		"saga relay": errOf(saga.NewRelay(saga.RelayConfig{Pool: env.Pool, Logger: z, Slog: s})),
		"commands":   command.NewExecutor(m, command.ExecutorConfig{Logger: z, Slog: s}).Run(t.Context()),
		"sweeper":    command.Sweeper{Mesh: m, Logger: z, Slog: s}.Run(t.Context()),
		"webhook":    webhook.Config{Logger: z, Slog: s}.Validate(),
		"admin":      errOf(admin.New(admin.Config{DB: env.Pool, Mesh: m, Logger: z, Slog: s})),
		"notify":     errOf(notify.New(notify.Config{Mesh: m, Logger: z, Slog: s})),
		"backup":     errOf(backup.New(backup.Config{Logger: z, Slog: s})),
	} {
		if !strings.Contains(fmt.Sprint(err), "set only one") {
			t.Errorf("%s: got %v, want an error that says to set only one", name, err)
		}
	}
	// These two pass their logger on to configs of their own.
	if _, err := saga.New(saga.Config{Pool: env.Pool, Service: "shop", Registry: new(saga.Registry), Slog: s}); err != nil {
		t.Errorf("saga with Slog alone: %v", err)
	}
	if _, err := admin.New(admin.Config{DB: env.Pool, Mesh: m, Slog: s}); err != nil {
		t.Errorf("admin with Slog alone: %v", err)
	}
}

// withTrace adds the context's trace id to each record.
type withTrace struct{ slog.Handler }

func (h withTrace) Handle(ctx context.Context, r slog.Record) error {
	var e mesh.Event
	e.Trace(ctx)
	r.Add("from_context", e.TraceID)
	return h.Handler.Handle(ctx, r)
}

func TestSlogGetsTheContextOfAFailedHandler(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var log logtest.Log
	m, err := mesh.New(env.Mesh.Conn(), mesh.Config{Slog: slog.New(withTrace{slog.NewTextHandler(&log, nil)})})
	if err != nil {
		t.Fatal(err)
	}
	m.Handle(mesh.Handle(mesh.RawRoute("mail", "sent"), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
	env.Go(engine.Of(m).Run)
	relay, err := outbox.NewRelay(env.Pool, env.Mesh, outbox.RelayConfig{Slog: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	env.Go(relay.Run)
	env.Write(mesh.Event{Consumer: "mail", Type: "sent", AggregateType: "order", AggregateID: "1", Payload: []byte("1"), TraceID: "trace-1"})
	meshtest.Await(t, "the failure with its context, and a line of the relay", func() bool {
		return log.Has("from_context=trace-1") && log.Has("schema=mesh")
	})
}
