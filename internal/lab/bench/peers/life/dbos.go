package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

// newDBOS makes a workflow whose steps are transactions. It runs in its caller's process, without a queue.
//
// DBOS contacts only this Postgres. It would contact its maker only with a key, a Conductor or an enterprise feature.
func newDBOS(ctx context.Context, on *servers, s settings) (contender, error) {
	// With one pool for DBOS and the steps, a step commits together with its checkpoint. Two pools would need two commits.
	pool, err := on.connect(ctx, s.writers+s.handlers, nil)
	if err != nil {
		return contender{}, err
	}
	app, err := dbos.NewContext(context.WithoutCancel(ctx), dbos.Config{AppName: "life", SystemDBPool: pool, Logger: errorSlog})
	if err != nil {
		return contender{}, fmt.Errorf("make the tables: %w", err)
	}
	on.atStop(func() error { return dbos.Shutdown(app, time.Minute) })
	shop, err := dbos.NewDataSource(app, pool)
	if err != nil {
		return contender{}, err
	}
	workflow := func(ctx dbos.Context, o order) (none struct{}, _ error) {
		for step := range steps {
			_, err := dbos.RunAsTransaction(ctx, shop, func(ctx context.Context, tx dbos.Tx) (struct{}, error) {
				return none, runDBOSStep(ctx, tx, stepRequest{o.Number, step})
			})
			if err != nil {
				return none, err
			}
		}
		return none, nil
	}
	dbos.RegisterWorkflow(app, workflow)
	if err := dbos.Launch(app); err != nil {
		return contender{}, fmt.Errorf("start: %w", err)
	}
	commit := func(ctx context.Context, o order) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		handle, err := dbos.RunWorkflow(app, workflow, o, dbos.WithWorkflowID(strconv.Itoa(o.Number)))
		if err != nil {
			return err
		}
		if _, err := handle.GetResult(); err != nil {
			return err
		}
		on.report([]int{o.Number})
		return nil
	}
	run := func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}
	return contender{commit, run, `select to_timestamp(min(created_at) / 1000) from dbos.workflow_status`, `select false`}, nil
}

// runDBOSStep stores the order in the first step. A saga and a flow need no extra transaction for it either.
func runDBOSStep(ctx context.Context, tx dbos.Tx, r stepRequest) error {
	if r.Step == 0 {
		if _, err := tx.Exec(ctx, insertOrderRow, r.Number); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, insertInvoice, r.Number, r.Step)
	return err
}
