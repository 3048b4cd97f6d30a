//go:build full

package consoletest

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubscriberShowsTheSettingsOfEachProcess(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for instance, retryFor := range map[string]time.Duration{"shop-1": mesh.Off, "shop-2": 0} {
		env.Mesh = mesh.Config{Instance: instance, RetryFor: retryFor}
		m, _ := env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
		if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	env.Mesh = mesh.Config{}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/mail")
	b.sees("In process shop-1 Timeout 30 s Max attempts 10 Concurrency")
	b.sees("In process shop-2 Timeout 30 s Retry for 23 h")
	b.sees("shared connections")
}
