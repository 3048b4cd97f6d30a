//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func tapCopy(id, consumer string) string { return taps.CopyID(uuid.MustParse(id), consumer).String() }

// awaitCopy waits until a tap's copy of an event has a status, and returns the copy's id.
func awaitCopy(t *testing.T, env *meshtest.Env, id, consumer, status string) string {
	t.Helper()
	copyID := tapCopy(id, consumer)
	meshtest.Await(t, "the copy for "+consumer+" to be "+status, func() bool {
		row, _, err := operator.DefaultSchema.Get(t.Context(), env.Pool, copyID)
		return err == nil && row.Status == status
	})
	return copyID
}

func keyedOrder(key string) mesh.Event {
	e := stepEvent("orders", "order.placed", "O-1")
	e.IdempotencyKey = key
	return e
}

func TestCopiesAreStepsOfTheirOriginal(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	refuse := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) })
	env.Handle(newWorkerMended().on("orders"), mesh.Tap("audit", refuse))
	as[struct{}](s, s.token, "POST", "/webhook-endpoints", `{"name":"acme","url":"https://hooks.invalid/in","secret":"0123456789","consumers":["orders"],"eventTypes":["other"]}`, 201)
	runEndpoints(t, env)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(keyedOrder("k-1"))[0].Row.ID
	copyID := awaitCopy(t, env, id, "audit-on-orders", outbox.StatusFailed)
	routed := awaitCopy(t, env, id, "webhook-router-on-orders", outbox.StatusDispatched)

	want := []string{"request exhausted", ".order.placed", "..audit-on-orders exhausted", "..orders handled"}
	for _, by := range []string{id, copyID, "k-1", "O-1"} {
		s.awaitTree("/trace/"+by+"/tree", want...)
	}
	s.awaitTree("/trace/"+routed+"/tree", append(slices.Clip(want), "..webhook-router-on-orders handled")...)
	for _, by := range []string{id, "k-1", "O-1"} {
		meshtest.Await(t, "the timeline of "+by+" to have the original and the tap's copy", func() bool {
			var got []string
			for _, it := range get[client.Trace](s, "/trace/"+by).Items {
				if it.Kind == "event" {
					got = append(got, fmt.Sprint(it.EventId, " ", it.Details["originalId"]))
				}
			}
			return slices.Equal(got, []string{id + " <nil>", copyID + " " + id})
		})
	}
	if got := get[client.EventDetail](s, "/events/"+copyID).OriginalId; got != id {
		t.Errorf("the copy names the original %q, want %s", got, id)
	}
	for query, want := range map[string][]string{"limit=2": {copyID, id}, "aggregateId=O-1": {copyID, id}, "consumer=webhook-router-on-orders": {routed}} {
		var got []string
		for _, e := range get[client.EventPage](s, "/events?"+query).Items {
			got = append(got, e.Id)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s lists %v, want %v", query, got, want)
		}
	}
	if routes := get[client.Traffic](s, "/traffic").Routes; len(routes) != 1 || routes[0].Consumer != "orders" {
		t.Errorf("got the routes %+v, want only that to orders", routes)
	}

	runStatements(t, env, `delete from mesh.outbox where id = '`+id+`'`)
	s.awaitTree("/trace/O-1/tree", want[:3]...)
}

func TestTeamOfATapReachesOnlyItsCopies(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	w := newWorker()
	env.Handle(w.on("orders"), mesh.Tap("audit", w.on("orders")))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(about("orders", "down"))[0].Row.ID
	copyID := awaitCopy(t, env, id, "audit-on-orders", outbox.StatusFailed)
	env.AwaitStatus(id, outbox.StatusFailed)
	token := s.newToken("auditors", "operator@audit-on-orders")
	if page := as[client.EventPage](s, token, "GET", "/events", "", 200); len(page.Items) != 1 || page.Items[0].Id != copyID {
		t.Errorf("got %+v, want only the copy", page.Items)
	}
	for _, request := range [][3]string{{"GET", "/events/" + id}, {"GET", "/trace/" + copyID}, {"GET", "/trace/" + copyID + "/tree"}, {"POST", "/events/" + id + "/skip", "{}"}} {
		as[struct{}](s, token, request[0], request[1], request[2], 403)
	}
	as[struct{}](s, token, "POST", "/events/"+copyID+"/skip", "{}", 200)
}

func TestCopyOfACommandNeedsThePermissionForCommands(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Handle(mesh.Tap("audit", newWorkerMended().on(command.BridgeConsumer)))
	env.Relay(outbox.RelayConfig{})
	e := about(command.BridgeConsumer, "O-1")
	e.Payload = []byte(`{"payload":"c2VjcmV0"}`)
	copyID := awaitCopy(t, env, env.Write(e)[0].Row.ID, taps.Consumer("audit", command.BridgeConsumer), outbox.StatusDispatched)
	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:event:view")
	if r := s.ask("GET", base+"/events/"+copyID, "", viewer); strings.Contains(string(r.body), "c2VjcmV0") || !strings.Contains(string(r.body), "outbox:compensation-command:view") {
		t.Errorf("got %s, want no payload, and the missing permission", r)
	}
}

func TestEditedCopyReachesOnlyItsTap(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	handled := make(chan mesh.Delivery[[]byte], 2)
	env.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if string(d.Payload) == "1" {
			return mesh.Permanent(errors.New("no"))
		}
		handled <- d
		return nil
	})))
	env.Relay(outbox.RelayConfig{})
	copyID := awaitCopy(t, env, env.Write(keyedOrder("k-1"))[0].Row.ID, "audit-on-orders", outbox.StatusFailed)
	edited := as[client.EventDetail](s, s.token, "POST", "/events/"+copyID+"/replace", `{"payload":2,"reason":"typo","idempotencyKey":"k-2"}`, 201)
	env.AwaitStatus(edited.Id, outbox.StatusDispatched)
	if d := <-handled; d.Consumer != "orders" || d.ID != edited.Id || d.IdempotencyKey != "k-2" || string(d.Payload) != "2" || edited.Consumer != "audit-on-orders" {
		t.Errorf("the tap got %+v from a row of %s; want the edited event of orders, with its new id and key", d, edited.Consumer)
	}
}

func TestErasureWaitsForACopyThatIsNotMadeYet(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	id := env.Write(keyedOrder("k-1"))[0].Row.ID
	runStatements(t, env, `update mesh.outbox set status = 'dispatched', published_at = now(), settled_at = now()`,
		`insert into mesh.tap (consumer, source, event_type, start_at, place) values ('audit-on-orders', 'orders', '*', now() - interval '1 h', 0)`)
	eraser := admin.Eraser{DB: env.Pool, Mesh: s.mesh(t), By: "ann", Reason: "asked"}
	report, err := eraser.Erase(t.Context(), "thing", "O-1")
	if !errors.Is(err, admin.ErrUnfinished) || !slices.Equal(report.WaitingFor, []string{"the taps and webhook endpoints of orders"}) {
		t.Fatalf("got %v with %+v, want a refusal for the taps", err, report)
	}

	// This transaction stands for a relay that has read the event before the erasure, and commits after it.
	copyID := tapCopy(id, "audit-on-orders")
	copier, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer copier.Rollback(context.Background())
	if _, err := copier.Exec(t.Context(), `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
		select $1, t.consumer, o.event_type, o.aggregate_type, o.aggregate_id, o.payload, o.content_type, o.trace_id,
			jsonb_build_object('`+taps.Header+`', concat_ws(' ', o.consumer, o.id, o.seq, o.idempotency_key)) from mesh.outbox o, mesh.tap t`, copyID); err != nil {
		t.Fatal(err)
	}
	eraser.SkipUnfinished = true
	erased := make(chan error, 1)
	go func() {
		_, err := eraser.Erase(t.Context(), "thing", "O-1")
		erased <- err
	}()
	meshtest.Await(t, "the original to be erased", func() bool {
		row, _ := env.Row(id)
		return row.ContentType == mesh.ErasedContentType
	})
	if err := errors.Join(copier.Commit(t.Context()), <-erased); err != nil {
		t.Fatal(err)
	}
	row, _ := env.Row(copyID)
	if seen := taps.Original(&row.Event); len(row.Payload) > 0 || row.Status != outbox.StatusSkipped || seen.ID != id || seen.IdempotencyKey != "" {
		t.Errorf("got %+v; want a skipped copy without a payload, whose header names the original without its key", row)
	}
}
