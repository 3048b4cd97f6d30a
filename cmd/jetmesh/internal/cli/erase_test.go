//go:build full

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
	"jetmesh/webhook"
)

// notReached are the stores that may keep content, with the words by which docs/operating/erasure.md lists them.
var notReached = map[string]string{"MESH_AUDIT": "reasons in the audit log", "mesh.saga_step": "requests, results and errors of sagas"}

// withoutContent are the stores that the test cannot get a marker into. They are searched like all others.
var withoutContent = []string{"mesh.tap", "mesh.topic", "mesh.topic_subscriber", "mesh.admin_backup", "mesh.barrier", "mesh.binding", "mesh.chart_mark", "mesh.chart_minute", "mesh.flow_dropped", "mesh.inbox", "mesh.mark", "mesh.meta", "mesh.saga", "mesh.saga_relay",
	"mesh.contract", "mesh.process_error", "mesh.read_model", "mesh.schema_version", "mesh.schema_addition", "MESH_COMMANDS", "MESH_OUTCOMES", "KV_mesh-floors", "KV_mesh-webhooks"}

// TestEraseLeavesNoContentOfTheAggregate fails for a new table, stream or bucket until it gets a marker, or is listed above.
//
//test:slow
func TestEraseLeavesNoContentOfTheAggregate(t *testing.T) {
	t.Parallel()
	roles, ctx := meshtest.StartRoles(t), t.Context()
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)))
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", roles.URL(mesh.RoleAdmin))
	m, relay := o.admin.Service.Mesh, roles.As(o.Env, mesh.RoleRelay)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		d.Note(string(d.Data))
		switch d.Type {
		case "dies":
			return mesh.Permanent(errors.New(strings.Repeat("!", len(d.AggregateID)) + string(d.Data))) // a failure group for each customer
		case "waits":
			return mesh.RetryAfter(time.Hour, errors.New(string(d.Data)))
		}
		return nil
	}
	owner := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), handle)
	handlers := roles.As(o.Env, mesh.RoleHandler)
	bridge, err := mesh.New(handlers.NC, mesh.Config{})
	must(nil, err)
	handlers.Handle(owner, meshtest.Unordered(mesh.Tap("archive", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), handle))), command.Bridge(command.Commands{Mesh: bridge}))
	o.await("archive", "subs ls")
	relay.Relay(outbox.RelayConfig{})
	sent := make(chan string, 100)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sent <- string(body)
	}))
	t.Cleanup(receiver.Close)
	must(o.admin.Service.Notifier.Rules.Create(ctx, notify.Rule{Name: "ops", Enabled: true, Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{
		{Kind: notify.KindWebhook, Target: receiver.URL}, {Kind: notify.KindWebhook, Target: receiver.URL, Format: notify.FormatAlert},
	}}, "ann"))
	notifier := func(client notify.HTTPClient) { // it looks for incidents at its start; without a client, messages wait
		n, err := notify.New(notify.Config{Mesh: m, DB: o.Pool, HTTP: client, Failures: o.admin.Service.Failures, Commands: o.admin.Service.CommandView})
		must(nil, err)
		o.Run("notifier", n.Run)
	}
	event := func(id, kind string) mesh.Event {
		return mesh.Event{Consumer: "mail", Type: kind, AggregateType: "customer", AggregateID: id, Payload: []byte(`"private-` + id + `"`), Headers: map[string]string{"name": "private-" + id}}
	}
	onboarding := flow.Definition[string]{Name: "onboarding", AggregateType: "customer", Steps: []flow.Step[string]{
		flow.Await[string](mesh.Topic[string]{Type: "verified", AggregateType: "customer"}),
	}}
	var dead string
	for _, id := range []string{"7", "42"} {
		w := o.Write(event(id, "works"), event(id, "dies"), event(id, "waits"), event(id, "blocked"))
		dead = w[1].Row.ID
		o.expect(exitOK, "", "", `events enqueue --subscriber mail --type t --not-before 1d --aggregate-type customer --aggregate-id `+id+` --payload "private-`+id+`"`)
		o.expect(exitOK, "", "", `events enqueue --subscriber mail --type t --not-before 2d --aggregate-type customer --aggregate-id `+id+` --payload "private-`+id+`"`)
		must(o.Pool.Exec(ctx, `select mesh.recur('remind-' || $1, 'mail', 'remind', 'customer', $1, '"private-' || $1 || '"', cron => '0 0 29 2 *')`, id))
		must(o.Pool.Exec(ctx, `delete from mesh.scheduled where aggregate_id = $1 and not_before > now() + interval '36 hours'`, id)) // its stored answer stays
		o.expect(exitOK, "", "", "subs resume mail --reason private-"+id)
		must(o.Pool.Exec(ctx, `insert into mesh.saga_step (saga_id, seq, code, state, request) values (gen_random_uuid(), 1, 'c', 'EXECUTED', $1)`, string(w[0].Row.Payload)))
		must(m.JetStream().Publish(ctx, m.Names.NotificationSubject("purged"), fmt.Appendf(nil, `{"aggregateType":"customer","aggregateId":%q,"errorMessage":"private-%[1]s"}`, id)))
		must(nil, outbox.New(o.Pool).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			_, err := command.Write(ctx, outbox.New(nil), tx, command.Command{Consumer: "pay", Type: "refund", AggregateType: "customer", AggregateID: id, IdempotencyKey: id, Payload: w[0].Row.Payload})
			return err
		}))
		must(nil, outbox.New(o.Pool).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			return flow.New(outbox.New(nil), onboarding).Start(ctx, tx, id, "private-"+id)
		}))
		must(o.Pool.Exec(ctx, `insert into mesh.flow_kept (event_id, committed_by, aggregate_type, aggregate_id, definition, kind, payload)
			values (gen_random_uuid(), now(), 'customer', $1, 'renewal', 'flow.kept', $2)`, id, w[0].Row.Payload))
		must(nil, hookqueue.Of(m).Enqueue(ctx, hookstream.QueuePrefix+"partner", w[0].Row.Event, ""))
		for _, subject := range []string{m.Names.AttemptSubject("partner"), hookstream.Of(m.Names).FailureSubject("partner"), m.Names.NotificationSubject("ops")} {
			must(m.JetStream().Publish(ctx, subject, fmt.Appendf(nil, `{"eventId":%q,"answer":"private-%s"}`, dead, id)))
		}
		copied := taps.CopyID(uuid.MustParse(w[2].Row.ID), "archive-on-mail").String()
		meshtest.Await(t, "the tap to fail", func() bool { r, _, _ := engine.Of(m).Ledger.Record(ctx, "archive", copied); return r != nil })
	}
	must(m.JetStream().CreateConsumer(ctx, m.Names.OutcomesStream(), jetstream.ConsumerConfig{ // as that outbox's relay does
		Durable: m.Names.OutcomesDurable("other-outbox"), FilterSubject: m.Names.OutcomeSubject("other-outbox"), AckPolicy: jetstream.AckExplicitPolicy,
	}))
	foreign := mesh.Event{ID: "e1", Source: "other-outbox", Consumer: "crm", Type: "t", AggregateType: "customer", AggregateID: "42", Payload: []byte(`"foreign"`)}
	must(nil, relay.NC.PublishMsg(foreign.Message("mesh.events.crm.t", "e1")))
	o.AwaitCount(outbox.StatusDispatched, 8)
	o.AwaitCount(outbox.StatusFailed, 6) // at the owner, "dies" holds the later events
	meshtest.Await(t, "four dead letters", func() bool {
		s, err := m.Open(ctx, m.Names.DeadStream())
		return err == nil && s.CachedInfo().State.Msgs == 4 && !slices.Contains(readStores(o).with("private-"), "MESH_OUTCOMES")
	})
	notifier(nil)
	meshtest.Await(t, "notifications and an alert to wait", func() bool {
		kinds := map[string]bool{}
		must(nil, engine.Documents{Mesh: m, Bucket: m.Names.RulesBucket()}.All(ctx, ">", func(key string, data []byte, _ uint64) {
			if kind, _, _ := strings.Cut(key, "."); strings.Contains(string(data), "private-42") {
				kinds[kind] = true
			}
		}))
		return kinds["notice"] && kinds["alert"] && kinds["incidents"] && kinds["findings"]
	})
	must(o.Pool.Exec(ctx, `select mesh.publish('moved', 'customer', id, to_jsonb('private-' || id), not_before => at)
		from unnest(array['42', '7']) id, unnest(array[null, '2199-01-01'::timestamptz]) at`))
	t.Log(o.expect(exitOK, "moved", "", "published ls --aggregate-id 42"))
	var publishedID string
	must(nil, o.Pool.QueryRow(ctx, `select id::text from mesh.topic_event where aggregate_id = '42'`).Scan(&publishedID))
	t.Log(o.expect(exitOK, "private-42", "", "published show "+publishedID))
	// A column keeps its statistics where a user's view depends on it.
	must(o.Pool.Exec(ctx, `alter table mesh.outbox_attempt alter column error_message set statistics -1; analyze`))

	o.expect(exitOK, dead, "", "erase customer 42 --dry-run")
	o.expect(5, "", "--skip-unfinished", "erase customer 42 --yes")
	all := readStores(o)
	before := all.with("private-42")
	for name := range all {
		catalog := strings.HasPrefix(name, "pg_catalog.") || strings.HasPrefix(name, "information_schema.")
		if (!catalog || name == "pg_catalog.pg_statistic") && !slices.Contains(before, name) && !slices.Contains(withoutContent, name) {
			t.Errorf("%s has no marker: put one into it, or list it in withoutContent", name)
		}
	}
	// The first run fails halfway: a settled event is reopened just as the scheduled event is cancelled.
	must(o.Pool.Exec(ctx, `
		create function replay() returns trigger language plpgsql as $$ begin
			update mesh.outbox set status = 'failed' where aggregate_id = '42' and event_type = 'works';
			return null;
		end $$;
		create trigger replay after delete on mesh.scheduled for each row execute function replay()`))
	o.expect(6, "incomplete", "replayed or purged", "erase customer 42 --yes --skip-unfinished")
	t.Log(o.expect(exitOK, "archive", "", "erase customer 42 --yes --skip-unfinished"))
	manual, err := os.ReadFile("../../../../docs/operating/erasure.md")
	must(nil, err)
	_, listed, _ := strings.Cut(string(manual), "**Not reached**")
	all = readStores(o)
	for _, name := range all.with("private-42") {
		if words := notReached[name]; words == "" || !strings.Contains(listed, words) {
			t.Errorf("the erased content is still in %s", name)
		}
	}
	if other := all.with("private-7"); !slices.Equal(other, before) || !slices.Contains(all.with(`"foreign"`), m.Names.EventsStream()) {
		t.Errorf("another customer's content is in %s, and was in %s", other, before)
	}
	type printed struct {
		admin.Erasure
		OutboxesNotCovered []string
	}
	again := answers[printed](o, exitOK, "erase customer 42 --yes")[0]
	for _, p := range again.Places {
		if p.Count > 0 || len(again.OtherOutboxes) != 1 || again.Warnings != nil {
			t.Fatalf("the second run found %+v", again)
		}
	}
	if row, attempts := o.Row(dead); row.Status != outbox.StatusSkipped || row.Type != "dies" || len(attempts) != 1 {
		t.Errorf("of the event there is left %+v, %+v", row, attempts)
	}
	sender, err := webhook.NewClient(webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}})
	must(nil, err)
	t.Cleanup(sender.CloseIdleConnections)
	notifier(sender)
	for notified, alerted := false, false; !notified || !alerted; {
		select {
		case body := <-sent:
			if strings.Contains(body, "private-42") {
				t.Errorf("sent after the erasure: %s", body)
			}
			notified = notified || strings.Contains(body, dead)
			alerted = alerted || strings.Contains(body, `"incident"`)
		case <-time.After(meshtest.Patience):
			t.Fatal("the waiting messages were not sent")
		}
	}
	o.expect(5, "", "erased", "events replay "+dead)
	o.expect(5, "", "erased", "commands replay "+command.CommandID("42"))
	if done := o.admin.Service.Operator.DecideMany(ctx, operator.OpReplay, []operator.Target{{ID: dead, Generation: operator.AnyGeneration}}, operator.Action{}); !strings.Contains(fmt.Sprint(done[0].Err), "erased") {
		t.Errorf("a bulk replay returned %v", done[0].Err)
	}
	o.expect(exitOK, "customer/42", "", "audit ls")
	o.AwaitStatus(o.Write(event("42", "works"))[0].Row.ID, outbox.StatusDispatched) // the aggregate is not blocked
}

func TestEraseSeesWorkThatRowsDoNotShow(t *testing.T) {
	t.Parallel()
	env, ctx := meshtest.New(t), t.Context()
	relay, _ := env.Relay(outbox.RelayConfig{})
	var source atomic.Value
	m, stop := env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error { source.Store(d.Source); return nil }))
	row := env.AwaitStatus(env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	if _, err := (operator.Operator{DB: env.Pool, Mesh: m}).Refill(ctx, "mail", "mail", row.CreatedAt.Add(-time.Hour), time.Now(), operator.RefillOptions{}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the durable to count the refill", func() bool {
		d, _, _ := engine.Of(m).Registry.Durable(ctx, m.Names.OwnerDurable("mail"))
		return d.Lag() > 0
	})
	eraser := admin.Eraser{DB: env.Pool, Mesh: m}
	if _, err := eraser.Erase(ctx, row.AggregateType, row.AggregateID); !errors.Is(err, admin.ErrUnfinished) {
		t.Errorf("with a refill under way: %v", err)
	}
	eraser.SkipUnfinished = true
	if _, err := eraser.Erase(ctx, row.AggregateType, row.AggregateID); err != nil {
		t.Fatal(err)
	}

	late, err := wire.OutcomeBatch{Outcomes: []wire.Outcome{{EventID: row.ID, Attempt: 2, Code: "error", Message: "private"}}}.Encode()
	if err == nil {
		_, err = m.JetStream().Publish(ctx, m.Names.OutcomeSubject(source.Load().(string)), late)
	}
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the late outcome to be applied", func() bool { return relay.Stats().Ignored > 0 })
	if _, attempts := env.Row(row.ID); len(attempts) == 0 || strings.Contains(fmt.Sprint(attempts), "private") {
		t.Errorf("the delivery log is %+v", attempts)
	}
}

func TestEraseWaitsForAHandover(t *testing.T) {
	t.Parallel()
	env, ctx := meshtest.New(t), t.Context()
	owner := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	m, _ := env.Handle(mesh.Tap("archive", owner))
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	row := env.AwaitStatus(env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	env.AwaitCount(outbox.StatusDispatched, 2) // with the tap's copy
	stopRelay()
	eraser := admin.Eraser{DB: env.Pool, Mesh: m, DryRun: true}
	meshtest.Await(t, "nothing to be unfinished without an owner", func() bool {
		report, err := eraser.Erase(ctx, row.AggregateType, row.AggregateID)
		return err == nil && len(report.Unfinished) == 0
	})
	if err := engine.Of(m).Place(ctx, owner); err != nil {
		t.Fatal(err)
	}
	eraser.DryRun = false
	if _, err := eraser.Erase(ctx, row.AggregateType, row.AggregateID); !errors.Is(err, admin.ErrUnfinished) {
		t.Errorf("before the owner has the event: %v", err)
	}
	for _, eraser.SkipUnfinished = range []bool{true, false} {
		if _, err := eraser.Erase(ctx, row.AggregateType, row.AggregateID); err != nil {
			t.Fatal(err)
		}
	}
}
