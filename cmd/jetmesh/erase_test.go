package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/hookstream"
	"jetmesh/internal/meshtest"
	"jetmesh/internal/pgtest"
	streams "jetmesh/internal/read"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// placesWith names every table and stream that holds a text, also as base64.
func placesWith(o *operatedMesh, text string) (places string) {
	ctx, m := o.t.Context(), o.admin.Service.Mesh
	look := func(name, data string) {
		for _, word := range regexp.MustCompile(`[A-Za-z0-9+/]{8,}`).FindAllString(data, -1) {
			decoded, _ := base64.RawStdEncoding.DecodeString(word)
			data += string(decoded)
		}
		if strings.Contains(data, text) {
			places += " " + name
		}
	}
	var name, data string
	rows, _ := o.Pool.Query(ctx, `select tablename::text, query_to_xml('table mesh.' || tablename, false, false, '')::text from pg_tables where schemaname = 'mesh' order by 1`)
	_, err := pgx.ForEachRow(rows, []any{&name, &data}, func() error { look(name, data); return nil })
	all, listErr := m.Streams(ctx)
	for _, s := range all {
		data = ""
		if s.Config.Name != m.Names.AuditStream() { // no user may read its single messages
			err = errors.Join(err, streams.Source{JS: m.JetStream(), Stream: s.Config.Name, Subject: ">"}.All(ctx, func(msg *streams.Message) bool {
				data += fmt.Sprintln(msg.Header, string(msg.Data))
				return true
			}))
		}
		look(s.Config.Name, data)
	}
	if err := errors.Join(err, listErr); err != nil {
		o.t.Fatal(err)
	}
	return places
}

func TestEraseLeavesNoContentOfTheAggregate(t *testing.T) {
	roles, ctx := meshtest.StartRoles(t), t.Context()
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)))
	t.Setenv("JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	t.Setenv("JETMESH_NATS_URL", roles.URL(mesh.RoleAdmin))
	m, relay := o.admin.Service.Mesh, roles.As(o.Env, mesh.RoleRelay)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(m.ApplyWebhookStreams(ctx, mesh.WebhookStreams{QueueBytes: 1 << 20, FailureBytes: 1 << 20}))
	handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch d.Note(string(d.Data)); d.Type {
		case "dies":
			return mesh.Permanent(errors.New(string(d.Data)))
		case "waits":
			return mesh.RetryAfter(time.Hour, errors.New(string(d.Data)))
		}
		return nil
	}
	owner := mesh.OnRaw("mail", mesh.AnyType, handle)
	owner.Ordered = true
	handlers := roles.As(o.Env, mesh.RoleHandler)
	bridge, err := mesh.New(handlers.NC, mesh.Config{})
	must(nil, err)
	handlers.Handle(owner, mesh.Tap("archive", mesh.OnRaw("mail", mesh.AnyType, handle)), command.Bridge(command.Commands{Mesh: bridge}))
	o.await("archive", "subs ls")
	relay.Relay(outbox.RelayConfig{})
	event := func(id, kind string) mesh.Event {
		return mesh.Event{Consumer: "mail", Type: kind, AggregateType: "customer", AggregateID: id, Payload: []byte(`"private-` + id + `"`), Headers: map[string]string{"name": "private-" + id}}
	}
	var dead string
	for _, id := range []string{"7", "42"} {
		w := o.Write(event(id, "works"), event(id, "dies"), event(id, "waits"), event(id, "blocked"))
		dead = w[1].Row.ID
		o.expect(exitOK, "", "", `events enqueue --consumer mail --type t --not-before 1d --aggregate-type customer --aggregate-id `+id+` --payload "private-`+id+`"`)
		must(nil, outbox.InTx(ctx, o.Pool, func(tx pgx.Tx) error {
			_, err := command.EnqueueTx(ctx, tx, command.Command{Consumer: "pay", Type: "refund", AggregateType: "customer", AggregateID: id, IdempotencyKey: id, Payload: w[0].Row.Payload})
			return err
		}))
		must(nil, hookqueue.Of(m).Enqueue(ctx, hookstream.QueuePrefix+"partner", w[0].Row.Event, ""))
		for _, subject := range []string{m.Names.AttemptSubject("partner"), hookstream.Of(m.Names).FailureSubject("partner"), m.Names.NotificationSubject("ops")} {
			must(m.JetStream().Publish(ctx, subject, fmt.Appendf(nil, `{"eventId":%q,"answer":"private-%s"}`, dead, id)))
		}
		meshtest.Await(t, "the tap to fail", func() bool { r, _, _ := m.Record(ctx, "archive", w[2].Row.ID); return r != nil })
	}
	foreign := mesh.Event{ID: "e1", Source: "other-outbox", Consumer: "crm", Type: "t", AggregateType: "customer", AggregateID: "42", Payload: []byte(`"foreign"`)}
	must(nil, relay.NC.PublishMsg(foreign.Message("mesh.events.crm.t", "e1")))
	o.AwaitCount(outbox.StatusDispatched, 4)
	o.AwaitCount(outbox.StatusFailed, 4)
	meshtest.Await(t, "four dead letters", func() bool {
		s, err := m.Open(ctx, m.Names.DeadStream())
		return err == nil && s.CachedInfo().State.Msgs == 4 && !strings.Contains(placesWith(o, "private-"), "OUTCOMES")
	})

	o.expect(exitOK, dead, "", "erase customer 42 --dry-run")
	o.expect(5, "", "--skip-unfinished", "erase customer 42 --yes")
	before := placesWith(o, "private-42")
	if len(strings.Fields(before)) != 12 {
		t.Fatalf("before the erasure the content is in%s", before)
	}
	// The first run fails halfway: a settled event is reopened just as the scheduled event is cancelled.
	must(o.Pool.Exec(ctx, `
		create function replay() returns trigger language plpgsql as $$ begin
			update mesh.outbox set status = 'failed' where aggregate_id = '42' and event_type = 'works';
			return null;
		end $$;
		create trigger replay after delete on mesh.scheduled for each row execute function replay()`))
	o.expect(6, "incomplete", "replayed or purged", "erase customer 42 --yes --skip-unfinished")
	t.Log(o.expect(exitOK, "tap archive", "", "erase customer 42 --yes --skip-unfinished"))
	if left, other := placesWith(o, "private-42"), placesWith(o, "private-7"); left != "" || other != before || placesWith(o, "foreign") == "" {
		t.Errorf("the erased content is still in%s; another customer's is in%s", left, other)
	}
	again := answers[admin.Erasure](o, exitOK, "erase customer 42 --yes")[0]
	for _, p := range again.Places {
		if p.Count > 0 || len(again.OtherOutboxes) != 1 {
			t.Fatalf("the second run found %+v", again)
		}
	}
	if row, attempts := o.Row(dead); row.Status != outbox.StatusSkipped || row.Type != "dies" || len(attempts) != 1 {
		t.Errorf("of the event there is left %+v, %+v", row, attempts)
	}
	o.expect(5, "", "erased", "events replay "+dead)
	o.expect(5, "", "erased", "commands replay "+command.CommandID("42"))
	if done := o.admin.Service.Operator.DecideMany(ctx, outbox.OpReplay, []outbox.Target{{ID: dead, Generation: outbox.AnyGeneration}}, outbox.Action{}); !strings.Contains(fmt.Sprint(done[0].Err), "erased") {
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
	m, stop := env.Handle(mesh.OnRaw("mail", mesh.AnyType, func(_ context.Context, d mesh.Delivery[[]byte]) error { source.Store(d.Source); return nil }))
	row := env.AwaitStatus(env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	if _, err := (outbox.Operator{DB: env.Pool, Mesh: m}).Refill(ctx, "mail", "mail", row.CreatedAt.Add(-time.Hour), time.Now()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the durable to count the refill", func() bool {
		d, _, _ := m.Durable(ctx, m.Names.OwnerDurable("mail"))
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

	late, err := mesh.OutcomeBatch{Outcomes: []mesh.Outcome{{EventID: row.ID, Attempt: 2, Code: "error", Message: "private"}}}.Encode()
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
