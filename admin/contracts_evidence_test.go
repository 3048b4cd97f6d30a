package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type (
	inBoth struct {
		inCents
		inAmount
	}
	maybeAmount struct {
		Amount int `json:"amount,omitempty"`
	}
)

// A contractWorld is one outbox named shop, without a relay.
type contractWorld struct {
	*server
	env  *meshtest.Env
	mesh *mesh.Mesh
}

func newContractWorld(t *testing.T) contractWorld {
	t.Parallel()
	env := meshtest.New(t)
	return contractWorld{serve(t, env, outboxNamed("shop")), env, operatorMesh(t, env)}
}

func (w contractWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w contractWorld) exec(sql string, args ...any) {
	w.t.Helper()
	_, err := w.env.Pool.Exec(w.t.Context(), sql, args...)
	w.must(err)
}

// deploy leaves what a process leaves that has run the handlers of one subscription, and has stopped.
func (w contractWorld) deploy(subs ...mesh.Subscription) {
	w.t.Helper()
	w.must(engine.Of(w.mesh).Place(w.t.Context(), subs...))
	build, bucket := readers.NewBuild(fileOf("", subs).Readers, nil), kv.Open(w.mesh.JetStream(), w.mesh.Names.FloorsBucket())
	w.must(errors.Join(build.Store(w.t.Context(), bucket, subs[0].Name, true, time.Now()), build.End(w.t.Context(), bucket, subs[0].Name, time.Now())))
}

func (w contractWorld) push(f shape.File) {
	w.t.Helper()
	answer[client.ContractService](w.t, w.ask("PUT", base+"/contracts/services/"+f.Service, `{"file":`+string(f.Encode())+`}`))
}

// handled stores an event for loyalty that was handled some days ago.
func (w contractWorld) handled(days int, payload string) {
	w.t.Helper()
	w.exec(`select mesh.write('loyalty', 'order.placed', 'order', 'handled', $1::text)`, payload)
	w.exec(`update mesh.outbox set status = 'dispatched', created_at = created_at - $1 * interval '1 day' where status = 'pending' and aggregate_id = 'handled'`, days)
}

func fileOf(service string, subs []mesh.Subscription, writers ...shape.Writer) shape.File {
	f := shape.File{Service: service, Writers: writers}
	for _, sub := range subs {
		r, w := engine.Shapes(sub)
		f.Readers = append(f.Readers, r...)
		f.Writers = append(f.Writers, w...)
	}
	return f
}

func handlerOf[T any](consumer, eventType string) mesh.Subscription {
	return mesh.Handle(mesh.Topic[T]{Type: eventType}.For(consumer), func(context.Context, mesh.Delivery[T]) error { return nil })
}

func writtenFor[T any](consumer, eventType string) shape.Writer {
	w := writerOf[T](eventType)
	w.Consumer = consumer
	return w
}

const pushRemedy = ": push the writer's file with `jetmesh contracts push`"

func TestChangedReaderNeedsAWriterOrAPayload(t *testing.T) {
	w := newContractWorld(t)
	w.deploy(handlerOf[inCents]("loyalty", "order.placed"))
	renamed, optional := reading(handlerOf[inAmount]("loyalty", "order.placed")), reading(handlerOf[maybeAmount]("loyalty", "order.placed"))
	w.awaitCheck(renamed, "cannot_tell", "order.placed: loyalty has no known writer, and no stored payload to try"+pushRemedy)

	w.handled(30, `{"cents":1}`)
	w.awaitCheck(optional, "breaks", `order.placed: loyalty reads "amount" in place of "cents", but the payload has only the old field [1 in shop]`)
	w.awaitCheck(reading(handlerOf[struct {
		inCents
		maybeAmount
	}]("loyalty", "order.placed")), "cannot_tell", `order.placed: loyalty reads "amount", which no tried payload has`+pushRemedy)

	w.push(fileOf("shop", nil, writerOf[inCents]("order.placed")))
	for _, r := range []client.ContractCheckRequest{renamed, optional} {
		w.awaitCheck(r, "breaks", `order.placed: loyalty reads "amount" (integer), which is not written by service shop`)
	}
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed")))
	if check := w.awaitCheck(renamed, "safe"); len(check.History) != 1 || check.KnownWriters != 1 || check.Payloads != 1 || check.Waiting != 0 {
		t.Errorf("got %+v, want one writer, and the old event as history", check)
	}

	w.handled(0, `{"cents":1}`) // the writer was rolled back without a push
	const lacks = `order.placed: loyalty reads "amount" (integer), which the payload lacks [1 in shop]`
	w.awaitCheck(renamed, "breaks", lacks)
	answer[client.ContractService](t, w.ask("DELETE", base+"/contracts/services/shop", ""))
	w.handled(0, `{"amount":1}`)
	w.awaitCheck(renamed, "safe")
	w.handled(0, `{"cents":1}`) // by a second writer
	w.handled(0, `{"amount":1}`)
	w.awaitCheck(renamed, "cannot_tell", lacks)
}

func TestPayloadsThatOnlyATapOrAFlowAwaitsAreTried(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	w.env.Handle(handlerOf[inCents]("loyalty", "order.placed"))
	w.deploy(mesh.Tap("audit", handlerOf[inCents]("loyalty", "order.placed")))
	e := meshtest.Event("loyalty")
	e.Type = "order.placed"
	e.Payload = []byte(`{"cents":1}`)
	w.env.AwaitStatus(w.env.Write(e)[0].Row.ID, outbox.StatusDispatched)
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed"), writtenFor[inBoth]("bank", "refund")))
	w.awaitCheck(reading(mesh.Tap("audit", handlerOf[inAmount]("loyalty", "order.placed"))), "breaks",
		`order.placed: audit reads "amount" (integer), which the payload lacks [1 in shop]`)

	orders := flow.New(outbox.New(w.env.Pool), flow.Definition[inCents]{Name: "order", Steps: []flow.Step[inCents]{
		flow.Ask(flow.Request[inCents, flow.None]{Consumer: "bank", Type: "charge"}, func(o inCents) inCents { return o }).
			Undo(flow.Undo[inCents]{Consumer: "bank", Type: "refund"}),
	}})
	w.must(outbox.New(w.env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error { return orders.Start(t.Context(), tx, "O-1", inCents{1}) }))
	w.awaitCheck(reading(handlerOf[inAmount]("bank", "refund")), "breaks", `refund: bank reads "amount" (integer), which the payload lacks [1 in shop]`)
}
