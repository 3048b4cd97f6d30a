package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func TestEachRoleOfServeTakesItsOwnKey(t *testing.T) {
	t.Parallel()
	dir, public := t.TempDir(), map[mesh.Role]string{}
	for _, role := range mesh.Roles() {
		public[role] = clitest.NewSeed(t, dir, string(role))
	}
	names, _ := mesh.NewNames("")
	server := natstest.Run(t, natsd.Config{ConfigText: []byte("jetstream { max_file_store: 20GB }\n" + natsroles.KeyAuthorization(names, public))})
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	key := func(user string) string { return filepath.Join(dir, user+".nk") }
	servers := []string{"--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString()}
	clitest.ServeHere(t, env, append(servers, "--roles", "relay,commands,webhook,admin", "--admin-listen", "127.0.0.1:0", "--nats-nkey", key("relay"), "--nats-inbox", "_INBOX_relay",
		"--commands-nats-nkey", key("handler"), "--webhook-nats-nkey", key("webhook"), "--admin-nats-nkey", key("admin"))...).Await("/readyz", 200, "ready")

	var out output
	if code := runHere(t.Context(), t, append(servers, "serve", "--roles", "commands", "--commands-nats-creds", key("none")), &out, &out); code != exitUsage || !strings.Contains(out.String(), "--commands-nats-creds: ") {
		t.Errorf("want exit code 2 that names --commands-nats-creds, got exit code %d: %s", code, out.String())
	}
	clitest.WriteFile(t, filepath.Join(dir, "ca.pem"), nil)
	if code := runHere(t.Context(), t, append(servers, "topology", "apply", "--prefix", "shop", "--nats-keys", dir), &out, &out); code != exitUsage || !strings.Contains(out.String(), "shop-admin.nk") {
		t.Errorf("the key of another mesh's admin: exit code %d: %s", code, out.String())
	}
}

func TestGrantsSufficeToMigrateReadAndOperate(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d, ctx := clitest.NewSecuredDatabase(t), t.Context()
	name := d.Pool.Config().ConnConfig.Database
	d.Exec(fmt.Sprintf(`revoke create on database %s from relay_%[1]s; create schema mesh authorization relay_%[1]s`, name))
	check(nil, meshtest.Migrate(ctx, d.URL("relay")))
	d.Exec(`revoke execute on all functions in schema mesh from public`)
	grant := func(wantCode int, wantErr, kind, user, as string) {
		t.Helper()
		if code, _, errs := runCommand(t, "migrate", "grants", kind, user+"_"+name, "--apply", "--database-url", as); code != wantCode || !strings.Contains(errs, wantErr) {
			t.Fatalf("grants %s: exit code %d, %q; want %d, %q", kind, code, errs, wantCode, wantErr)
		}
	}
	_, printed, _ := runCommand(t, "migrate", "grants", "service", "app_"+name)
	d.Exec(printed)
	grant(exitOK, "grant pg_monitor to", "operator", "watcher", d.URL("relay"))
	grant(exitFailure, "does not own", "operator", "app", d.URL("watcher"))
	grant(exitOK, "", "operator", "watcher", d.Pool.Config().ConnString())
	var unread string
	check(nil, d.Pool.QueryRow(ctx, `select coalesce(string_agg(tablename, ' '), '') from pg_tables
		where schemaname = 'mesh' and not has_table_privilege($1::text, schemaname || '.' || tablename, 'select')`, "watcher_"+name).Scan(&unread))
	if unread != "" {
		t.Errorf("the grants lack the tables %s", unread)
	}
	server, nc := natstest.Start(t)
	as := func(user string) *meshtest.Env {
		return meshtest.On(t, pgtest.Reopen(t, d.Pool, func(c *pgx.ConnConfig) {
			c.User = user + "_" + name
			c.Password = "x"
		}), nc)
	}
	app, watcher := as("app"), as("watcher")
	as("relay").Relay(outbox.RelayConfig{})
	m, _ := app.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
	op := operator.Operator{DB: watcher.Pool, Mesh: m}
	for _, do := range []func(context.Context, string, operator.Action) (store.Row, error){op.Replay, op.Skip, op.Dispatch} {
		id := watcher.Write(meshtest.Event("orders"))[0].Row.ID
		app.AwaitStatus(id, outbox.StatusFailed)
		check(do(ctx, id, operator.Action{By: "op", Reason: "checked"}))
	}
	check(operator.DefaultSchema.List(ctx, app.Pool, operator.Filter{Status: outbox.StatusFailed}, 0, ""))
	check(operator.DefaultSchema.FailureSummary(ctx, op.DB, operator.GroupFilter{}))
	check(operator.DefaultSchema.Backlog(ctx, op.DB))
	check(saga.Operator{DB: op.DB, Schema: outbox.DefaultSchema}.Summary(ctx))
	servers := []string{"--database-url", d.URL("watcher"), "--nats-url", server.URL()}
	e := meshtest.Event("orders")
	app.AwaitStatus(watcher.Write(e)[0].Row.ID, outbox.StatusFailed)
	if code, out, errs := runCommand(t, append(servers, "erase", e.AggregateType, e.AggregateID, "--yes", "--skip-unfinished")...); code != exitOK {
		t.Errorf("erase: exit code %d: %s%s", code, out, errs)
	}
	if _, out, errs := runCommand(t, append(servers, "doctor")...); regexp.MustCompile(`permission denied|grant `).MatchString(out + errs) {
		t.Errorf("doctor lacks a grant: %s%s", out, errs)
	}
}
