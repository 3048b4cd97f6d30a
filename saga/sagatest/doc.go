// Package sagatest runs a service's sagas on the database of an [outboxtest.Env], and asserts on how they ended.
//
//	sagas := sagatest.New(t, env, saga.Config{Actions: actions})
//	err := placeOrder(ctx, sagas.Executor)
//	sagas.Settle()
//	s := sagas.Require("place-order", saga.OutcomeCompensated)
//	sagas.RequireStep(s, "reserve-stock", saga.StepCompensated)
//
// Methods fail the test instead of returning errors: call them from the test's goroutine.
package sagatest
