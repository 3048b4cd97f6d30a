package engine

import (
	"context"
	"strings"
	"testing"
	"time"

	"jetmesh/mesh"
)

func TestWhichSubscriptionsTakeTheDefaultRetryFor(t *testing.T) {
	on := func(consumer, eventType string, change func(*mesh.Subscription)) mesh.Subscription {
		s := mesh.Handle(mesh.RawRoute(consumer, eventType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		change(&s)
		return s
	}
	asIs := func(*mesh.Subscription) {}
	subs, err := merge([]mesh.Subscription{
		on("plain", "a", asIs),
		on("own", "a", func(s *mesh.Subscription) { s.RetryFor = time.Minute }),
		on("attempts", "a", asIs),
		on("attempts", "b", func(s *mesh.Subscription) { s.MaxAttempts = 3 }),
		on("once", "a", func(s *mesh.Subscription) { s.MaxAttempts = 1 }),
		on("flow", "a", func(s *mesh.Subscription) { *s = BuiltIn(*s) }),
		mesh.Tap("tap", on("plain", "a", asIs)),
	}, mesh.Config{RetryFor: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]time.Duration{"plain": time.Hour, "own": time.Minute, "tap": time.Hour}
	for _, s := range subs {
		if s.RetryFor != want[s.Name] {
			t.Errorf("%s retries for %s, want %s", s.Name, s.RetryFor, want[s.Name])
		}
	}
	_, err = merge([]mesh.Subscription{on("plain", "a", func(s *mesh.Subscription) { s.RetryFor = -time.Second })}, mesh.Config{})
	if err == nil || !strings.Contains(err.Error(), "retryFor") {
		t.Errorf("a negative RetryFor gives the error %v", err)
	}
}
