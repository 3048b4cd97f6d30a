//go:build soak

package changes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A relay of release 0.3 delivers debounced events, and waits end. Recurring events wait for a relay of 0.4 or newer.
func TestSoakRecurringBesideTheThirdRelease(t *testing.T) {
	third := buildRelease(t, "third", checkOut(t, thirdReleaseCommit, "flows"), "flows")
	nats, nc := natstest.Start(t)
	env, d := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), &deployment{t: t}
	box, tick := outbox.New(env.Pool), mesh.Topic[int]{Type: "clock.ticked", AggregateType: "clock"}
	got := make(chan mesh.Delivery[int], 100)
	env.Handle(mesh.Handle(tick.Subscriber("orders", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error { got <- d; return nil }),
		box.Recur(outbox.Recurring{Name: "tick", Every: time.Second, Missed: outbox.MissedAll, Event: tick.New("1", 0)}))
	declared := time.Now()
	server := d.start(third, "jetmesh", []string{"JETMESH_DATABASE_URL=" + env.Pool.Config().ConnString(), "JETMESH_NATS_URL=" + nats.URL()},
		"serve", "--roles", "relay", "--listen", "127.0.0.1:0")
	meshtest.Await(t, "the server to be ready", func() bool { return strings.Contains(server.log.String(), "serve: ready") })

	for consumer, send := range map[string]func(context.Context, pgx.Tx, ...mesh.Event) ([]outbox.Written, error){"orders": box.Write, "": box.Publish} {
		first, last := tick.New("1", 1), tick.New("1", 2)
		first.Consumer = consumer
		first.Debounce = mesh.Debounce{Quiet: time.Second}
		last.Consumer, last.Debounce = consumer, first.Debounce
		var written []outbox.Written
		if err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) (err error) {
			written, err = send(ctx, tx, first, last)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		if r, err := box.Wait(t.Context(), written[0].Row.ID, ""); err != nil || r.State != outbox.Handled || len(got) != 1 || (<-got).Data != 2 {
			t.Fatalf("for %q: %+v, %v", consumer, r, err)
		}
	}

	d.stop(server)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the first occurrence", func() bool { return len(got) > 0 && (<-got).Time.Before(declared.Add(time.Second)) })
}
