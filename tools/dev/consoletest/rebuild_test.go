//go:build full

package consoletest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// fillIn types into a field of the open dialog.
func (b *tab) fillIn(id, text string) {
	b.t.Helper()
	b.run(chromedp.WaitVisible(chromedp.CSS("#" + id)))
	eval[chromedp.Void](b, `document.getElementById(%s).focus()`, id)
	b.keys(text)
}

func TestResumeAsksAgainIfARebuildHasBegunMeanwhile(t *testing.T) {
	t.Parallel()
	s := serveTopics(t)
	s.env.AwaitCount(outbox.StatusDispatched, 1)
	m := s.env.NewMesh()
	if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "loyalty", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	b := newTab(t, s.base, desk)
	b.open("/subscriptions/loyalty")
	b.press("Resume…")
	b.sees("Waiting events are delivered")
	meshtest.Await(t, "the rebuild", func() bool { // it needs the relay's first report
		_, err := topics.Operator{Mesh: m, DB: s.env.Pool}.Rebuild(t.Context(), "loyalty", mesh.FromOldest, topics.RebuildOptions{})
		return err == nil
	})
	b.confirm("Resume loyalty")
	b.sees("Nothing was resumed, because a rebuild has begun meanwhile.")
	b.sees("every event counts twice")
	if sub, err := engine.Of(m).Registry.Subscription(t.Context(), "loyalty"); err != nil || !sub.Durable.Paused {
		t.Fatalf("the subscriber is not paused any more: %v", err)
	}
	b.fillIn("act-word", "emptied")
	b.confirm("Resume loyalty")
	b.sees("Resumed loyalty")
	s.env.AwaitCount(outbox.StatusDispatched, 2)
}

func TestRebuildSaysWhetherItHasEmptiedTheReadModel(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var mended atomic.Bool
	box := outbox.New(env.Pool)
	env.Handle(
		outbox.Handle(box, orderPlaced.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[placed]) error { return nil }),
		outbox.OnReset(box, "loyalty", func(context.Context, pgx.Tx) error {
			if !mended.Load() {
				return errors.New("no such table")
			}
			return nil
		}))
	if _, err := env.Pool.Exec(t.Context(), `select mesh.publish('order.placed', 'order', 'O-1', '{"Cents":1}')`); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 1)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/topics/order.placed")
	reset := func() {
		b.press("Rebuild…")
		b.fillIn("start", "T")
		b.press("Let its code empty the read model")
		b.fillIn("act-word", "loyalty")
		b.confirm("Rebuild")
	}
	reset()
	b.sees("no such table")
	mended.Store(true)
	env.AwaitCount(outbox.StatusDispatched, 2)
	b.confirm("Rebuild")
	b.sees("nothing was emptied now")
	b.gone("and fills again")

	reset()
	b.sees("The read model of loyalty was emptied, and fills again")
	env.AwaitCount(outbox.StatusDispatched, 3)
}
