//go:build full

package sagatest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

type (
	careless struct{ saga.AggregateRoot }
	careful  struct{ saga.AggregateRoot }
	shared   struct{ *saga.AggregateRoot }
	cashier  struct{}

	hiddenCents struct {
		Card  string
		cents int
	}
	embeddedTime struct {
		time.Time // its MarshalJSON writes only the time
		Cents     int
	}
	twoCalls struct{}
)

func (c careless) pay()        { c.Require(charge{1}) }
func (c *careful) pay()        { c.Require(charge{1}) }
func (c careful) price() int   { return 1 }
func (s shared) pay()          { s.Require(charge{1}) }
func (cashier) pay(c *careful) { c.Require(charge{c.price()}) }

// calling returns an action that calls a participant n times. The context does not reach the participant.
func calling[R any](env *outboxtest.Env, code string, n int) saga.Action[saga.Aggregate, R, bool] {
	return saga.Action[saga.Aggregate, R, bool]{
		Code: code,
		Forward: func(_ context.Context, key saga.Key, _ saga.Aggregate, _ R) (_ bool, err error) {
			for range n {
				err = saga.Participant{DB: env.Pool}.Forward(context.Background(), key.String(), func(pgx.Tx) error { return nil })
			}
			return true, err
		},
		Compensate: func(context.Context, saga.Key, R, *bool) error { return nil },
	}
}

func TestKitShowsTheMistakesOfSagas(t *testing.T) {
	t.Parallel()
	for _, fail := range []bool{false, true} {
		tb := &advisedTB{loggingTB: loggingTB{TB: t}}
		env := outboxtest.New(tb, outboxtest.Config{FailOnAdvice: fail})
		sagas := sagatest.New(t, env, saga.Config{Actions: saga.Actions{
			calling[charge](env, "once", 1), calling[twoCalls](env, "twice", 2),
			calling[hiddenCents](env, "hidden", 1), calling[embeddedTime](env, "embedded", 1),
		}})
		execute := func(name, id string, a saga.Aggregate) {
			t.Helper()
			save := func(context.Context, pgx.Tx, saga.Aggregate) error { return nil }
			if err := saga.Execute(t.Context(), sagas.Executor, saga.Work[saga.Aggregate]{Name: name, ID: id, Request: "ada", Aggregate: a, Save: save}); err != nil {
				t.Fatal(err)
			}
		}

		right, indirect := new(careful), &shared{new(saga.AggregateRoot)}
		right.pay()
		cashier{}.pay(right)
		indirect.pay()
		execute("sell", "1", right)
		execute("sell", "1", new(careful))
		execute("", "", indirect)
		key := saga.Key{Saga: sagas.Require("sell", saga.OutcomeCommitted).ID, Seq: 1}
		if err := (saga.Participant{DB: env.Pool}).Forward(t.Context(), key.String(), nil); err != nil {
			t.Fatalf("a late duplicate: %v", err)
		}
		if got := tb.log.String() + tb.errors.String(); got != "" {
			t.Fatalf("correct sagas got advice:\n%s", got)
		}

		wrong := new(careless)
		wrong.pay()
		wrong.Require(twoCalls{}, hiddenCents{"4242", 900}, embeddedTime{time.Now(), 900})
		execute("", "2", wrong)
		got, empty := &tb.log, &tb.errors
		if fail {
			got, empty = empty, got
		}
		wanted := []string{"careless.pay", "unnamed-work", `"second-call","code":"twice"`, "hiddenCents.cents", "embeddedTime"}
		for _, text := range wanted {
			if !got.Has(text) {
				t.Errorf("FailOnAdvice %t: no advice has %s", fail, text)
			}
		}
		if strings.Count(got.String(), "\n") != len(wanted) || empty.String() != "" {
			t.Errorf("FailOnAdvice %t: the log is\n%s\nand the errors are\n%s", fail, &tb.log, &tb.errors)
		}
	}
}
