//go:build full

package flow_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
)

func TestFlowSharesTheTraceIDOfItsTransaction(t *testing.T) {
	w := newWorld(t)
	ctx, def := w.Context(), define(reserveStep)
	write := func(tx pgx.Tx) error { _, err := outbox.New(nil).Write(ctx, tx, meshtest.Event("mail")); return err }
	enqueue := func(tx pgx.Tx) error {
		_, err := command.Write(ctx, outbox.New(nil), tx, command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "1", Payload: []byte(`{}`)})
		return err
	}
	w.check(pgx.BeginFunc(ctx, w.Pool, func(tx pgx.Tx) error {
		return errors.Join(write(tx), w.runner(def).Start(ctx, tx, "A", order{}), enqueue(tx))
	}))
	w.check(w.inTx(func(tx pgx.Tx) error {
		return errors.Join(flow.New(outbox.New(w.Pool), def).Start(ctx, tx, "B", order{}), write(tx), enqueue(tx))
	}))
	const sizes = `select string_agg(n::text, ' ') from (select count(*) as n from mesh.flow f join mesh.outbox o using (trace_id) group by f.id) traces`
	if got := query[string](w, sizes); got != "3 3" {
		t.Errorf("the flows' traces have %q events, want 3 each", got)
	}
}

// These participants pass the barrier themselves, and answer at once or later, with either driver.
func TestAnswersOfAHandlerOfOnesOwn(t *testing.T) {
	w := newWorld(t)
	box, db, callers := outbox.New(w.Pool), stdlib.OpenDBFromPool(w.Pool), make(chan flow.Caller, 1)
	defer db.Close()
	orders := flow.New(box, flow.Definition[order]{Name: "order", Steps: []flow.Step[order]{chargeStep}})
	w.Handle(orders.Subscription(), outbox.Handle(box, mesh.Route[item]{Consumer: charge.Consumer, Type: charge.Type},
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) error {
			c, err := flow.CallerOf(d)
			if err != nil {
				return err
			}
			if first, err := saga.Barrier(ctx, tx, c.Key, saga.Forward); !first {
				return err
			}
			if err := flow.Answer(ctx, box, tx, c, errors.New("no funds")); err == nil || !strings.Contains(err.Error(), "pass flow.Refused") {
				t.Errorf("Answer with a plain error returned %v", err)
			}
			switch d.AggregateID {
			case "Answer":
				return flow.Answer(ctx, box, tx, c, "R")
			case "reply by SQL", "refusal by SQL":
				callers <- c
				return nil
			}
			return flow.Answer(ctx, box, tx, c, flow.Refused("no funds"))
		}))
	for id, want := range map[string]string{"Answer": "done(R)", "Refused": "undone(charge: no funds)",
		"reply by SQL": "done(R)", "refusal by SQL": "undone(charge: no funds)"} {
		w.check(box.InTx(w.Context(), func(ctx context.Context, tx pgx.Tx) error { return orders.Start(ctx, tx, id, order{}) }))
		if strings.HasSuffix(id, "SQL") {
			w.check(outbox.NewSQL(db).InTx(w.Context(), func(ctx context.Context, tx *sql.Tx) error {
				if id == "reply by SQL" {
					return flow.Answer(ctx, outbox.NewSQL(db), tx, <-callers, "R")
				}
				return flow.Answer(ctx, outbox.NewSQL(db), tx, <-callers, flow.Refused("no funds"))
			}))
		}
		meshtest.Await(t, id+" to be "+want, func() bool {
			f, err := orders.Get(w.Context(), id)
			return err == nil && ending(f) == want
		})
	}
	if _, err := orders.Get(w.Context(), "none"); !errors.Is(err, flow.ErrNotFound) {
		t.Errorf("Get() = %v, want ErrNotFound", err)
	}
	if _, err := flow.CallerOf(mesh.Delivery[item]{}); err == nil || !strings.Contains(err.Error(), "was not sent by a flow") {
		t.Errorf("CallerOf another event returned %v", err)
	}
}
