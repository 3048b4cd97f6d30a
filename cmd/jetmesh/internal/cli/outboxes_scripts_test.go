//go:build full

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// threeOutboxes returns outboxes without relays. Commands ask shop's admin server.
func threeOutboxes(t *testing.T) (shop, billing, stock *operatedMesh) {
	named := func(name string) func(*admin.Config) { return func(cfg *admin.Config) { cfg.OutboxName = name } }
	billing = operated(t, named("billing"))
	stock = operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC), named("stock"))
	shop = operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC), named("shop"))
	meshtest.Await(t, "shop to know the others", func() bool {
		_, _, errs := runCommand(t, "events", "skip", "--subscriber", "nobody", "--dry-run")
		return strings.Contains(errs, "billing, stock")
	})
	return shop, billing, stock
}

func TestJSONNamesTheOutboxesThatItLeavesOut(t *testing.T) {
	t.Parallel()
	shop, _, _ := threeOutboxes(t)
	id := shop.Write(meshtest.Event("mail"), meshtest.Event("mail"))[0].Row.ID
	for _, line := range []string{
		"events replay --subscriber fix --yes", "events ls", "events ls --all --limit 1", "published ls", "scheduled ls", "recurring ls",
		"sagas ls", "sagas flows", "overview", "relays", "trace " + id, "trace --tree " + id,
	} {
		var got struct{ OtherOutboxes []string }
		out := shop.expect(exitOK, "", "", line+" -o json")
		if err := json.Unmarshal([]byte(out), &got); err != nil || !slices.Equal(got.OtherOutboxes, []string{"billing", "stock"}) {
			t.Errorf("%s: got %v, %v; want billing and stock", line, got, err)
		}
	}
	if out := shop.expect(exitOK, "", "", "events ls -o json --outbox shop"); strings.Contains(out, "otherOutboxes") {
		t.Errorf("got %s; want no remark on a chosen outbox", out)
	}
}

func TestActionInAllOutboxesReportsRefusals(t *testing.T) {
	t.Parallel()
	shop, billing, stock := threeOutboxes(t)
	id := billing.Write(meshtest.Event("mail"))[0].Row.ID
	shop.expect(exitOK, "", "", "events skip --outbox billing "+id)
	shop.expect(exitOK, "", "", "events replace --outbox billing --payload {} --reason typo "+id) // the original cannot be replayed
	const replay = "events replay --subscriber mail --status skipped --yes "
	shop.expect(5, id, "", replay+"--outbox billing")
	shop.expect(5, id, "none of 1 event can be replayed", replay+"--all-outboxes")
	shop.expect(5, id, "none of 1 event can be replayed", replay+"--all-outboxes -o json")
	shop.expect(exitOK, id, "", replay+"--all-outboxes --dry-run")

	shop.expect(exitOK, "", "", "events skip --outbox stock "+stock.Write(meshtest.Event("mail"))[0].Row.ID)
	shop.expect(6, id, "not finished in outbox billing", replay+"--all-outboxes")
}

func TestRecurringEventIsFoundInItsOutbox(t *testing.T) {
	t.Parallel()
	shop, billing, stock := threeOutboxes(t)
	declare := func(o *operatedMesh, name string) {
		must(o.Pool.Exec(t.Context(), `select mesh.recur($1, null, 'a', 'a', '1', '1', cron => '0 3 * * *')`, name))(t)
	}
	declare(billing, "invoices")
	declare(billing, "cleanup")
	declare(stock, "cleanup")
	declare(shop, "digest")
	shop.expect(exitOK, "invoices is paused", "is in outbox billing", "recurring pause invoices")
	out := shop.expect(exitOK, `"outbox": "billing"`, "", "recurring resume invoices digest -o json")
	if strings.Count(out, `"outbox"`) != 1 {
		t.Errorf("got %s; want an outbox for invoices alone", out)
	}
	shop.expect(exitOK, `"outbox": "billing"`, "", "recurring show invoices -o json")
	shop.expect(3, "", "give --outbox billing or stock", "recurring pause cleanup")
	shop.expect(3, "", "No other outbox has it", "recurring pause nothing")
	shop.expect(3, "", "give --outbox billing", "recurring rm invoices")
}

func TestRecordIsNotCalledMissingWhileAnOutboxDoesNotAnswer(t *testing.T) {
	t.Parallel()
	shop := operated(t)
	billing := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC) // has no admin server
	billing.Relay(outbox.RelayConfig{})
	id := billing.Write(meshtest.Event("mail"))[0].Row.ID
	shop.await("otherOutboxes", "events ls -o json")
	for _, line := range []string{"events show " + id, "events replay " + id, "events wait " + id, "recurring pause invoices"} {
		shop.expect(7, "", "Another outbox may have it", line)
	}
}

//test:slow
func TestTenantsReplayAccountsForEveryOutbox(t *testing.T) {
	t.Parallel()
	billing := operated(t, func(cfg *admin.Config) { cfg.OutboxName = "billing" })
	shop := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC), func(cfg *admin.Config) { cfg.Webhooks = reachesLoopback })
	var replays []string // each has its own endpoint, because no process sends the replayed events
	for range 3 {
		id, _ := shop.createHook("--url http://127.0.0.1 --subscriber orders --tenant acme --type order.created")
		replays = append(replays, "webhooks resend "+id+" --since 1h --yes")
	}
	for _, o := range []*operatedMesh{shop, billing} {
		o.Relay(outbox.RelayConfig{})
		e := meshtest.Event("orders")
		e.Headers = map[string]string{"tenant": "acme"}
		o.AwaitStatus(o.Write(e)[0].Row.ID, outbox.StatusDispatched)
	}
	_, token, err := shop.admin.Service.Tokens.CreateForTenant(t.Context(), "acme", admin.Tenant{Name: "acme", Consumers: []string{"orders"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	setVariable(t, "JETMESH_TOKEN", token)
	replay := replays[0]
	shop.await("2 events would be", replay+" --dry-run")
	if code, out, errs := runCommand(t, strings.Fields(replay)...); code != exitOK || !strings.Contains(out, "2 replayed") {
		t.Errorf("got code %d, %q, %q; want 2 replayed", code, out, errs)
	}

	meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC).Relay(outbox.RelayConfig{}) // an outbox without an admin server
	shop.await(`"incomplete": true`, replay+" --dry-run -o json")
	code, out, errs := runCommand(t, strings.Fields(replays[1])...)
	flags := regexp.MustCompile(`--since \S+ --idempotency-key \S+`).FindString(strings.Join(strings.Fields(errs), " "))
	if code != 6 || !strings.Contains(out, "2 replayed") || !strings.Contains(errs, "incomplete") || flags == "" {
		t.Fatalf("got code %d, %q, %q; want 2 replayed, incomplete, and the flags for a repeat", code, out, errs)
	}
	shop.expect(6, strings.Fields(out)[1], "incomplete", strings.Replace(replays[1], "--since 1h", flags, 1)) // the same job
	shop.expect(6, `"incomplete": true`, "incomplete", replays[2]+" -o json")
	shop.expect(exitOK, "2 events would be", "incomplete", replay+" --dry-run")
}

func TestTenantIsNotToldToCreateAToken(t *testing.T) {
	t.Parallel()
	o := operated(t)
	_, token, err := o.admin.Service.Tokens.CreateForTenant(t.Context(), "acme", admin.Tenant{Name: "acme"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	setVariable(t, "JETMESH_TOKEN", token)
	o.await("", "webhooks ls")
	for _, token := range []string{token, "mesh_unknown", ""} {
		setVariable(t, "JETMESH_TOKEN", token)
		if _, _, errs := runCommand(t, "events", "ls"); !strings.Contains(errs, "operator") || strings.Contains(errs, "create") {
			t.Errorf("got %q; want the advice to ask an operator", errs)
		}
	}
}

func TestDeadLettersOfOneOutbox(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	start := func(name string, env *meshtest.Env) *operatedMesh {
		env.Relay(outbox.RelayConfig{})
		env.AwaitSource()
		return operatedOn(t, env, func(cfg *admin.Config) { cfg.OutboxName = name })
	}
	billing := start("billing", meshtest.New(t))
	shop := start("shop", meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC))
	shop.Handle(mesh.Handle(mesh.RawRoute("pay", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("refused"))
	}))
	shop.Write(meshtest.Event("pay"))
	billing.Write(meshtest.Event("pay"), meshtest.Event("pay"))
	shop.AwaitCount(outbox.StatusFailed, 1)
	billing.AwaitCount(outbox.StatusFailed, 2)
	meshtest.Await(t, "billing to answer", func() bool {
		code, _, _ := runCommand(t, "dead", "ls", "--outbox", "billing")
		return code == exitOK
	})
	for flag, want := range map[string]int{"": 3, " --outbox shop": 1, " --outbox billing": 2} {
		if got := answers[client.DeadLetterPage](shop, exitOK, "dead ls"+flag)[0].Items; len(got) != want {
			t.Errorf("dead ls%s: got %d letters, want %d", flag, len(got), want)
		}
		if got := strings.Count(shop.expect(exitOK, "", "", "dead ls --export jsonl"+flag), "\n"); got != want {
			t.Errorf("dead ls --export%s: got %d letters, want %d", flag, got, want)
		}
		for _, verb := range []string{"replay", "discard"} {
			if got := answers[client.BatchPreview](shop, exitOK, "dead "+verb+" --consumer pay --dry-run"+flag)[0].Count; got != want {
				t.Errorf("dead %s%s: counted %d, want %d", verb, flag, got, want)
			}
		}
	}
}
