package main

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// newFlow makes a flow that starts in the order's transaction. Its participants share its database and process.
func newFlow(ctx context.Context, on *servers, s settings) (contender, error) {
	box := outbox.New(on.handlers)
	definition := flow.Definition[order]{Name: "order"}
	var subs []mesh.Subscription
	for step := range steps {
		participant := consumer + strconv.Itoa(step)
		request := flow.Request[stepRequest, flow.None]{Consumer: participant, Type: "invoice.write" + strconv.Itoa(step)}
		undo := flow.Undo[stepRequest]{Consumer: participant, Type: "invoice.cancel" + strconv.Itoa(step)}
		ask := flow.Ask(request, func(o order) stepRequest { return stepRequest{o.Number, step} })
		definition.Steps = append(definition.Steps, ask.Undo(undo))
		subs = append(subs, flow.Handle(box, request, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[stepRequest]) (flow.None, error) {
			_, err := tx.Exec(ctx, insertInvoice, d.Data.Number, d.Data.Step)
			return flow.None{}, err
		}))
	}
	flows := flow.New(box, definition)
	flows.Done = func(_ context.Context, tx pgx.Tx, f flow.Flow[order]) error {
		reportAtCommit(tx, f.Data.Number)
		return nil
	}
	subs = append(subs, flows.Subscription())
	return newJetmesh(ctx, on, s, subs, func(ctx context.Context, tx pgx.Tx, o order) error {
		return flows.Start(ctx, tx, strconv.Itoa(o.Number), o)
	})
}
