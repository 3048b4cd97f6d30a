//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func panicking(consumer string) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { panic("no such order") })
}

// A command that is on its way as an event is a command to every permission.
func TestPermissionsForEventsReachNoCommands(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute(command.BridgeConsumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the bucket is full"))
	}))
	var ids []string
	for i := range 2 {
		err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
			e, err := command.Write(t.Context(), outbox.New(nil), tx, command.Command{Consumer: "mall", Type: "refund", AggregateType: "order", AggregateID: fmt.Sprint(i), Payload: []byte(`"s3cr3t"`)})
			ids = append(ids, e.Command.ID)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		env.AwaitStatus(ids[i], outbox.StatusFailed)
	}
	events := s.newToken("events", "outbox:event:create", "outbox:event:view", "outbox:event:replay", "outbox:event:skip", "outbox:event:update",
		"outbox:dead-letter:view", "outbox:dead-letter:replay", "outbox:dead-letter:discard", "outbox:webhook-endpoint:update")
	auth := "Authorization: Bearer " + events
	denied := func(method, path, body, needs string) {
		t.Helper()
		if r := s.ask(method, base+path, body, auth); !r.is(403, "permission_denied") || !strings.Contains(r.problem.Detail, needs) {
			t.Errorf("%s %s: got %s; want 403 permission_denied, naming %s", method, path, r, needs)
		}
	}
	const commands = "outbox:compensation-command:"
	denied("POST", "/events", `{"consumer":"jetmesh-commands","eventType":"command.enqueued","aggregateType":"x","aggregateId":"1","payload":{}}`, commands+"create")
	for action, verb := range map[string]string{"replay": "replay", "skip": "skip", "fail": "update", "dispatch": "update"} {
		denied("POST", "/events/"+ids[0]+"/"+action, `{}`, commands+verb)
	}
	denied("POST", "/webhook-endpoints", `{"name":"mine","url":"https://example.com/in","secret":"0123456789","consumers":["jetmesh-commands"]}`, commands+"view")
	if d := as[client.EventDetail](s, events, "GET", "/events/"+ids[0], "", 200); len(d.Payload) > 0 || d.Withheld != commands+"view" {
		t.Errorf("got event %+v; want the payload withheld for lack of the permission to view commands", d)
	}
	if r := s.ask("GET", base+"/trace/"+ids[0], "", auth); !r.is(404, "not_found") || !strings.Contains(r.problem.Detail, commands+"view") {
		t.Errorf("got trace %s; want 404 not_found, naming the permission to view commands", r)
	}
	var letter int64
	meshtest.Await(t, "its dead letter", func() bool {
		page := as[client.DeadLetterPage](s, events, "GET", "/dead-letters", "", 200)
		if len(page.Items) < 2 {
			return false
		}
		letter = page.Items[0].Seq
		return true
	})
	if r := s.ask("GET", fmt.Sprint(base, "/dead-letters/", letter), "", auth); r.status != 200 || strings.Contains(string(r.body), "payload") {
		t.Errorf("got dead letter %s; want status 200, a body without \"payload\"", r)
	}
	denied("POST", fmt.Sprint("/dead-letters/", letter, "/replay"), `{}`, commands+"replay")
	denied("POST", fmt.Sprint("/dead-letters/", letter, "/discard"), `{}`, commands+"skip")

	// In bulk each is refused, and so it is said before.
	p := as[client.BatchPreview](s, events, "POST", "/events/replay-batch", `{"dryRun":true,"filter":{"status":"failed"}}`, 200)
	if p.Count != 0 || p.RefusedCount != 2 || p.Refused[0].Code != "permission_denied" {
		t.Errorf("got preview %+v; want Count 0, RefusedCount 2, Refused[0].Code \"permission_denied\"", p)
	}
	job := as[client.Job](s, events, "POST", "/events/replay-batch", `{"filter":{"status":"failed"}}`, 202)
	if j := s.awaitJob(events, job.Id, ended); j.Replayed != 0 || j.RefusedCount != 2 || j.Refused[0].Code != "permission_denied" {
		t.Errorf("got job %+v; want Replayed 0, RefusedCount 2, Refused[0].Code \"permission_denied\"", j)
	}
	both := s.newToken("both", "outbox:event:replay", commands+"replay")
	as[client.EventDetail](s, both, "POST", "/events/"+ids[0]+"/replay", `{}`, 200)
}

// An action answers with the record, but shows no more of it than the token may view.
func TestActionsShowNothingToThoseWhoMayNotView(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	writer := s.newToken("writer", "outbox:event:create", "outbox:event:skip", "outbox:compensation-command:create", "outbox:compensation-command:skip")
	for _, of := range []struct{ path, typ, view string }{{"/events", "eventType", "outbox:event:view"}, {"/compensation-commands", "commandType", "outbox:compensation-command:view"}} {
		body := func(payload string) string {
			return `{"consumer":"nobody","` + of.typ + `":"a.b","aggregateType":"x","aggregateId":"1","idempotencyKey":"k` + of.typ + `","payload":"` + payload + `"}`
		}
		type enqueued struct {
			Record struct{ ID, Withheld string }
		}
		made := as[enqueued](s, s.token, "POST", of.path, body("s3cr3t"), 201)
		r := s.ask("POST", base+of.path, body("guess"), "Authorization: Bearer "+writer)
		if got := decode[enqueued](t, r.body); r.status != 200 || strings.Contains(string(r.body), "s3cr3t") || got.Record.Withheld != of.view || got.Record.ID != made.Record.ID {
			t.Errorf("known by its key: got %s; want status 200, a body without \"s3cr3t\", Record.Withheld %v, Record.ID %v", r, of.view, made.Record.ID)
		}
		if r := s.ask("POST", base+of.path+"/"+made.Record.ID+"/skip", `{}`, "Authorization: Bearer "+writer); r.status != 200 || strings.Contains(string(r.body), "s3cr3t") {
			t.Errorf("skipped: got %s; want status 200, a body without \"s3cr3t\"", r)
		}
	}
}
