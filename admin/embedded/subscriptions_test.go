//go:build full

package embedded_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/embedded"
	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func TestFromNowIncludesTheWaitForAnotherInstance(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{}).awaitActive()
	var got atomic.Bool
	mail := mesh.Handle(OrderPlaced.Subscriber("mail", mesh.FromNow), func(context.Context, mesh.Delivery[Order]) error {
		got.Store(true)
		return nil
	})
	next := s.start("next", embedded.Config{Dir: old.dir, Subscriptions: append(orders(nil), mail)}).awaitReadyz(200, "waiting until")
	latest := time.Now().Add(-clockskew.Topics) // the slack would hide a short wait
	s.publish("O-1")
	old.stop()
	meshtest.Await(t, "the event from the wait", got.Load)
	next.operate(func(m *mesh.Mesh) error {
		stored, err := subscribers.Open(m.JetStream(), m.Names).Get(t.Context(), "mail")
		if start := stored[0].Topics[OrderPlaced.Type].Start; start.IsZero() || start.After(latest) {
			t.Errorf("the subscriber starts at %s, want shortly before %s", start, latest)
		}
		return err
	})
}
