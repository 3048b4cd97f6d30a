//go:build full

package cli

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// awaitScreen runs a command on a terminal until it shows all the texts, and returns what onScreen does.
func awaitScreen(t *testing.T, line string, texts ...string) (shown string) {
	t.Helper()
	meshtest.Await(t, line+" to show "+strings.Join(texts, " and "), func() bool {
		shown = onScreen(t, line)
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(shown, text) })
	})
	return shown
}

// operatedDirectly also returns the flags that make a command connect to the servers.
func operatedDirectly(t *testing.T) (o *operatedMesh, direct string) {
	server, nc := natstest.Start(t)
	o = operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	return o, " --nats-url " + server.URL()
}

func (o *operatedMesh) runService(name string, handle func(context.Context, mesh.Delivery[[]byte]) error, consumers ...string) (stop func()) {
	m := must(mesh.New(o.NC, mesh.Config{Service: name, Instance: name + "-1", Logger: o.Log}))(o.t)
	for _, consumer := range consumers {
		m.Handle(meshtest.Unordered(mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), handle)))
	}
	stop = o.Run(name, engine.Of(m).Run)
	for _, consumer := range consumers {
		o.await(consumer, "subs ls")
	}
	return stop
}

func TestBadImportIsDroppedBeforeItRuns(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	var runs atomic.Int64
	o.runService("shop", func(context.Context, mesh.Delivery[[]byte]) error { runs.Add(1); return nil }, "mail")
	o.expect(exitOK, "is paused", "", "subs pause mail --until 1h")
	id := o.Write(slices.Repeat([]mesh.Event{meshtest.Event("mail")}, 50)...)[0].Row.ID
	o.AwaitCount(outbox.StatusDispatching, 50)

	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show mail"+flags, "service shop", "events 50 waiting, 0 running", "jetmesh events ls --subscriber mail --status waiting", "process shop-1, jetmesh ")
		awaitScreen(t, "subs ls"+flags, "Service shop: process shop-1", "mail paused 50 0")
	}
	const why = "The subscriber mail is paused by ann until"
	awaitScreen(t, "events ls --subscriber mail --status waiting", "50 waiting at mail: "+why)
	awaitScreen(t, "events show "+id, "status waiting why "+why)
	awaitScreen(t, "trace "+id, "handler mail waiting", why)
	awaitScreen(t, "overview", "Events: 50 waiting")
	if out := o.expect(exitOK, " dispatching ", "", "events ls --status waiting"); strings.Contains(out, "paused") || strings.Contains(out, "WHY") {
		t.Errorf("a pipe gets more than it did:\n%s", out)
	}

	const remedy = " 50 waiting events. To select all that wait:\n    jetmesh events skip --status waiting --reason 'bad import' --subscriber mail\n"
	o.expect(exitOK, "0 skipped", "--status pending leaves out"+remedy, "events skip --status pending --subscriber mail --yes --token "+o.token("*"), "--reason", "bad import")
	o.expect(exitOK, "0 skipped", "Without --status, this leaves out"+remedy, "events skip --subscriber mail --yes", "--reason", "bad import")
	o.expect(exitOK, "50 skipped", "", "events skip --status waiting --subscriber mail --yes")
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show mail"+flags, "events 0 waiting, 0 running, 0 retrying, 0 exhausted, 50 skipped")
	}
	o.expect(exitOK, "was resumed", "", "subs resume mail")
	o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	o.await("0 pending, 0 unacked", "subs show mail"+direct)
	if n := runs.Load(); n != 1 {
		t.Errorf("the handler ran %d times, want only for the event after the import", n)
	}
}

func TestViewsSayWhichHandlerRunsAndWhere(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	release := make(chan struct{})
	defer close(release)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-release; return nil })
	sub.Timeout = time.Hour // one run lasts through all views
	m := must(mesh.New(o.NC, mesh.Config{Service: "shop", Instance: "shop-1", Logger: o.Log}))(t)
	m.Handle(sub)
	o.Run("shop", engine.Of(m).Run)
	o.await("mail", "subs ls")
	e := meshtest.Event("mail")
	e.AggregateType, e.AggregateID = "customer", "ann@example.com"
	id := o.Write(e)[0].Row.ID
	const where = "in process shop-1, attempt 1"
	awaitScreen(t, "events ls --status running", id, "1 running at mail: It has been running for ", where)
	awaitScreen(t, "events show "+id, "status running running for ", where)
	for _, given := range []string{"ann@example.com", "customer/ann@example.com"} {
		awaitScreen(t, "trace "+given, given+" is running at mail", ": running STEP", where)
	}
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs ls"+flags, "mail healthy 0 1", "running longest", id+" shop-1")
		awaitScreen(t, "subs show mail"+flags, "0 waiting, 1 running", id+" for ", where)
	}
	awaitScreen(t, "map", " shop ")
}

func TestStoppedServiceIsOneProblemOnATerminal(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	stop := o.runService("shop", func(context.Context, mesh.Delivery[[]byte]) error { return nil }, "mail", "stock", "idle")
	stop()
	o.Write(meshtest.Event("mail"), meshtest.Event("stock"))
	const evidence = "shop is not running: 2 events waiting for mail and stock"
	for _, line := range []string{"overview", "doctor --timeout 20s" + direct} {
		if shown := awaitScreen(t, line, evidence); strings.Count(shown, "subs rm") != 1 {
			t.Errorf("jetmesh %s does not say the remedy once", line)
		}
	}
	if _, out, _ := runCommand(t, strings.Fields("doctor --timeout 20s"+direct)...); strings.Count(out, "jetmesh subs rm") != 3 {
		t.Errorf("a pipe lacks a finding for each subscription:\n%s", out)
	}
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs ls"+flags, "Service shop is not running, and events wait for it.")
	}
}

func TestTenantFiltersListsAndBulkActions(t *testing.T) {
	t.Parallel()
	o := operated(t)
	for _, tenant := range []string{"acme", "acme", "globex"} {
		e := meshtest.Event("mail")
		e.Headers = map[string]string{"tenant": tenant}
		o.Write(e)
	}
	if items := answers[client.EventPage](o, exitOK, "events ls --tenant acme")[0].Items; len(items) != 2 {
		t.Errorf("got %+v, want the two events of acme", items)
	}
	if out := o.expect(exitOK, "", "", "events ls --tenant globex --status waiting,exhausted --export jsonl"); strings.Count(out, "\n") != 1 {
		t.Errorf("want one event in the export:\n%s", out)
	}
	o.expect(exitOK, "2 skipped", "", "events skip --tenant acme --status waiting --yes")
	o.expect(exitUsage, "", "--tenant is empty", "events skip --status waiting --yes --tenant=")
	id := o.publishOrder("order.placed")
	if out := o.expect(exitOK, "", "", "published ls --tenant acme"); strings.Contains(out, id) {
		t.Errorf("an event without a tenant is listed:\n%s", out)
	}
	o.expect(exitOK, "DUE", "", "scheduled ls --tenant acme")
}

func TestEventsWithoutACopyAreNeverLeftOutSilently(t *testing.T) {
	t.Parallel()
	o := operated(t)
	topic := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(topic.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil }))
	id := o.publishOrder(topic.Type)
	awaitScreen(t, "events ls --status waiting", "1 published event also waits for its copy")
	for flags, code := range map[string]int{"waiting --dry-run": exitOK, "pending --yes": exitOK, "waiting --yes": 6, "waiting --yes --all-outboxes": 6} {
		o.expect(code, "", "This leaves out 1 published event", "events skip --subscriber mail --status "+flags)
	}
	o.expect(6, "", "No relay is active", "events mark-handled --subscriber mail --status waiting --yes")
	awaitScreen(t, "published show "+id, "subscribers waiting for the relay")
	awaitScreen(t, "trace "+id, "This request waits for the relay", "O-1 waiting", "the relay has yet to copy it")

	o.await("mail", "subs ls")
	o.expect(exitOK, "is paused", "", "subs pause mail --until 1h")
	o.Relay(outbox.RelayConfig{})
	awaitScreen(t, "published show "+id, "subscribers 1 waiting", "mail: waiting, copy ", "The subscriber mail is paused")
}

func TestCommandsTakeTheWordsThatTheirListShows(t *testing.T) {
	t.Parallel()
	o := operated(t)
	ids := map[string]string{}
	for state, action := range map[string]string{"waiting": "", "handled": "mark-handled", "retrying": "fail", "exhausted": "fail"} {
		attempts := map[bool]string{true: "1", false: "9"}[state == "exhausted"]
		ids[state] = answers[client.CommandEnqueued](o, exitOK, "commands enqueue --subscriber refunds --type refund --aggregate-type order --payload {} --aggregate-id "+state+" --max-attempts "+attempts)[0].Record.Id
		if action != "" {
			o.expect(exitOK, "", "", "commands "+action+" "+ids[state])
		}
	}
	for state, id := range ids {
		awaitScreen(t, "commands ls", id+" "+state)
	}
	for state, id := range ids {
		if items := answers[client.CommandPage](o, exitOK, "commands ls --limit 1 --status "+state)[0].Items; len(items) != 1 || items[0].Id != id {
			t.Errorf("--status %s lists %+v", state, items)
		}
	}
	o.expect(exitOK, "2 skipped", "", "commands skip --status waiting,exhausted --yes")
	o.await(ids["exhausted"], "commands ls --status skipped")
	o.expect(exitOK, "", "There are no commands to skip", "commands skip --status exhausted --yes")
}

func TestListPassesOverEmptyPagesOfATenant(t *testing.T) {
	t.Parallel()
	adminAnswering(t, func(r *http.Request) (int, string) {
		if r.URL.Query().Get("cursor") == "" {
			return http.StatusOK, `{"items": [], "nextCursor": "2"}`
		}
		return http.StatusOK, `{"items": [{"id": "found"}]}`
	})
	for _, output := range []string{"table", "json"} {
		if _, out, _ := runCommand(t, "events", "ls", "--tenant", "acme", "-o", output); !strings.Contains(out, "found") {
			t.Errorf("-o %s prints:\n%s", output, out)
		}
	}
}
