//go:build full

package outbox_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The standby still has two events waiting that were sent, and the writer is back before the relay.
func TestChangeAfterAFailoverHasAnIDOfItsOwn(t *testing.T) {
	t.Parallel()
	for name, quiet := range map[string]time.Duration{"due": time.Millisecond, "brought forward in a lost commit": time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := fixture.NewPair(t)
			var seen sync.Map
			got := make(chan int, 8)
			p.Handle(mesh.Handle(fixture.Tick.Subscriber("search", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error {
				if _, repeat := seen.LoadOrStore(d.ID, true); !repeat {
					got <- d.Data
				}
				return nil
			}))
			write := func(n int, quiet time.Duration) (ids []string) {
				for _, consumer := range []string{"search", ""} {
					written, err := fixture.SendWith(t.Context(), outbox.New(p.Pool), debounced(consumer, "1", n, mesh.Debounce{Quiet: quiet}))
					requireNoError(t, err)
					ids = append(ids, written[0].Row.ID)
				}
				return ids
			}
			expectTwice := func(n int) {
				t.Helper()
				if a, b := fixture.Take(t, got), fixture.Take(t, got); a != n || b != n {
					t.Fatalf("got %d and %d, want %d twice", a, b, n)
				}
			}
			_, stop := p.Relay(outbox.RelayConfig{})
			meshtest.Await(t, "the subscriber", func() bool { return scan[int](t, p.Env, `select count(*) from mesh.topic_subscriber`) == 1 })
			stop()
			before := write(1, quiet)
			p.Part(t)
			write(1, time.Millisecond)
			_, stop = p.Relay(outbox.RelayConfig{})
			expectTwice(1)
			stop()
			p.FailOver(t)
			after := write(2, time.Millisecond)
			if quiet == time.Millisecond && (after[0] == before[0] || after[1] == before[1]) {
				t.Errorf("the changes have the ids %v, and the sent events %v", after, before)
			}
			p.Relay(outbox.RelayConfig{})
			expectTwice(2)
		})
	}
}

// Events from before migration 31 name no server, and so count as another server's.
func TestOnlyADueEventOfAnotherServerIsNotReplaced(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t, 30)
	const write = `select string_agg(mesh.debounce(quiet, c, 'clock.ticked', 'clock', quiet::text, '0') ->> 'replaced', ' ')
		from (select * from unnest('{1 ms, 1 h}'::interval[]) quiet, unnest(array['search', '']) c order by quiet) events`
	const awaitDue = `select pg_sleep(0.002)`
	requireText(t, u.Pool, write, "false false false false")
	fixture.Migrate(t, connect(t, u.url))
	exec(t, u.Env, awaitDue)
	requireText(t, u.Pool, write, "false false true true")
	exec(t, u.Env, awaitDue)
	requireText(t, u.Pool, write, "true true true true")
	requireText(t, u.Pool, `select concat((select count(*) from mesh.scheduled), ' and ', (select count(*) from mesh.topic_scheduled))`, "3 and 3")
}
