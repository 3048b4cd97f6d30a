//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func ordering[S any](w contractWorld, steps ...flow.Step[S]) flow.Runner[S, pgx.Tx] {
	return flow.New(outbox.New(w.env.Pool), flow.Definition[S]{Name: "order", Steps: steps})
}

// flowFile returns the file of a service that runs one definition.
func flowFile[S any](r flow.Runner[S, pgx.Tx]) shape.File {
	f := fileOf("orders", []mesh.Subscription{r.Subscription()})
	data := slices.IndexFunc(f.Readers, func(r shape.Reader) bool { return r.Type == shape.FlowData })
	f.Flows = append(f.Flows, f.Readers[data])
	f.Readers = slices.Delete(f.Readers, data, data+1)
	return f
}

func startFlow[S any](w contractWorld, r flow.Runner[S, pgx.Tx], data S) flowstore.Row {
	w.t.Helper()
	w.must(outbox.New(w.env.Pool).InTx(w.t.Context(), func(_ context.Context, tx pgx.Tx) error { return r.Start(w.t.Context(), tx, "O-1", data) }))
	page, _, err := flowstore.Store{DB: w.env.Pool}.List(w.t.Context(), flowstore.Filter{}, 1, "")
	w.must(err)
	return page[0]
}

func asking[R any](requestType string) flow.Step[inCents] {
	return flow.Ask(flow.Request[struct{}, R]{Consumer: "bank", Type: requestType}, func(inCents) struct{} { return struct{}{} }).Apply(func(*inCents, R) {})
}

func TestRepliesThatWaitAreTried(t *testing.T) {
	w := newContractWorld(t)
	bank := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.env.NC)
	serve(t, bank, outboxNamed("bank"))
	w.deploy(handlerOf[struct{}]("bank", "quote"), handlerOf[struct{}]("bank", "charge"))
	quote, charge := writtenFor[inBoth]("bank", "quote"), writtenFor[inBoth]("bank", "charge")
	quote.Reply = true
	charge.Reply = true
	w.push(fileOf("bank", nil, quote, charge))
	old := ordering(w, asking[inCents]("quote"), asking[inCents]("charge"))
	w.push(flowFile(old))
	key := startFlow(w, old, inCents{1}).Steps[0].Key
	reply := func(env *meshtest.Env, payload string) {
		env.Write(mesh.Event{Consumer: "flow-order", Type: flowstate.TypeReplied, AggregateType: "order", AggregateID: "O-1",
			Payload: []byte(payload), Headers: map[string]string{flowstate.HeaderKey: key}})
	}
	w.deploy(old.Subscription())
	renamed := checking(flowFile(ordering(w, asking[inAmount]("quote"), asking[inAmount]("charge"))))

	reply(w.env, `{"cents":1,"amount":1}`)
	reply(bank, `{"cents":1,"amount":1}`)
	w.awaitCheck(renamed, "safe")

	const lacks = `flow-order reads "amount" (integer), which the payload lacks`
	reply(w.env, `{"cents":1}`)
	w.awaitCheck(renamed, "breaks", "the reply to quote: "+lacks+" [1 in shop]")

	w.exec(`update mesh.outbox set status = 'dispatched' where consumer = 'flow-order'`)
	reply(bank, `{"cents":1}`)
	const doubt = lacks + ", but that reply may answer another step [1 in bank]"
	w.awaitCheck(renamed, "cannot_tell", "the reply to charge: "+doubt, "the reply to quote: "+doubt)
}

func TestStepsThatOpenFlowsNeedCannotBeRemoved(t *testing.T) {
	w := newContractWorld(t)
	sleep := func(name string) flow.Step[inCents] { return flow.Sleep[inCents](time.Hour).Named(name) }
	passed := flow.Sleep[inCents](time.Hour).Named("passed").If(func(inCents) bool { return false })
	paid, declined := flow.Await[inCents](mesh.Topic[inCents]{Type: "paid"}), flow.Await[inCents](mesh.Topic[inCents]{Type: "declined"})
	old := ordering(w, passed, sleep("now"), sleep("later"), paid.Or(declined), flow.NoReturn[inCents]())
	w.deploy(old.Subscription())
	w.push(flowFile(old))
	id := startFlow(w, old, inCents{1}).ID

	w.awaitCheck(checking(flowFile(ordering(w, sleep("added"), paid.Or(declined), sleep("later")))), "safe")
	const lacks, stalls = `open flows: flow-order would lack `, `, at which they would stall [1 in shop]`
	renamed := flowFile(ordering(w, sleep("renamed"), paid.Or(declined)))
	w.awaitCheck(checking(renamed), "breaks", lacks+`the step "later"`+stalls)
	w.awaitCheck(checking(flowFile(ordering(w, sleep("later"), paid))), "breaks", lacks+`the event "declined" of the step "paid"`+stalls)
	without := checking(fileOf("orders", nil, writerOf[inCents]("order.placed")))
	const gone = "open flows: flow-order would no longer run them: keep the definition until they have finished [1 in shop]"
	w.awaitCheck(without, "breaks", gone)

	var file map[string]any // a file whose flows list no steps
	w.must(json.Unmarshal(renamed.Encode(), &file))
	delete(file["flows"].([]any)[0].(map[string]any), "steps")
	stepless, _ := json.Marshal(file)
	if check := w.awaitCheck(client.ContractCheckRequest{File: stepless}, "safe"); !strings.Contains(strings.Join(check.LeftOut, ""), "the steps of flow-order") {
		t.Errorf("got %q, want the steps to be left out", check.LeftOut)
	}

	_, err := flowstore.Store{DB: w.env.Pool}.Act(t.Context(), id, flowstore.Action{Name: flowstate.ActionUndo})
	w.must(err)
	w.awaitCheck(checking(renamed), "safe")
	w.awaitCheck(without, "breaks", gone)
	moved := flowFile(old)
	moved.Service = "checkout"
	w.push(moved)
	w.awaitCheck(without, "safe")
}

func TestDataOfOpenFlowsIsTried(t *testing.T) {
	type retyped struct {
		Cents string `json:"cents"`
	}
	w := newContractWorld(t)
	startFlow(w, ordering(w, flow.Sleep[inCents](time.Hour)), inCents{1})
	w.awaitCheck(checking(flowFile(ordering(w, flow.Sleep[inBoth](time.Hour)))), "safe")
	const data = "the data of open flows: flow-order "
	w.awaitCheck(checking(flowFile(ordering(w, flow.Sleep[retyped](time.Hour)))), "breaks", data+`reads "cents" (string), which is stored as number [1 in shop]`)
	const lacks = data + `lacks the stored "cents", and reads "amount", which is not stored`
	renamed := ordering(w, flow.Sleep[inAmount](time.Hour))
	w.awaitCheck(checking(flowFile(renamed)), "breaks", lacks+" [1 in shop]")
	renamed.Definition.Convert = func(json.RawMessage) (inAmount, error) { return inAmount{}, nil }
	w.awaitCheck(checking(flowFile(renamed)), "cannot_tell", lacks+", and leaves that to its Convert [1 in shop]")
}

func TestVersionsOfOpenFlowsAreCompared(t *testing.T) {
	w := newContractWorld(t)
	first := ordering(w, flow.Sleep[inCents](time.Hour))
	first.Definition.Version = 1
	startFlow(w, first, inCents{1})
	const data = "the data of open flows: flow-order "
	next := ordering(w, flow.Sleep[inAmount](time.Hour))
	w.awaitCheck(checking(flowFile(next)), "breaks", data+"has version 0, so flows of version 1 would wait for newer code [1 in shop]")
	next.Definition.Version = 1
	w.awaitCheck(checking(flowFile(next)), "cannot_tell",
		data+`lacks the stored "cents", and reads "amount", which is not stored: if that field was renamed, raise the Version [1 in shop]`)
	next.Definition.Version = 2
	w.awaitCheck(checking(flowFile(next)), "breaks", data+"has no Upgrade from version 1 to 2, so they would stall [1 in shop]")
	next.Definition.Upgrade = func(int, json.RawMessage) (inAmount, error) { return inAmount{}, nil }
	w.awaitCheck(checking(flowFile(next)), "safe")
}

func TestRequestOfOpenFlowsCanBeReplaced(t *testing.T) {
	w := newContractWorld(t)
	w.deploy(handlerOf[struct{}]("bank", "charge"), handlerOf[struct{}]("bank", "charge.v2"))
	first, second := writtenFor[struct{}]("bank", "charge"), writtenFor[struct{}]("bank", "charge.v2")
	first.Reply = true
	second.Reply = true
	w.push(fileOf("bank", nil, first, second))
	next := asking[struct{}]("charge.v2").(flow.AskStep[inCents, struct{}, struct{}])
	versioned := func(step flow.Step[inCents]) flow.Runner[inCents, pgx.Tx] {
		r := ordering(w, step)
		r.Definition.Version = 1
		return r
	}
	old := versioned(asking[struct{}]("charge"))
	w.push(flowFile(old))
	startFlow(w, old, inCents{1})
	w.awaitCheck(checking(flowFile(versioned(next.Replaces(asking[struct{}]("charge"))))), "safe")
	w.awaitCheck(checking(flowFile(versioned(next.Named("charge")))), "breaks",
		"charge: bank handles this type, which would no longer be written",
		`open flows: flow-order would lack the request "charge" of the step "charge" (keep it with Replaces), at which they would stall [1 in shop]`)
}

func TestRenameThatOnlyLateMayReadIsAWarning(t *testing.T) {
	w := newContractWorld(t)
	paying := ordering(w, flow.Await[inCents](mesh.Topic[inCents]{Type: "paid"}))
	paying.Late = func(context.Context, pgx.Tx, flow.Flow[inCents], flow.Late) error { return nil }
	withoutLate := ordering(w, flow.Await[inCents](mesh.Topic[inCents]{Type: "paid"}))
	withoutLate.Definition.Name = "other"
	w.deploy(paying.Subscription())
	w.deploy(withoutLate.Subscription())
	w.push(fileOf("bank", nil, writerOf[inCents]("paid")))
	wantWarnings := func(f shape.File, want ...string) {
		t.Helper()
		var got []string
		for _, warning := range w.awaitCheck(checking(f), "safe").Warnings {
			got = append(got, warning.Detail)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got the warnings %q, want %q", got, want)
		}
	}
	wantWarnings(fileOf("bank", nil, writerOf[inBoth]("paid")))
	wantWarnings(fileOf("bank", nil, writerOf[inAmount]("paid")),
		`paid: flow-order reads "cents" (integer), which would no longer be written, if its Late decodes the event`)

	renamed := ordering(w, flow.Await[inCents](mesh.Topic[inAmount]{Type: "paid"}))
	renamed.Late = paying.Late
	wantWarnings(flowFile(renamed), `paid: flow-order reads "amount" (integer), which is not written, if its Late decodes the event`)
}

//test:slow
func TestMoreOpenFlowsThanAreTriedCannotTell(t *testing.T) {
	w := newContractWorld(t)
	pgtest.Fill(t, w.env.Pool, 100_001, `insert into mesh.flow (id, definition, aggregate_id, trace_id, state, step, since, data, progress, history)
		select lpad(to_hex(n), 32, '0')::uuid, 'order', n, '', 'running', '', now(), '{}', '{}', '[]' from generate_series($1::int, $2::int) n`)
	w.awaitCheck(checking(flowFile(ordering(w, flow.Sleep[inCents](time.Hour)))), "cannot_tell",
		"the data of open flows: flow-order has more open flows than the 100000 that were tried")
}

func TestSecondStepOfATypeNeedsBothNamesWhileFlowsAreOpen(t *testing.T) {
	w := newContractWorld(t)
	paid := flow.Await[inCents](mesh.Topic[inCents]{Type: "paid"})
	startFlow(w, ordering(w, paid), inCents{1})
	w.awaitCheck(checking(flowFile(ordering(w, paid.Named("deposit"), paid.Named("paid")))), "safe")
	w.awaitCheck(checking(flowFile(ordering(w, paid, paid.Named("balance")))), "cannot_tell",
		`open flows: flow-order would lack Named("paid") on the older of two steps of that type, and they stall unless they recognize their own [1 in shop]`)
	w.awaitCheck(checking(flowFile(ordering(w, paid.Named("deposit"), paid))), "breaks",
		`open flows: flow-order would lack Named("paid") on the older of two steps of that type, at which they would stall [1 in shop]`)
}
