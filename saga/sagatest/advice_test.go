//go:build full

package sagatest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

// An advisedTB also keeps the lines of Errorf.
type advisedTB struct {
	loggingTB
	errors logtest.Log
}

func (tb *advisedTB) Errorf(format string, args ...any) {
	fmt.Fprintf(&tb.errors, format+"\n", args...)
}

func TestKitLogsAdviceAndFailsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	type card struct {
		Cents int
		code  string
	}
	for _, fail := range []bool{false, true} { // the second Env must get the same advice again
		tb := &advisedTB{loggingTB: loggingTB{TB: t}}
		env := outboxtest.New(tb, outboxtest.Config{FailOnAdvice: fail})
		steps := []flow.Step[card]{flow.Sleep[card](30), flow.Await[card](shipped).Apply(func(c *card, _ string) { c.code = "456" })}
		flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, flow.Definition[card]{Name: "sale", Steps: steps}))
		flows.Start("1", card{code: "123"})
		outboxtest.Publish(env, shipped, "1", "P-1")
		flows.Settle()
		err := saga.Execute(t.Context(), sagatest.New(t, env, saga.Config{Actions: saga.Actions{}}).Executor, saga.Work[*saga.AggregateRoot]{
			Name: "sell", ID: "1", Request: "ada", Aggregate: new(saga.AggregateRoot), Result: &card{code: "789"},
			Save: func(context.Context, pgx.Tx, *saga.AggregateRoot) error { return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		got, empty := &tb.log, &tb.errors
		if fail {
			got, empty = empty, got
		}
		wanted := []string{"duration-unit", `"in":"sale"`, `"in":"parcel.shipped"`, "Work.Result"}
		lacks := slices.ContainsFunc(wanted, func(text string) bool { return !got.Has(text) })
		if lacks || strings.Count(got.String(), "\n") != len(wanted) || empty.String() != "" {
			t.Errorf("FailOnAdvice %t: want %q; the log is\n%s\nand the errors are\n%s", fail, wanted, &tb.log, &tb.errors)
		}
	}
}
