// Package sagatest runs a service's sagas on the database of an [outboxtest.Env], and asserts on how they ended.
//
//	sagas := sagatest.New(t, env, saga.Config{Actions: actions})
//	err := placeOrder(ctx, sagas.Executor)
//	sagas.Settle()
//	s := sagas.Require("place-order", saga.OutcomeCompensated)
//	sagas.RequireStep(s, "reserve-stock", saga.StepCompensated)
//
// The kit logs mistakes that lose money without an error, such as arguments that do not survive JSON. Set FailOnAdvice
// in [outboxtest.Config] to fail the test instead; docs/reference/advice.md lists them.
//
// [Flows] does the same for package flow. Deadlines pass with [outboxtest.Env.Advance]:
//
//	flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, CreateOrder))
//	flows.Start("O-1", order)
//	env.Advance(15 * time.Minute)
//	flows.Settle()
//	sagatest.ReplyToUndo(flows, "O-1", Refund)
//	flows.Require("O-1", flow.Undone)
//
// [Ask] tests a participant without a flow.
//
// Methods fail the test instead of returning errors: call them from the test's goroutine.
package sagatest
