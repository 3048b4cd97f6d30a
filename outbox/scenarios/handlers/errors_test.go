//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestDelayWithoutAnErrorBringsTheEventBack(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(outbox.Handle(outbox.New(env.Pool), anyOrder, func(ctx context.Context, tx pgx.Tx, d rawDelivery) error {
		switch {
		case d.Attempt > 1:
			return record(ctx, tx, d.ID, "shipped")
		case d.AggregateID == "postponed":
			return mesh.Postpone(time.Millisecond, nil)
		}
		return mesh.RetryAfter(time.Millisecond, nil)
	}))
	for aggregate, failures := range map[string]int{"postponed": 0, "retried": 1} {
		e := meshtest.Event("orders")
		e.AggregateID = aggregate
		row := env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched)
		requireFate(t, env, row.ID, "shipped")
		if row.RetryCount != failures {
			t.Errorf("%s: %d attempts have failed, want %d", aggregate, row.RetryCount, failures)
		}
	}
}

func TestErrorIsCleanedBeforeAnythingSeesIt(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	var log logtest.Log
	env.Relay(outbox.RelayConfig{})
	env.Log = zerolog.New(&log)
	failure := &url.Error{Op: "Get", URL: "https://sms.example.com/send?key=SECRET", Err: errors.New("bad\x00byte")}
	const want = "Get \"https://sms.example.com/…\": bad\ufffdbyte"
	sub := outbox.Handle(outbox.New(env.Pool), anyOrder, func(_ context.Context, _ pgx.Tx, d rawDelivery) error {
		if d.AggregateID == "panic" {
			panic(failure)
		}
		return failure
	})
	sub.MaxAttempts = 1
	m, _ := env.Handle(outbox.OnExhausted(sub, func(ctx context.Context, tx pgx.Tx, d rawDelivery, cause error) error {
		return record(ctx, tx, d.ID, cause.Error())
	}))
	for _, aggregate := range []string{"error", "panic"} {
		e := meshtest.Event("orders")
		e.AggregateID = aggregate
		id := env.Write(e)[0].Row.ID
		row, attempts := awaitExhaustion(t, env, id, 0)
		inNATS, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id)
		fixture.RequireNoError(t, err)
		for place, text := range map[string]string{
			"the row": row.ErrorMessage, "the attempts": fmt.Sprint(attempts), "the record": inNATS.ErrorMessage,
			"OnExhausted": fixture.Scan[string](t, env, `select what from effect where event = $1`, id),
		} {
			if !strings.Contains(text, want) || strings.Contains(text, "SECRET") {
				t.Errorf("%s: %s has %q, want %q", aggregate, place, text, want)
			}
		}
	}
	if !log.Has("sms.example.com") || log.Has("SECRET") {
		t.Errorf("the log has\n%s", &log)
	}
}
