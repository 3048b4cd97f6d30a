package mesh

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestWhichSubscriptionsTakeTheDefaultRetryFor(t *testing.T) {
	on := func(consumer, eventType string, change func(*Subscription)) Subscription {
		s := Handle(RawRoute(consumer, eventType), func(context.Context, Delivery[[]byte]) error { return nil })
		change(&s)
		return s
	}
	asIs := func(*Subscription) {}
	subs, err := merge([]Subscription{
		on("plain", "a", asIs),
		on("own", "a", func(s *Subscription) { s.RetryFor = time.Minute }),
		on("attempts", "a", asIs),
		on("attempts", "b", func(s *Subscription) { s.MaxAttempts = 3 }),
		on("once", "a", func(s *Subscription) { s.MaxAttempts = 1 }),
		on("flow", "a", func(s *Subscription) { s.builtIn = true }),
		Tap("tap", on("plain", "a", asIs)),
	}, Config{RetryFor: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]time.Duration{"plain": time.Hour, "own": time.Minute, "tap": time.Hour}
	for _, s := range subs {
		if s.RetryFor != want[s.Name] {
			t.Errorf("%s retries for %s, want %s", s.Name, s.RetryFor, want[s.Name])
		}
	}
	_, err = merge([]Subscription{on("plain", "a", func(s *Subscription) { s.RetryFor = -time.Second })}, Config{})
	if err == nil || !strings.Contains(err.Error(), "retryFor") {
		t.Errorf("a negative RetryFor gives the error %v", err)
	}
}
