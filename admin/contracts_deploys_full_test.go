//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// deliver writes an order.placed for loyalty, and waits until its owner has handled it.
func (w contractWorld) deliver(payload string) {
	w.t.Helper()
	e := meshtest.Event("loyalty")
	e.Type = "order.placed"
	e.Payload = []byte(payload)
	w.env.AwaitStatus(w.env.Write(e)[0].Row.ID, outbox.StatusDispatched)
}

func TestProcessThatHasStoppedIsNoUnknownReader(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	for range 2 {
		m, stop := w.env.Handle(handlerOf[inCents]("loyalty", "order.placed"))
		w.deliver(`{"cents":1}`)
		meshtest.Await(t, "the process to be listed", func() bool {
			list, err := engine.Of(m).Registry.Processes(t.Context())
			return err == nil && len(list) == 1
		})
		w.awaitCheck(writing(writerOf[inBoth]("order.placed")), "safe")
		stop()
	}
	w.env.Handle(handlerOf[inCents]("loyalty", "order.placed"))
	w.deliver(`{"cents":1}`)
	w.awaitCheck(writing(writerOf[inBoth]("order.placed")), "safe")
}

func TestLatestPushCountsInWhicheverOutbox(t *testing.T) {
	w := newContractWorld(t)
	depot := w
	depot.server = serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.env.NC), outboxNamed("depot"))
	paid := handlerOf[inCents]("loyalty", "order.paid")
	w.deploy(paid, handlerOf[inCents]("loyalty", "order.placed"))
	w.handled(2, `{"cents":1}`)
	w.push(fileOf("orders", nil, writerOf[inCents]("order.placed"), writerOf[inCents]("order.paid")))
	depot.push(fileOf("orders", nil, writerOf[inBoth]("order.placed")))

	renamed := reading(handlerOf[inAmount]("loyalty", "order.placed"))
	if check := w.awaitCheck(renamed, "safe"); !strings.Contains(strings.Join(check.LeftOut, ""), "`jetmesh contracts rm orders --outbox shop`") {
		t.Errorf("got %q, want the replaced file to be named", check.LeftOut)
	}
	w.handled(0, `{"cents":1}`)
	w.awaitCheck(renamed, "cannot_tell", `order.placed: loyalty reads "amount" (integer), which the payload lacks, `+
		"but service orders has since been pushed to another outbox: push it to this one too [1 in shop]")
}

func TestTapThatDropsATypeLeavesItsOwnerSubscribed(t *testing.T) {
	w := newContractWorld(t)
	w.env.Handle(readerOf[inCents]("loyalty", "order.placed"))
	paid := mesh.Tap("audit", handlerOf[inCents]("loyalty", "order.paid"))
	w.deploy(paid, mesh.Tap("audit", handlerOf[inCents]("loyalty", "order.placed")))
	w.push(fileOf("shop", nil, writerOf[inCents]("order.placed")))
	const drops = "order.placed: %s would no longer handle this type, "
	w.awaitCheck(reading(handlerOf[struct{}]("loyalty", "order.paid")), "breaks",
		fmt.Sprintf(drops, "loyalty")+"to which it subscribes: first run `jetmesh topics unsubscribe loyalty order.placed`",
		"order.paid: loyalty has no known writer, and no stored payload to try"+pushRemedy)
	w.awaitCheck(reading(paid), "breaks", fmt.Sprintf(drops, "audit")+"which is still written")
	w.push(fileOf("shop", nil, writerOf[inCents]("order.paid")))
	w.awaitCheck(reading(paid), "safe")
}

func TestNewTapThatStartsFromATimeMayMissOldEvents(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	w.env.Handle(readerOf[inCents]("loyalty", "order.placed"))
	w.deliver(`{"cents":1}`)
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed")))
	tap := mesh.Tap("audit", handlerOf[inAmount]("loyalty", "order.placed"))
	const lacks = `order.placed: audit reads "amount" (integer), which the payload lacks`
	w.awaitCheck(reading(tap), "breaks", lacks+" [1 in shop]")
	tap.Start.Since = time.Now()
	const doubt = lacks + ", and the file does not tell whether it starts before these events"
	w.awaitCheck(reading(tap), "cannot_tell", doubt+" [1 in shop]")
}

func TestExhaustedCopiesOfATapAreTried(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	w.env.Handle(handlerOf[inCents]("loyalty", "order.placed"), mesh.Tap("audit", mesh.Handle(mesh.Route[inCents]{Consumer: "loyalty", Type: "order.placed"},
		func(context.Context, mesh.Delivery[inCents]) error { return mesh.Permanent(errors.New("no")) })))
	w.deliver(`{"cents":1}`)
	meshtest.Await(t, "only the dead letter to wait", func() bool {
		dead, _ := engine.Of(w.mesh).DeadLetters.DeadLetterDepths(t.Context())
		sub, err := engine.Of(w.mesh).Registry.Subscription(t.Context(), "audit")
		return err == nil && dead["audit"] == 1 && sub.Durable.Pending == 0 && sub.Durable.AckPending == 0
	})
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed")))
	renamed := reading(mesh.Tap("audit", handlerOf[inAmount]("loyalty", "order.placed")))
	body, _ := json.Marshal(renamed)
	check := decoded[client.ContractCheck](w.server, "POST", "/contracts/check", string(body))
	if check.Verdict != client.ContractBreaks || len(check.Findings) != 1 || check.Findings[0].Outbox != "shop" || check.Waiting != 1 {
		t.Errorf("got %+v, want a break for the exhausted copy", check)
	}
}

func TestCheckBeyondItsLimitsCannotTell(t *testing.T) {
	w := newContractWorld(t)
	w.push(fileOf("shop", nil, writerOf[inCents]("order.placed")))
	w.exec(`select mesh.write('loyalty', 'order.placed', 'order', 'O-1', '{"cents":1}') from generate_series(1, 2500)`)
	var taps []mesh.Subscription // each tries every payload
	for i := range 100 {
		tap := mesh.Tap(fmt.Sprint("tap", i), handlerOf[inCents]("loyalty", "order.placed"))
		tap.Start.New = true
		taps = append(taps, tap)
	}
	w.awaitCheck(reading(taps...), "cannot_tell", "more payloads wait than the 200000 that were tried: check again once the backlog is smaller")
}

func TestPushBeyondTheLimitIsRefused(t *testing.T) {
	w := newContractWorld(t)
	w.exec(`insert into mesh.contract (service, file) values ('huge', to_json(repeat('x', 32 << 20)))`)
	push := func(service string) reply {
		f := shape.File{Service: service, Writers: []shape.Writer{writerOf[inCents]("order.placed")}}
		return w.ask("PUT", base+"/contracts/services/"+service, `{"file":`+string(f.Encode())+`}`)
	}
	if r := push("shop"); r.status != 409 || !strings.Contains(string(r.body), "contracts rm") {
		t.Errorf("got %s, want 409 with the remedy", r)
	}
	answer[client.ContractService](t, push("huge"))
}

func TestCheckDoubtsAnotherAggregateTypeForOrderedReaders(t *testing.T) {
	w := newContractWorld(t)
	ordered := readerOf[inCents]("loyalty", "order.placed")
	w.env.Handle(ordered, meshtest.Unordered(readerOf[inCents]("mail", "order.placed")))
	writer := writerOf[inCents]("order.placed")
	writer.AggregateType = "order"
	w.push(fileOf("shop", nil, writer))
	writer.AggregateType = "Order"
	w.awaitCheck(checking(fileOf("shop", nil, writer)), "cannot_tell",
		`order.placed: loyalty is ordered, but events of the aggregate types "order" and "Order" arrive in any order: keep the first`)
}

func TestCheckDoubtsHistoryThatAResetWouldDeliver(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	topic := mesh.Topic[inCents]{Type: "order.placed", AggregateType: "order"}
	w.env.Handle(outbox.OnReset(outbox.New(w.env.Pool), "loyalty", func(context.Context, pgx.Tx) error { return nil }),
		outbox.Handle(outbox.New(w.env.Pool), topic.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[inCents]) error { return nil }))
	w.exec(`select mesh.publish('order.placed', 'order', 'O-1', '{"cents":1}')`)
	w.env.AwaitCount(outbox.StatusDispatched, 1)
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed")))
	w.awaitCheck(reading(readerOf[inAmount]("loyalty", "order.placed")), "cannot_tell", `order.placed: loyalty reads "amount" (integer), which the payload lacks, `+
		"and a reset of its read model would deliver these events again: keep reading their form [1 in shop]")
}

func TestCheckTriesTheWholeLogWhenADeployAddsOnReset(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	topic := mesh.Topic[inAmount]{Type: "order.placed", AggregateType: "order"}
	reader := outbox.Handle(outbox.New(w.env.Pool), topic.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[inAmount]) error { return nil })
	w.env.Handle(reader)
	w.exec(`select mesh.publish('order.placed', 'order', 'O-1', '{"amount":1}') from generate_series(1, 130)`)
	w.env.AwaitCount(outbox.StatusDispatched, 130)
	w.exec(`update mesh.topic_event set payload = '{"cents":1}' where ordinal = 25`) // an earlier version has handled this form
	w.push(fileOf("shop", nil, writerOf[inBoth]("order.placed")))
	file := fileOf("points", []mesh.Subscription{reader})
	w.awaitCheck(checking(file), "safe")
	file.Readers[0].Reset = true
	w.awaitCheck(checking(file), "cannot_tell", `order.placed: loyalty reads "amount" (integer), which the payload lacks, `+
		"and a reset of its read model would deliver these events again: keep reading their form [1 in shop]")
}

func TestDroppedTypeIsListedOnce(t *testing.T) {
	w := newContractWorld(t)
	w.env.Handle(readerOf[inCents]("loyalty", "order.placed"))
	kept := writerOf[inCents]("order.paid")
	deployed := fileOf("shop", nil, kept, writerOf[inCents]("order.placed"))
	w.push(deployed)
	request := checking(fileOf("shop", nil, kept))
	request.Base = deployed.Encode()
	w.awaitCheck(request, "breaks", "order.placed: loyalty handles this type, which would no longer be written")
}

//test:slow
func TestCheckDoubtsAHandlerThatTakesOnlyWrittenEventsOfAPublishedType(t *testing.T) {
	w := newContractWorld(t)
	w.env.Relay(outbox.RelayConfig{})
	handler, topic := handlerOf[inCents]("loyalty", "order.placed"), writerOf[inCents]("order.placed")
	w.env.Handle(handler)
	const remedy = ": if it should get them, make its handler with the topic's Subscriber"
	w.push(fileOf("shop", nil, writtenFor[inCents]("loyalty", "order.placed")))
	w.awaitCheck(checking(fileOf("shop", nil, topic)), "cannot_tell", "order.placed: loyalty takes only written events, and would get no published ones"+remedy)

	w.push(fileOf("shop", nil, topic))
	w.awaitCheck(reading(handler), "safe") // the topic may be written with For
	w.exec(`select mesh.publish('order.placed', 'order', 'O-1', '{"cents":1}')`)
	w.awaitCheck(reading(handler), "cannot_tell", "order.placed: loyalty takes only written events, and gets none of the published ones"+remedy)
	w.awaitCheck(reading(readerOf[inCents]("loyalty", "order.placed")), "safe")
	w.deliver(`{"cents":1}`)
	w.awaitCheck(reading(handler), "safe")
}
