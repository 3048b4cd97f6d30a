//go:build full

package mesh_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// Package tapcopy has the tests of taps that get events.

func TestTapOwnsAConsumerForEachSource(t *testing.T) {
	t.Parallel()
	m := start(t).mesh(mesh.Config{})
	long := strings.Repeat("n", 64)
	err := engine.Of(m).Place(t.Context(), orders(nothing), listen("analytics", "orders", nothing), listen("analytics", "stock", nothing), listen(long, "orders", nothing))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"orders": "own_orders", "analytics-on-orders": "own_analytics", "analytics-on-stock": "own_analytics",
		"nnnnnnnnnnnnnnnnnnnnn-on-orders-69bf972519ad3334": "own_" + long,
	}
	owners, err := engine.Of(m).Registry.Owners(t.Context())
	if diff := cmp.Diff(want, owners); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

// Records, replays and dead letters are keyed by the subscription's name.
func TestTapAndOwnerOfOneNameAreRefused(t *testing.T) {
	t.Parallel()
	e := start(t)
	if got := problems(t, e.runError(orders(nothing), listen("orders", "stock", nothing))); !cmp.Equal(got, []string{"name"}) {
		t.Errorf("in one process: %v", got)
	}
	late := with(orders(nothing), func(s *mesh.Subscription) { s.Start = mesh.Start{New: true} })
	both := with(listen("x", "stock", nothing), func(s *mesh.Subscription) { s.Start = mesh.Start{New: true, Since: time.Now()} })
	if got := problems(t, e.runError(late, both)); !cmp.Equal(got, []string{"start", "start"}) {
		t.Errorf("starts: %v", got)
	}
	e.bind(orders(nothing))
	if err := e.runError(listen("orders", "stock", nothing)); !strings.Contains(err.Error(), "durable own_orders differs") {
		t.Errorf("in two processes: %v", err)
	}
}
