//go:build unix

package main

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type (
	flowData = workload.FlowData
	request  = flow.Request[flowData, int]
	undo     = flow.Undo[flowData]
)

var (
	reserve = request{Consumer: workload.FlowPrefix + "stock", Type: "drill.reserve"}
	release = undo{Consumer: reserve.Consumer, Type: "drill.release"}
	pay     = request{Consumer: workload.FlowPrefix + "payments", Type: "drill.pay"}
	refund  = undo{Consumer: pay.Consumer, Type: "drill.refund"}
	book    = request{Consumer: workload.FlowPrefix + "carrier", Type: "drill.book"}
	unbook  = undo{Consumer: book.Consumer, Type: "drill.unbook"}
	shipped = mesh.Topic[int]{Type: "drill.shipped", AggregateType: "drill-parcel"}
)

// stepDeadline is shorter than many faults, so that deadlines race with replies.
const stepDeadline = 6 * time.Second

// flowsOf returns the flows of a pool's database.
func flowsOf(pool *pgxpool.Pool) flow.Runner[flowData, pgx.Tx] {
	note := func(f *flowData, step int) { f.Answers = append(f.Answers, step) }
	ask := func(r request, u undo) flow.Step[flowData] {
		return flow.Ask(r, func(f flowData) flowData { return f }).Within(stepDeadline).Undo(u).Apply(note)
	}
	flows := flow.New(outbox.New(pool), flow.Definition[flowData]{
		Name: "drill-" + pool.Config().ConnConfig.Database, Retention: time.Hour, // the drill ends it
		Steps: []flow.Step[flowData]{
			ask(reserve, release), ask(pay, refund), ask(book, unbook), flow.Await[flowData](shipped).Within(stepDeadline).Apply(note),
		},
	})
	flows.Done, flows.Undone = endFlow, endFlow
	flows.Late = func(context.Context, pgx.Tx, flow.Flow[flowData], flow.Late) error { return nil } // a parcel is no effect that the drill counts
	return flows
}

// troubles lists the fates of flows that have one. As many flows have none.
var troubles = []flowData{
	{Trouble: workload.Refuses, At: workload.StepReserve}, {Trouble: workload.Refuses, At: workload.StepPay}, {Trouble: workload.Refuses, At: workload.StepBook},
	{Trouble: workload.Silent, At: workload.StepPay}, {Trouble: workload.Silent, At: workload.StepBook}, {Trouble: workload.Silent, At: workload.StepShipped},
	{Trouble: workload.Overtaken, At: workload.StepReserve}, {Trouble: workload.Overtaken, At: workload.StepBook}, {Trouble: workload.DoneFails},
}

// startFlow adds a flow and its drill_flow row.
func (w *writer) startFlow(ctx context.Context, tx pgx.Tx) error {
	var data flowData
	if i := rand.IntN(2 * len(troubles)); i < len(troubles) {
		data = troubles[i]
	}
	id := workload.FlowPrefix + uuid.NewString()
	if err := flowsOf(w.pool).Start(ctx, tx, id, data); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, workload.InsertFlow, id, data.Trouble, data.At)
	return err
}

// failedOnce holds the ids of the flows whose Done has failed in this process.
var failedOnce sync.Map

func endFlow(ctx context.Context, tx pgx.Tx, f flow.Flow[flowData]) error {
	if _, err := tx.Exec(ctx, workload.InsertFlowEnd, f.ID, f.State == flow.Done, f.Data.Answers); err != nil {
		return err
	}
	if f.Data.Trouble == workload.DoneFails {
		if _, again := failedOnce.LoadOrStore(f.ID, true); !again {
			return errors.New("the drill's flow fails to finish")
		}
	}
	return nil
}

// flowSubscriptions returns the handlers of both databases' flows, and their participants.
func (h *handler) flowSubscriptions(second *pgxpool.Pool) []mesh.Subscription {
	inSQL := func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		_, err := second.Exec(ctx, workload.Pay, d.AggregateType, d.AggregateID, d.TraceID, d.Headers, d.Data)
		return err
	}
	return h.withShortWaits(
		flowsOf(h.pool).Subscription(),
		flowsOf(second).Subscription(),
		flow.Handle(outbox.New(h.pool), reserve, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[flowData]) (int, error) {
			return workload.StepReserve, takePart(ctx, anydriver.Pgx{DB: tx}, d, workload.StepReserve)
		}),
		flow.HandleUndo(outbox.New(h.pool), release, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[flowData]) error {
			_, err := tx.Exec(ctx, workload.InsertFlowEffect, d.AggregateID, workload.StepReserve, true)
			return err
		}),
		mesh.Handle(mesh.RawRoute(pay.Consumer, mesh.AnyType), inSQL),
		flow.Handle(outbox.NewSQL(h.db), book, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[flowData]) (int, error) {
			err := takePart(ctx, anydriver.SQL{DB: tx}, d, workload.StepBook)
			if err == nil && !d.Data.Has(workload.Silent, workload.StepShipped) {
				_, err = outbox.NewSQL(h.db).Publish(ctx, tx, shipped.New(d.AggregateID, workload.StepShipped))
			}
			return workload.StepBook, err
		}),
		flow.HandleUndo(outbox.NewSQL(h.db), unbook, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[flowData]) error {
			_, err := tx.ExecContext(ctx, workload.InsertFlowEffect, d.AggregateID, workload.StepBook, true)
			return err
		}),
	)
}

// takePart makes a step's effect, and then has its trouble.
func takePart(ctx context.Context, tx anydriver.Conn, d mesh.Delivery[flowData], step int) error {
	_, err := tx.Exec(ctx, workload.InsertFlowEffect, d.AggregateID, step, false)
	switch {
	case err != nil || d.Data.At != step:
		return err
	case d.Data.Trouble == workload.Refuses:
		return flow.Refused("the drill refuses")
	case d.Data.Trouble == workload.Silent:
		return flow.ErrReplyLater
	}
	return mesh.Postpone(2*time.Second, errors.New("the drill's request waits for its undo"))
}

// secondPool opens the second database, through the same proxy.
func (h *handler) secondPool(ctx context.Context) (*pgxpool.Pool, error) {
	cfg := h.pool.Config()
	cfg.ConnConfig.Database = workload.SecondDatabase
	cfg.MaxConns = 4
	return pgxpool.NewWithConfig(ctx, cfg)
}
