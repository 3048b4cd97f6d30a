//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMapShowsWritersAndHandlersOfAllOutboxes(t *testing.T) {
	t.Parallel()
	shop := meshtest.New(t)
	billing := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC)
	handle := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	refuse := func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no such mailbox"))
	}
	shop.Handle(
		mesh.Handle(mesh.Topic[[]byte]{Type: "order.placed", Codec: mesh.Raw}.Subscriber("billing-invoices", mesh.FromOldest), handle),
		mesh.Handle(mesh.RawRoute("mail", "invoice.sent"), refuse), mesh.Handle(mesh.RawRoute("mail", "user.created"), handle))
	for env, sql := range map[*meshtest.Env]string{
		shop:    `select mesh.publish('order.placed', 'order', 'O-1', '{}'), mesh.publish('order.viewed', 'order', 'O-1', '{}')`,
		billing: `select mesh.write('mail', 'invoice.sent', 'invoice', 'I-1', '{}'), mesh.write('archive', 'invoice.sent', 'invoice', 'I-1', '{}')`,
	} {
		env.Relay(outbox.RelayConfig{})
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	shop.AwaitCount(outbox.StatusDispatched, 1)
	billing.AwaitCount(outbox.StatusFailed, 1)
	s := serve(t, shop, func(cfg *admin.Config) { cfg.OutboxName = "shop" })
	serve(t, billing, func(cfg *admin.Config) { cfg.OutboxName = "billing" })

	read := func(query string) (text string) {
		var m client.MeshMap
		if r := s.ask("GET", base+"/map"+query, ""); r.status != 200 || json.Unmarshal(r.body, &m) != nil || !m.Complete {
			return r.String()
		}
		for _, ty := range m.Types {
			text += ty.EventType + ":"
			for _, w := range ty.Writers {
				text += fmt.Sprintf(" %s>%s %v", w.Service, w.Consumer, w.PerMinute)
			}
			for _, h := range ty.Handlers {
				text += fmt.Sprintf(" | %s %v, %d exhausted, idle %t", h.Service, h.PerMinute, h.Exhausted, h.Idle)
			}
			for _, u := range ty.Unhandled {
				text += " | " + strings.TrimSpace(u.Consumer+" "+string(u.Reason))
			}
			text += "\n"
		}
		return text
	}
	const (
		invoice = "invoice.sent: billing>archive 0.2 billing>mail 0.2 | mail 0.2, 1 exhausted, idle false | archive no_subscription\n"
		placed  = "order.placed: shop> 0.2 | billing 0.2, 0 exhausted, idle false\n"
		viewed  = "order.viewed: shop> 0.2 | no_subscriber\n"
		user    = "user.created: | mail 0, 0 exhausted, idle true\n"
	)
	for query, want := range map[string]string{
		"": invoice + placed + viewed + user, "?focus=billing": invoice + placed, "?search=ORDER": placed + viewed, "?flagged=true": invoice + viewed + user,
	} {
		var got string
		defer func() {
			if got != want {
				t.Errorf("map%s: got\n%s\nwant\n%s", query, got, want)
			}
		}()
		meshtest.Await(t, "the map", func() bool { got = read(query); return got == want })
	}
}
