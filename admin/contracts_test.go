//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func readerOf[T any](consumer, eventType string) mesh.Subscription {
	return mesh.Handle(mesh.Topic[T]{Type: eventType}.Subscriber(consumer, mesh.FromNow), func(context.Context, mesh.Delivery[T]) error { return nil })
}

func writing(writers ...shape.Writer) client.ContractCheckRequest {
	return client.ContractCheckRequest{File: shape.File{Writers: writers}.Encode()}
}

func TestReadersCountUntilReplacedOrRemoved(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartFirstReleaseRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	m := operatorMesh(t, env)
	bucket := kv.Open(m.JetStream(), m.Names.FloorsBucket())
	awaitProcesses := func(n int) {
		meshtest.Await(t, "the processes", func() bool {
			list, err := roster.List(t.Context(), bucket, time.Now())
			return err == nil && len(list) == n
		})
	}
	s, service := serve(t, env), roles.As(env, mesh.RoleHandler)
	renamed := writing(writerOf[inAmount]("order.placed"))
	const cents = `order.placed: loyalty reads "cents" (integer), which would no longer be written`

	_, stopOld := service.Handle(readerOf[inCents]("loyalty", "order.placed"))
	s.awaitCheck(renamed, "breaks", cents)
	s.awaitCheck(writing(writerOf[struct {
		inCents
		inAmount
	}]("order.placed")), "safe")
	stopOld()
	s.awaitCheck(renamed, "breaks", cents)

	// During a deploy both versions count.
	_, stopOld = service.Handle(readerOf[inCents]("loyalty", "order.placed"))
	awaitProcesses(1)
	meshtest.Await(t, "the old version to pull", func() bool {
		sub, err := engine.Of(m).Registry.Subscription(t.Context(), "loyalty")
		return err == nil && sub.Durable != nil && sub.Durable.Waiting > 0
	})
	_, stopNew := service.Handle(readerOf[inAmount]("loyalty", "order.placed"))
	const amount = `order.placed: %s reads "amount" (integer), which would no longer be written`
	empty := writing(writerOf[struct{}]("order.placed"))
	s.awaitCheck(empty, "breaks", fmt.Sprintf(amount, "loyalty"), cents)
	stopOld()
	s.awaitCheck(renamed, "safe")
	stopNew()
	s.awaitCheck(empty, "breaks", fmt.Sprintf(amount, "loyalty"))

	if err := engine.Of(m).Registry.RenameSubscription(t.Context(), "loyalty", "points", true); err != nil {
		t.Fatal(err)
	}
	s.awaitCheck(empty, "breaks", fmt.Sprintf(amount, "points"))
	if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), "points", meshtype.RemoveOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	s.awaitCheck(empty, "safe")
	if left, err := readers.All(t.Context(), bucket); err != nil || len(left) > 0 {
		t.Errorf("got %v, %v after the removal, want no shapes", left, err)
	}
	if denied := slices.DeleteFunc(roles.Denied(), func(d string) bool { return !strings.HasPrefix(d, "handler") }); len(denied) > 0 {
		t.Errorf("got denials %q, want none", denied)
	}
	if audit := s.ask("GET", base+"/audit", ""); strings.Contains(string(audit.body), "Contracts") {
		t.Errorf("got %s, want no audit entry for a check", audit)
	}
}

func TestCheckCannotTellForUnknownReaders(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := operatorMesh(t, env)
	s, bucket := serve(t, env), kv.Open(m.JetStream(), m.Names.FloorsBucket())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	raw := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	upcast := readerOf[inCents]("upcast", "order.placed")
	upcast.Payloads.Upcast = func(_ string, payload []byte) ([]byte, error) { return payload, nil }
	codec := mesh.Topic[inCents]{Type: "order.placed", Codec: mesh.NewCodec("application/x-test+json", json.Marshal, json.Unmarshal)}
	env.Handle(upcast, mesh.Handle(mesh.Topic[[]byte]{Type: "order.placed", Codec: mesh.Raw}.Subscriber("raw", mesh.FromNow), raw), readerOf[inCents]("typed", "order.placed"),
		mesh.Handle(mesh.RawRoute("typed", mesh.AnyType), raw), mesh.Tap("audit", mesh.Handle(mesh.RawRoute("typed", mesh.AnyType), raw)), mesh.Handle(mesh.RawRoute("elsewhere", mesh.AnyType), raw),
		mesh.Handle(codec.For("codec"), func(context.Context, mesh.Delivery[inCents]) error { return nil }))
	// A process without stored shapes runs one subscription, and has stopped in another.
	must(engine.Of(m).Place(t.Context(), mesh.Handle(mesh.RawRoute("shapeless", "order.placed"), raw), mesh.Handle(mesh.RawRoute("stopped", "order.placed"), raw)))
	must(bucket.Set(t.Context(), floors.Process.Key("old"), roster.Process{SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{
		{Name: "shapeless", Routes: map[string][]string{"shapeless": {"order.placed"}}},
	}}))
	var owner string
	for _, e := range []endpoints.Endpoint{{Name: "partner", Consumers: []string{"typed"}}, {Name: "php", Consumers: []string{"php"}, Owner: true}} {
		e.Settings = webhook.Endpoint{URL: "https://partner.invalid/hook", Secrets: []webhook.Secret{{Value: "0123456789abcdef"}}}
		created, err := endpoints.NewRegistry(m).Create(t.Context(), e, "test")
		must(err)
		owner = endpoints.SubscriptionOf(created.ID)
	}
	_, err := env.Pool.Exec(t.Context(), `select mesh.write(c, 'order.placed', 'order', 'O-1', '{}') from unnest('{stopped,php}'::text[]) c`)
	must(err)
	want := []string{
		"order.placed: audit has a raw handler",
		"order.placed: codec uses a codec other than JSON",
		"order.placed: raw has a raw handler",
		"order.placed: shapeless runs in a process that has not stored its shapes",
		"order.placed: stopped has no running process, and no stored shapes",
		"order.placed: upcast converts payloads with Upcast",
		"order.placed: webhook endpoints pass payloads on to receivers with unknown shapes",
		"order.placed: " + owner + " is an HTTP owner",
	}
	slices.Sort(want)
	s.awaitCheck(writing(writerOf[inCents]("order.placed")), append([]string{"cannot_tell"}, want...)...)

	all := decoded[client.Contracts](s, "GET", "/contracts", "")
	if len(all.Types) != 1 || len(all.Types[0].Readers) != len(want)+1 || len(all.Shapes) != 1 {
		t.Errorf("got %+v, want one type with %d readers and one shape", all, len(want)+1)
	}
	if r := s.ask("POST", base+"/contracts/check", `{"file":{"version":99}}`); r.status != 422 || !r.names("file") {
		t.Errorf("got %s, want 422 for the file", r)
	}
}

func TestChangedReadersAreTriedOnStoredPayloadsOfEachOutbox(t *testing.T) {
	t.Parallel()
	shop := meshtest.New(t)
	depot := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC)
	s := serve(t, shop, outboxNamed("shop"), func(cfg *admin.Config) { cfg.HiddenFields = []string{"card"} })
	serve(t, depot, outboxNamed("depot"))
	for env, sql := range map[*meshtest.Env]string{
		shop: `select mesh.publish('order.placed', 'order', 'O-1', '{"cents":1,"amount":"s3cret"}');
			select mesh.publish('order.placed', 'order', 'O-2', '{"cents":1,"amount":1}') from generate_series(1, 150)`,
		depot: `select mesh.write('loyalty', 'order.placed', 'order', 'O-3', '{"cents":1,"card":{"s3cret":1}}'),
			mesh.write('loyalty', 'order.placed', 'parcel', 'P-1', '{"cents":1,"amount":1}'),
			mesh.write('loyalty', 'order.placed', 'person', 'erased', '{"amount":false}'), mesh.write('other', 'order.placed', 'order', 'O-4', '[]')`,
	} {
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := depot.Pool.Exec(t.Context(), `update mesh.outbox set payload = '', content_type = $1 where aggregate_id = 'erased'`, mesh.ErasedContentType); err != nil {
		t.Fatal(err)
	}
	shop.Relay(outbox.RelayConfig{})
	type changed struct {
		inCents
		inAmount
		Card struct{} `json:"card,omitzero"`
	}
	next := readerOf[changed]("loyalty", "order.placed")
	next.Payloads.RefuseUnknown = true
	check := s.awaitCheck(reading(next), "breaks",
		`order.placed: loyalty reads "amount" (integer), which the payload lacks [1 in depot]`,
		`order.placed: loyalty reads "card", a hidden field, whose values are not tried [1 in depot]`)
	var id string
	if err := shop.Pool.QueryRow(t.Context(), `select id from mesh.topic_event where aggregate_id = 'O-1'`).Scan(&id); err != nil {
		t.Fatal(err)
	}
	if text := fmt.Sprint(check); strings.Contains(text, "s3cret") || len(check.History) != 1 || !slices.Equal(check.History[0].EventIds, []string{id}) || check.Payloads != 122 {
		t.Errorf("got %s, want the id %s as history, 122 payloads and no value", text, id)
	}

	body, _ := json.Marshal(reading(next))
	blind := as[client.ContractCheck](s, s.newToken("blind", "outbox:subscription:view"), "POST", "/contracts/check", string(body), 200)
	if blind.Verdict != client.ContractCannotTell || blind.Payloads != 0 {
		t.Errorf("got %+v without the permission for events, want cannot_tell and no payloads", blind)
	}

	shop.Handle(next)
	if check := s.awaitCheck(reading(next), "safe"); check.ChangedReaders != 0 {
		t.Errorf("got %d changed readers once deployed, want none", check.ChangedReaders)
	}
}

func TestReadersThatNATSLostOrThatMovedAreNeverSafe(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := operatorMesh(t, env)
	s, bucket := serve(t, env), kv.Open(m.JetStream(), m.Names.FloorsBucket())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// The outbox has an event for a consumer of which NATS knows nothing.
	_, err := env.Pool.Exec(t.Context(), `select mesh.write('lost', 'order.lost', 'order', 'O-1', '{}')`)
	must(err)
	_, stop := env.Handle(readerOf[inCents]("loyalty", "order.placed"), readerOf[inCents]("mail", "order.paid"), readerOf[inCents]("sms", "order.sent"))
	all := writing(writerOf[inAmount]("order.placed"), writerOf[inAmount]("order.paid"), writerOf[inAmount]("order.sent"))
	const cents = ` reads "cents" (integer), which would no longer be written`
	s.awaitCheck(all, "breaks", "order.paid: mail"+cents, "order.placed: loyalty"+cents, "order.sent: sms"+cents)
	stop()
	s.awaitCheck(writing(writerOf[inAmount]("order.lost")), "cannot_tell",
		"order.lost: consumer lost gets this type, but has no subscription: NATS may have lost it")

	// The durable is lost, and the bucket is not.
	sub, err := engine.Of(m).Registry.Subscription(t.Context(), "loyalty")
	must(err)
	must(bucket.Set(t.Context(), sub.Durable.Name, meshtype.Checkpoint{Subscription: sub.Name, Kind: sub.Kind, Consumers: sub.Consumers}))
	must(m.JetStream().DeleteConsumer(t.Context(), m.Names.EventsStream(), sub.Durable.Name))
	s.awaitCheck(writing(writerOf[inAmount]("order.placed")), "breaks", "order.placed: loyalty"+cents)

	// A subscription has the consumer of another, as after a move, and has not run since.
	must(readers.Rename(t.Context(), bucket, "sms", "mail"))
	s.awaitCheck(writing(writerOf[inAmount]("order.paid")), "cannot_tell", "order.paid: mail has taken over a consumer, and has stored no shapes for it")

	raw := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	must(engine.Of(m).Place(t.Context(), mesh.Handle(mesh.RawRoute("flow-checkout", mesh.AnyType), raw)))
	reply := writerOf[inAmount]("stock.reserve")
	reply.Consumer = "stock"
	reply.Reply = true
	s.awaitCheck(writing(reply), "cannot_tell", "the reply to stock.reserve: flow-checkout has no running process, and no stored shapes")
}

func TestCheckSeesDroppedTypesOwnReadersAndEndpointsWithoutEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Handle(readerOf[inCents]("loyalty", "order.placed"))
	renamed := writing(writerOf[inCents]("order.made"))
	renamed.Base = writing(writerOf[inCents]("order.placed")).File
	s.awaitCheck(renamed, "breaks", "order.placed: loyalty handles this type, which would no longer be written")

	own, _ := engine.Shapes(readerOf[inCents]("books", "order.paid"))
	file := shape.File{Writers: []shape.Writer{writerOf[inAmount]("order.paid")}, Readers: own}
	s.awaitCheck(client.ContractCheckRequest{File: file.Encode()}, "breaks", `order.paid: books reads "cents" (integer), which is not written`)

	e := endpoints.Endpoint{Name: "partner", Consumers: []string{"parcels"}, Types: []string{"parcel.*"}}
	e.Settings = webhook.Endpoint{URL: "https://partner.invalid/hook", Secrets: []webhook.Secret{{Value: "0123456789abcdef"}}}
	if _, err := endpoints.NewRegistry(operatorMesh(t, env)).Create(t.Context(), e, "test"); err != nil {
		t.Fatal(err)
	}
	s.awaitCheck(writing(writerOf[inCents]("parcel.lost"), writerOf[inCents]("order.placed")), "cannot_tell",
		"parcel.lost: webhook endpoints pass payloads on to receivers with unknown shapes")
}
