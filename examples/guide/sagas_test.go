package guide

import (
	"testing"

	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

func TestSaleThatCannotBeStoredIsRefunded(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{FailOnAdvice: true})
	provider := new(cards)
	x, err := NewExecutor(env.Pool, provider)
	if err != nil {
		t.Fatal(err)
	}
	sagas := sagatest.Of(t, env, x)

	Sell(t.Context(), x, "request-1", order)
	Sell(t.Context(), x, "request-2", order) // the order is sold already
	sagas.Settle()

	sagas.Require("sell", saga.OutcomeCommitted)
	sagas.Require("sell", saga.OutcomeCompensated)
	if got := provider.charges.Load(); got != 1 {
		t.Errorf("%d charges remain, want 1", got)
	}
}
