//go:build full

package consume

import (
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
)

func TestTwoServicesUnderOneNameAreLogged(t *testing.T) {
	t.Parallel()
	pool := newPool(t)
	var log strings.Builder
	pool.bus.Log = zerolog.New(&log)
	runs := func(name string, since time.Duration, retries int) {
		p := roster.Process{Instance: name, Program: "acme/" + name, StartedAt: time.Now().Add(-since), SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{{Name: "orders", MaxRetries: retries}}}
		if err := pool.registry.Checkpoints.Save(t.Context(), floors.Process.Key(name), p, 0); err != nil {
			t.Fatal(err)
		}
		pool.warnOfClashes(t.Context(), p)
	}
	runs("shop", 24*time.Hour, 10)
	runs("store", time.Minute, 3)
	if log.Len() > 0 {
		t.Errorf("during a deploy: %s", &log)
	}
	runs("billing", time.Hour, 3)
	for _, want := range []string{`"programs":["acme/billing","acme/shop"]`, `"max_retries":[3,10]`} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s: %s", want, &log)
		}
	}
}
