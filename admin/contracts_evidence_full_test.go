//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func checking(f shape.File) client.ContractCheckRequest {
	return client.ContractCheckRequest{File: f.Encode()}
}

func TestEveryWaitingPayloadIsTried(t *testing.T) {
	const good, bad = `'order.placed', 'order', 'O', '{"amount":1}'`, `'order.placed', 'order', 'bad', '{"cents":1}'`
	subscriber := func(from mesh.From) mesh.Subscription {
		return mesh.Handle(mesh.Topic[inAmount]{Type: "order.placed"}.Subscriber("loyalty", from), func(context.Context, mesh.Delivery[inAmount]) error { return nil })
	}
	const write, number = `select mesh.write('loyalty', ` + bad + `);`, `update mesh.topic_event set position = seq, numbered_at = now();`
	for name, c := range map[string]struct {
		sql  string
		from mesh.From
		want int
	}{
		"between good ones": {`select mesh.write('loyalty', ` + good + `) from generate_series(1, 30); select mesh.write('loyalty', ` + bad + `) from generate_series(1, 500);
			select mesh.write('loyalty', ` + good + `) from generate_series(1, 110)`, mesh.FromNow, 500},
		"failed long ago":    {write + `update mesh.outbox set status = 'failed', tracked_status = 'failed'; update mesh.meta set relay_low = 9`, mesh.FromNow, 1},
		"had only by taps":   {write + `update mesh.outbox set status = 'dispatched', unowned = true; update mesh.meta set unowned_from = '{"loyalty":1}'`, mesh.FromNow, 1},
		"scheduled":          {`select mesh.schedule(now() + '1 day', 'loyalty', ` + bad + `)`, mesh.FromNow, 1},
		"scheduled publish":  {`select mesh.publish(` + bad + `, not_before => now() + '1 day')`, mesh.FromNow, 1},
		"not yet in the log": {`select mesh.publish(` + bad + `)`, mesh.FromNow, 1},
		"before a new start": {`select mesh.publish(` + bad + `);` + number, mesh.FromOldest, 1},
		"after its place": {`select mesh.publish(` + bad + `) from generate_series(1, 3);` + number +
			`insert into mesh.topic_subscriber (consumer, event_type, place) values ('loyalty', 'order.placed', 1)`, mesh.FromNow, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newContractWorld(t)
			w.exec(c.sql)
			w.push(fileOf("shop", nil, writerOf[inAmount]("order.placed")))
			w.awaitCheck(reading(subscriber(c.from)), "breaks", fmt.Sprintf(`order.placed: loyalty reads "amount" (integer), which the payload lacks [%d in shop]`, c.want))
		})
	}
}

func TestBaseExcusesOnlyWhatIsDeployed(t *testing.T) {
	w := newContractWorld(t)
	w.deploy(handlerOf[inCents]("loyalty", "order.placed"))
	old, next := fileOf("shop", nil, writerOf[inAmount]("order.placed")), fileOf("shop", nil, writerOf[maybeAmount]("order.placed"))
	against := func(base shape.File) client.ContractCheckRequest {
		return client.ContractCheckRequest{File: next.Encode(), Base: base.Encode()}
	}
	const cents = `order.placed: loyalty reads "cents" (integer), which would no longer be written`
	if check := w.awaitCheck(against(old), "safe"); len(check.Existing) != 1 {
		t.Errorf("got %+v, want the break as an existing one", check)
	}
	w.awaitCheck(against(next), "breaks", cents)
	w.push(fileOf("shop", nil, writerOf[inCents]("order.placed")))
	w.awaitCheck(against(old), "breaks", cents)
	w.push(next)
	w.awaitCheck(checking(next), "breaks", cents)
	w.awaitCheck(against(next), "safe")

	old.Service = "depot"
	for field, r := range map[string]client.ContractCheckRequest{"base": against(old), "file": {File: []byte(`{"version":1}`)}} {
		if body, _ := json.Marshal(r); !w.ask("POST", base+"/contracts/check", string(body)).names(field) {
			t.Errorf("%s was not refused for its %s", body, field)
		}
	}
}

func TestTypeWithoutAHandlerOrAWriterIsNeverSafe(t *testing.T) {
	w := newContractWorld(t)
	paid := handlerOf[inCents]("loyalty", "order.paid")
	w.deploy(paid, handlerOf[inCents]("loyalty", "order.placed"))
	w.awaitCheck(writing(writerOf[inCents]("order.made")), "cannot_tell", "order.made may be the new name of a type such as order.paid, "+
		"which loyalty reads and no known service writes: push the deployed file, or give it as the base")

	const drops = "order.placed: loyalty would no longer handle this type, "
	w.awaitCheck(reading(paid), "cannot_tell", drops+"and no pushed file shows that its writer has stopped")
	w.handled(0, `{}`)
	w.awaitCheck(reading(paid), "breaks", drops+"which was written in the last day")
	both := []shape.Writer{writtenFor[inCents]("loyalty", "order.paid"), writtenFor[inCents]("loyalty", "order.placed")}
	w.push(fileOf("shop", nil, both...))
	w.awaitCheck(reading(paid), "breaks", drops+"which is still written")
	w.awaitCheck(checking(fileOf("shop", nil, both[0], writtenFor[inCents]("loyalty", "order.made"), writtenFor[inCents]("nobody", "order.made"))), "breaks",
		"order.made: loyalty has no handler for this type, which would be written for its consumer loyalty",
		"order.placed: loyalty handles this type, which would no longer be written",
		"order.made: consumer nobody has no subscription that handles this type")

	w.push(fileOf("shop", nil, both[0]))
	w.awaitCheck(reading(paid), "safe")
	w.exec(`select mesh.schedule(now() + '1 day', 'loyalty', 'order.placed', 'order', 'O-1', '{}')`)
	w.awaitCheck(reading(paid), "breaks", drops+"of which events still wait: 1")
}

func TestCodecsAndStepsThatReadNothing(t *testing.T) {
	w := newContractWorld(t)
	placed := mesh.Topic[inCents]{Type: "order.placed"}
	orders := flow.New(outbox.New(w.env.Pool), flow.Definition[inCents]{Name: "order", Steps: []flow.Step[inCents]{flow.Await[inCents](placed)}})
	w.env.Handle(orders.Subscription())
	placed.Codec = mesh.NewCodec("application/protobuf", json.Marshal, json.Unmarshal)
	binary, _ := engine.TopicShape(placed)
	for _, writer := range []shape.Writer{binary, writerOf[[]int]("order.placed")} {
		meshtest.Await(t, "the flow to be the reader of a safe change", func() bool {
			check := w.awaitCheck(writing(writer), "safe")
			return check.Readers == 1
		})
	}
	w.deploy(handlerOf[inCents]("loyalty", "order.placed"))
	w.awaitCheck(writing(binary), "breaks", "order.placed: loyalty reads JSON, but application/protobuf is written")
}

func TestReaderThatOutlivedARollbackCounts(t *testing.T) {
	w := newContractWorld(t)
	const reads = `order.placed: loyalty reads "%s" (integer), which would no longer be written`
	empty, withdrawn := writing(writerOf[struct{}]("order.placed")), handlerOf[inAmount]("loyalty", "order.placed")
	_, stop := w.env.Handle(handlerOf[inCents]("loyalty", "order.placed"))
	w.awaitCheck(empty, "breaks", fmt.Sprintf(reads, "cents"))
	w.deploy(withdrawn)
	w.awaitCheck(reading(withdrawn), "cannot_tell", "order.placed: loyalty has no known writer, and no stored payload to try"+pushRemedy)
	stop()
	w.awaitCheck(empty, "breaks", fmt.Sprintf(reads, "amount"), fmt.Sprintf(reads, "cents"))
}

func TestReadersThatNATSDoesNotKnowAreNotOverlooked(t *testing.T) {
	w := newContractWorld(t)
	w.deploy(handlerOf[inCents]("loyalty", "order.placed"))
	w.push(fileOf("audit", []mesh.Subscription{mesh.Tap("audit", handlerOf[inAmount]("loyalty", "order.placed"))}))
	w.awaitCheck(writing(writerOf[inCents]("order.placed")), "breaks", `order.placed: audit reads "amount" (integer), which would no longer be written`)

	both := writing(writerOf[inBoth]("order.placed"))
	w.handled(0, `{}`)
	w.exec(`update mesh.outbox set started_at = now() - interval '1 hour', published_at = now() - interval '1 hour'`) // before the streams were made
	body, _ := json.Marshal(both)
	if check := decoded[client.ContractCheck](w.server, "POST", "/contracts/check", string(body)); len(check.Findings) != 1 || !strings.Contains(check.Findings[0].Detail, "lost its store") {
		t.Errorf("got %+v, want only a doubt about the lost store", check.Findings)
	}
}

func TestEveryWayToDropAHandlerIsSeen(t *testing.T) {
	w := newContractWorld(t)
	raw := mesh.Handle(mesh.RawRoute("loyalty", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	paid, placed := handlerOf[inCents]("loyalty", "order.paid"), handlerOf[inCents]("loyalty", "order.placed")
	both := []shape.Writer{writtenFor[inCents]("loyalty", "order.paid"), writtenFor[inCents]("loyalty", "order.placed")}
	w.deploy(raw)
	w.deploy(mesh.Tap("audit", paid), mesh.Tap("audit", placed))
	w.push(fileOf("shop", nil, both...))
	const drops = "order.placed: %s would no longer handle this type, which is still written"
	w.awaitCheck(reading(paid), "breaks", fmt.Sprintf(drops, "loyalty"))
	w.awaitCheck(reading(mesh.Tap("audit", paid)), "breaks", fmt.Sprintf(drops, "audit"))

	// The writer must be able to stop first.
	w.deploy(paid, placed)
	const stops = "order.placed: %s handles this type, which would no longer be written: make sure that it can do without"
	w.awaitCheck(checking(fileOf("shop", nil, both[0])), "cannot_tell", fmt.Sprintf(stops, "audit"), fmt.Sprintf(stops, "loyalty"))
	w.push(fileOf("shop", nil, both[0]))
	w.handled(0, `{}`) // by somebody else
	w.push(fileOf("shop", nil, both[0]))
	w.awaitCheck(reading(paid), "breaks", "order.placed: loyalty would no longer handle this type, which was written in the last day")
}

func TestSmallChangesOfAReaderNeedEvidenceToo(t *testing.T) {
	type during struct {
		inCents
		maybeAmount
	}
	w := newContractWorld(t)
	w.deploy(handlerOf[during]("loyalty", "order.placed"))
	w.handled(2, `{"cents":5}`)
	w.awaitCheck(reading(handlerOf[maybeAmount]("loyalty", "order.placed")), "cannot_tell",
		`order.placed: loyalty would no longer read "cents", which the payload has, while it lacks "amount" [1 in shop]`)
	w.awaitCheck(reading(handlerOf[struct {
		inCents
		Amount string `json:"amount,omitempty"`
	}]("loyalty", "order.placed")), "cannot_tell", `order.placed: loyalty reads "amount", which no tried payload has`+pushRemedy)
	binary := mesh.Topic[during]{Type: "order.placed", Codec: mesh.NewCodec("application/protobuf", json.Marshal, json.Unmarshal)}
	ignore := func(context.Context, mesh.Delivery[during]) error { return nil }
	w.awaitCheck(reading(mesh.Handle(binary.For("loyalty"), ignore)), "breaks",
		"order.placed: loyalty reads application/protobuf, but JSON is written [1 in shop]", "order.placed: loyalty uses a codec other than JSON")

	w.exec(`select mesh.publish('order.placed', 'order', 'O-1', '{}'); update mesh.topic_event set position = 1, numbered_at = now()`)
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed")))
	const lacks = `order.placed: loyalty reads "cents" (integer), which the payload lacks`
	placed := mesh.Topic[during]{Type: "order.placed"}
	w.awaitCheck(reading(mesh.Handle(placed.Subscriber("loyalty", mesh.FromOldest), ignore)), "breaks", lacks+" [1 in shop]")
	w.awaitCheck(reading(mesh.Handle(placed.Subscriber("loyalty", mesh.FromTime(time.Now())), ignore)), "cannot_tell",
		lacks+", and the file does not tell whether it starts before these events [1 in shop]")

	w.push(fileOf("loyalty", []mesh.Subscription{handlerOf[struct{ Old int }]("loyalty", "order.placed")})) // a rollback that has not run yet
	w.awaitCheck(writing(writerOf[inBoth]("order.placed")), "breaks", `order.placed: loyalty reads "Old" (integer), which would no longer be written`)
}

func TestPayloadsOfATapKeepTheHiddenFieldsOfTheirOutbox(t *testing.T) {
	w := newContractWorld(t)
	depot := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.env.NC)
	serve(t, depot, outboxNamed("depot"), func(cfg *admin.Config) { cfg.HiddenFields = []string{"amount"} })
	depot.Relay(outbox.RelayConfig{})
	depot.Handle(handlerOf[inCents]("loyalty", "order.placed"))
	w.deploy(mesh.Tap("audit", handlerOf[inCents]("loyalty", "order.placed")))
	e := meshtest.Event("loyalty")
	e.Type = "order.placed"
	e.Payload = []byte(`{"cents":1,"amount":"s3cret"}`)
	depot.AwaitStatus(depot.Write(e)[0].Row.ID, outbox.StatusDispatched)
	const hidden = `order.placed: audit reads "amount", a hidden field, whose values are not tried [1 in `
	w.awaitCheck(reading(mesh.Tap("audit", handlerOf[inBoth]("loyalty", "order.placed"))), "cannot_tell", hidden+"depot]")
}

func TestTypeThatMovesToAnotherServiceIsNoBreak(t *testing.T) {
	w := newContractWorld(t)
	placed := writtenFor[inCents]("loyalty", "order.placed")
	w.deploy(handlerOf[inCents]("loyalty", "order.paid"), handlerOf[inCents]("loyalty", "order.placed"))
	w.push(fileOf("shop", nil, placed))
	w.push(fileOf("checkout", nil, placed))
	w.awaitCheck(checking(fileOf("shop", nil, writtenFor[inCents]("loyalty", "order.paid"))), "cannot_tell",
		"order.placed: loyalty handles this type, which only service checkout would still write")
}
