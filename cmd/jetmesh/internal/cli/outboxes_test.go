//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestTextCoversAllOutboxesAndJSONOne(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	billing := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)), func(cfg *admin.Config) { cfg.OutboxName = "billing" })
	shop := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC), func(cfg *admin.Config) { cfg.OutboxName = "shop" })
	roles.As(shop.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	_, stopRelay := roles.As(billing.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	event := meshtest.Event("nobody")
	event.AggregateType = "order"
	event.AggregateID = "O-2"
	id := billing.Write(event)[0].Row.ID
	// says repeats a command, because an outbox may miss its two seconds on a loaded machine.
	says := func(line string, wantCode int, words ...string) {
		t.Helper()
		var last string
		defer func() { t.Logf("jetmesh %s\n%s", line, last) }()
		meshtest.Await(t, line+" to say "+strings.Join(words, ", "), func() bool {
			code, out, errs := runCommand(t, strings.Fields(line)...)
			last = out + errs
			for _, word := range words {
				if !strings.Contains(last, word) {
					return false
				}
			}
			return code == wantCode || wantCode < 0
		})
	}
	meshtest.Await(t, "two outboxes with relays", func() bool {
		_, out, _ := runCommand(t, "relays")
		return strings.Count(out, "\n") == 3 && !strings.Contains(out, "no a") && strings.Contains(out, "billing")
	})
	says("relays", 0, "shop", "billing")
	type relaysOfOne struct {
		client.RelayList
		OtherOutboxes []string
	}
	if relays := answers[relaysOfOne](shop, 0, "relays")[0]; len(relays.Items) != 1 || relays.Asked != nil || len(relays.OtherOutboxes) != 1 {
		t.Errorf("relays -o json: got %+v, want shop's relay alone, and billing's name", relays)
	}
	says("trace O-2", 0, "billing")
	says("trace O-2 -o json", 3, "give --outbox '*'")
	says("events ls --status pending", 0, "Outbox billing has matching events")
	says("events ls --outbox *", 0, id, "billing")
	says("events show "+id, 0, "The event is in outbox billing.", "O-2")
	says("events show -o json "+id, 0, `"outbox": "billing"`, "O-2")
	says("sagas flows --state dead", 0, "Other outboxes are not listed: give --outbox billing.")
	says("sagas ls", 0, "give --outbox billing.")
	says("overview", 0, "2 outboxes")

	direct := " --database-url " + shop.Pool.Config().ConnString() + " --nats-url " + roles.URL(mesh.RoleAdmin)
	says("erase order O-2 --yes"+direct, 0, "Other outboxes are not covered: billing.", "--all-outboxes")
	says("erase order O-2 --yes -o json"+direct, 0, "outboxesNotCovered", "billing")
	says("erase order O-2 --yes --outbox *", 2, "--all-outboxes")
	says("erase order O-2 --yes --all-outboxes", 6, "billing: nothing was erased", "erased in 1 of 2 outboxes")
	says("events skip "+id, 0, "The event is in outbox billing.", "skipped")
	says("erase order O-2 --yes --all-outboxes", 0, "billing", "done")
	says("erase orders O-2 --yes --all-outboxes", 0, "nothing found", `billing: nothing was found of "orders"`, "aggregate type order")
	says("erase orders O-2 --yes --all-outboxes -o json", 0, `"warnings"`, "aggregate type order")
	must(billing.Pool.Exec(t.Context(), `select mesh.write('nobody', 'a', 'permit', '21', '{}', headers => jsonb_build_object('tenant', t)) from unnest('{acme,bolt}'::text[]) t`))(t)
	says("erase permit 21 --yes --skip-unfinished --all-outboxes", 6, "billing: nothing was erased", `"acme", "bolt"`, "--tenant")
	says("erase permit 21 --yes --skip-unfinished --all-outboxes --tenant acme", 0, "billing", "done")
	says("erase permit 21 --dry-run --all-outboxes --tenant core", 0, `but some has "acme", "bolt"`)

	billing.Write(meshtest.Event("stray"), meshtest.Event("stray"))
	says("events skip --subscriber stray --status pending --yes", 0, "0 skipped", "Other outboxes are not covered: billing.")
	says("events skip --subscriber stray --status pending --dry-run --all-outboxes", 0, "billing: 2 events to skip", "shop: 0 events")
	says("events skip --subscriber stray --status pending --yes --all-outboxes", 0, "billing: job", "2 skipped")
	says("subs give-up stray --dry-run"+direct, 3, "Other outboxes are not covered: billing.")

	must(billing.Pool.Exec(t.Context(), `select mesh.publish('order.paid', 'order', 'O-3', '{}')`))(t)
	says("topics ls --nats-url "+roles.URL(mesh.RoleHandler), 0, "order.paid", "billing")
	says("topics retain order.paid 90d"+direct, 0, "in outbox shop is now 90d", "keep their own retention: billing")
	says("topics retain order.payd 91d --all-outboxes", 0, "Warning: ", "did you mean order.paid?")
	says("topics retain order.payd 91d"+direct, 0, "Warning: ", "did you mean order.paid?")
	says("topics retain order.payd 91d --all-outboxes --yes -o json", 0, `"warnings"`, "did you mean order.paid?")
	says("topics retain invoice.sent 91d --all-outboxes", 0, "is now 91d", "Warning: no outbox has reported")
	says("topics retain order.paid 91d --all-outboxes", 0, "in outbox billing is now 91d", "in outbox shop is now 91d")

	stopRelay()
	billing.Write(meshtest.Event("nobody"))
	says("doctor"+direct, -1, "Warnings and errors of 1 other outbox", "relay.lease billing")
	says("doctor --schema unmigrated"+direct, -1, "Warnings and errors of 2 outboxes of the mesh")
	says("doctor --outbox billing", -1, "relay.lease")
	says("outbox retire billing --yes", 5, "running admin server")
}

func TestAdminServerWithoutAPortAnswersItsPeers(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), o.NC)
	id := other.Write(meshtest.Event("mail"))[0].Row.ID
	clitest.ServeHere(t, other, "--roles", "admin", "--admin-listen", "none", "--outbox-name", "depot", "--nats-url", server.URL(), "--database-url", other.Pool.Config().ConnString())
	o.await(id, "events ls --outbox depot")
}
