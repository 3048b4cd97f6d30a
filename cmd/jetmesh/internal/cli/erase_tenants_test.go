//go:build full

package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestEraseSparesOtherTenants(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	m, _, _ := in.relay()
	in.roles.As(in.Env, mesh.RoleHandler).Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	ctx := t.Context()
	commands := map[string]string{}
	for _, tenant := range []string{"Zürich Süd", "bolt"} {
		headers := map[string]string{"tenant": tenant}
		e := mesh.Event{Consumer: "mail", Type: "permit.due", AggregateType: "permit", AggregateID: "21", Payload: []byte("1"), Headers: headers}
		in.AwaitStatus(in.Write(e)[0].Row.ID, outbox.StatusDispatched)
		e.NotBefore = time.Now().Add(time.Hour)
		in.Write(e)
		must(in.Pool.Exec(ctx, `select mesh.publish('permit.issued', 'permit', '21', '1', headers => $1, idempotency_key => $2)`, headers, tenant[:1]))(t)
		commands[tenant] = must(command.Commands{Mesh: m}.Enqueue(ctx, command.Command{Consumer: "bank", Type: "refund", AggregateType: "permit",
			AggregateID: "21", IdempotencyKey: "refund:" + tenant[:1], Payload: []byte("1"), Headers: headers}))(t).Command.ID
	}
	for _, headers := range []map[string]string{nil, {flowstate.HeaderKeptTenant: "bolt"}} {
		in.Write(mesh.Event{Consumer: "mail", Type: "permit.due", AggregateType: "permit", AggregateID: "21", Payload: []byte("1"), Headers: headers,
			NotBefore: time.Now().Add(time.Hour)})
	}
	requireRows := func(want string) {
		t.Helper()
		var got string
		err := in.Pool.QueryRow(ctx, `select string_agg(tenant, ',' order by tenant collate "C") from (
			select coalesce(headers ->> 'tenant', '-') as tenant from mesh.outbox where payload <> ''
			union all select coalesce(headers ->> 'tenant', '-') from mesh.scheduled
			union all select headers ->> 'tenant' from mesh.topic_event where payload <> '') e`).Scan(&got)
		if err != nil || got != want {
			t.Fatalf("got rows of %q and %v, want %q", got, err, want)
		}
	}

	for _, flag := range []string{"--dry-run", "--skip-unfinished", "--yes"} {
		in.expect(operate.ExitConflict, `"Zürich Süd", "bolt". Name the one`, "erase", "permit", "21", "--skip-unfinished", flag)
	}
	in.expect(exitUsage, "--tenant is empty", "erase", "permit", "21", "--yes", "--tenant=")
	in.expect(exitOK, `has the tenant "Bolt", but some has`, "erase", "permit", "21", "--dry-run", "--tenant", "Bolt")
	requireRows("-,-,Zürich Süd,Zürich Süd,Zürich Süd,bolt,bolt,bolt")

	in.expect(exitOK, "that has no tenant", "erase", "permit", "21", "--yes", "--skip-unfinished", "--tenant", "Zürich Süd")
	in.expect(exitOK, "ERASED", "erase", "permit", "21", "--yes", "--tenant", "Zürich Süd") // bolt's work does not hold it up
	requireRows("-,bolt,bolt,bolt")
	for tenant, id := range commands {
		if c, _, err := (command.Commands{Mesh: m}).Get(ctx, id); err != nil || (len(c.Payload) > 0) != (tenant == "bolt") {
			t.Errorf("the command of %s has the payload %q (%v)", tenant, c.Payload, err)
		}
	}
	stream := must(m.JetStream().Stream(ctx, m.Names.EventsStream()))(t)
	msg := must(stream.GetLastMsgForSubject(ctx, m.Names.EventSubject("mail", "permit.due")))(t)
	if e := must(mesh.ParseMessage(msg.Header, msg.Data))(t); e.Headers["tenant"] != "bolt" || stream.CachedInfo().State.Msgs != 1 {
		t.Errorf("NATS has %d events, the last with %v; want only bolt's", stream.CachedInfo().State.Msgs, e.Headers)
	}

	// The erased rows keep their tenant, so that their keys swallow nothing of another's.
	in.expect(operate.ExitConflict, "Name the one", "erase", "permit", "21", "--yes", "--skip-unfinished")
	other := command.Command{Consumer: "bank", Type: "refund", AggregateType: "permit", AggregateID: "21", IdempotencyKey: "refund:Z",
		Payload: []byte("1"), Headers: map[string]string{"tenant": "core"}}
	if _, err := (command.Commands{Mesh: m}).Enqueue(ctx, other); !errors.As(err, new(*outbox.TakenError)) {
		t.Errorf("the key of an erased command: got %v", err)
	}
	if _, err := in.Pool.Exec(ctx, `select mesh.publish('permit.issued', 'permit', '21', '1', headers => '{"tenant": "core"}', idempotency_key => 'Z')`); err == nil {
		t.Error("the key of an erased event was accepted")
	}

	in.Write(mesh.Event{Consumer: "mail", Type: "permit.due", AggregateType: "permit", AggregateID: "22", Payload: []byte("1"), Headers: other.Headers})
	code, out, _ := runCommand(t, "erase", "permit", "22", "--dry-run", "--nats-url", in.roles.URL(mesh.RoleAdmin), "--database-url", in.Pool.Config().ConnString())
	if code != exitOK || strings.Contains(out, "Warning") {
		t.Errorf("one tenant: exit code %d and\n%s", code, out)
	}
}

func TestTokensAcceptEachTenantThatEventsDo(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.expect(exitOK, "", "token", "create", "--name", "south", "--tenant", "Zürich Süd")
	in.expect(exitOK, "tenant:Zürich Süd", "token", "ls")
	in.expect(exitUsage, "white space", "token", "create", "--name", "north", "--tenant", "Zürich ")
}
