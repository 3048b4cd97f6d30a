package main

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

type sagaOrder struct{ saga.AggregateRoot }

// A stepRequest asks for the invoice of one step of a workflow.
type stepRequest struct{ Number, Step int }

// A sagaRequest has the order in the first step. So the saga stores the order once, as a flow and DBOS do.
type sagaRequest struct {
	stepRequest
	Order *order `json:",omitempty"`
}

// newSaga makes a durable saga. Each step passes a barrier, so that it has its effect once, as in the other workflows.
func newSaga(ctx context.Context, on *servers, _ settings) (contender, error) {
	if err := migrateOutbox(ctx, on); err != nil {
		return contender{}, err
	}
	billing := saga.Participant{DB: on.handlers}
	bill := saga.Action[*sagaOrder, sagaRequest, struct{}]{
		Code: "bill",
		Forward: func(ctx context.Context, key saga.Key, _ *sagaOrder, r sagaRequest) (struct{}, error) {
			return struct{}{}, billing.Forward(ctx, key.String(), func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, insertInvoice, r.Number, r.Step)
				return err
			})
		},
		Compensate: func(context.Context, saga.Key, sagaRequest, *struct{}) error { return nil }, // a failed saga ends the benchmark
	}
	executor, err := saga.New(saga.Config{Pool: on.writers, Actions: saga.Actions{bill}, Logger: errorLog})
	if err != nil {
		return contender{}, err
	}
	commit := func(ctx context.Context, o order) error {
		aggregate := new(sagaOrder)
		for step := range steps {
			request := sagaRequest{stepRequest: stepRequest{o.Number, step}}
			if step == 0 {
				request.Order = &o
			}
			aggregate.Require(request)
		}
		err := saga.Execute(ctx, executor, saga.Work[*sagaOrder]{
			ID: strconv.Itoa(o.Number), Request: o.Number, Aggregate: aggregate,
			Save: func(ctx context.Context, tx pgx.Tx, _ *sagaOrder) error { return insertOrder(ctx, tx, o) },
		})
		if err != nil {
			return err
		}
		on.report([]int{o.Number})
		return nil
	}
	return contender{commit, executor.Run, `select min(created_at) from mesh.saga`, `select false`}, nil
}
