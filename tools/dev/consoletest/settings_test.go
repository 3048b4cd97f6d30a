//go:build full

package consoletest

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubscriberShowsTheSettingsOfEachProcess(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for instance, release := range map[string]string{"shop-1": "", "shop-2": "0.7"} {
		env.Mesh = mesh.Config{Instance: instance, Defaults: mesh.Defaults{Release: release}}
		m, _ := env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
		if err := m.WaitStarted(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	env.Mesh = mesh.Config{}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/mail")
	b.sees("In process shop-1 Defaults Not set Timeout 10 min Max attempts 10 Concurrency 16 per process")
	b.sees("In process shop-2 Defaults 0.7 Timeout 30 s Retry for 23 h")
	b.sees("shared connections")
}
