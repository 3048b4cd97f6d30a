//go:build full

package embedded_test

import (
	"testing"
	"time"

	"jetmesh/admin/embedded"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func TestNewFolderKeepsAPause(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	cfg := embedded.Config{Subscriptions: orders(nil)}
	old := s.start("old", cfg).awaitActive()
	old.operate(func(m *mesh.Mesh) error {
		_, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "orders", time.Now().Add(time.Hour), "")
		return err
	})
	meshtest.Await(t, "the pause's copy", func() (copied bool) {
		err := s.Pool.QueryRow(t.Context(), `select exists (select from mesh.admin_backup where key like 'pause.%')`).Scan(&copied)
		return err == nil && copied
	})
	old.stop()
	s.start("next", cfg).awaitActive().operate(func(m *mesh.Mesh) error {
		sub, err := engine.Of(m).Registry.Subscription(t.Context(), "orders")
		if sub.Durable == nil || !sub.Durable.Paused {
			t.Errorf("the durable is %+v, want a paused one", sub.Durable)
		}
		return err
	})
}
