//go:build full

package cli

import (
	"context"
	"errors"
	"jetmesh"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestPermissionsOfTwoMeshesAndAReceiverOfNotifications(t *testing.T) {
	t.Parallel()
	var block, stderr output
	if code := runHere(t.Context(), t, strings.Fields("topology permissions --prefix shop --with mesh --receiver"), &block, &stderr); code != exitOK {
		t.Fatalf("want exit code 0, got exit code %d: %s", code, stderr.String())
	}
	first, _ := mesh.NewNames("")
	shop, _ := mesh.NewNames("shop")
	passwords := map[string]string{}
	for _, names := range []mesh.Names{first, shop} {
		maps.Copy(passwords, natsroles.NewPasswords(names))
		passwords[natsroles.PasswordVariable(names, mesh.RoleReceiver)] = "secret"
	}
	server := natstest.Run(t, natsd.Config{ConfigText: natsd.Define([]byte(string(jetmesh.NATSConf)+block.String()), passwords)})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, names := range []mesh.Names{first, shop} {
		as := func(role mesh.Role) *mesh.Mesh {
			url, err := natsroles.URL(server.URL(), names, role, passwords)
			check(err)
			nc, err := mesh.Connect(url, nats.RetryOnFailedConnect(false))
			check(err)
			t.Cleanup(nc.Close)
			m, err := mesh.New(nc, mesh.Config{Prefix: names.Prefix(), Logger: meshtest.Logger(t)})
			check(err)
			return m
		}
		admin, receiver := as(mesh.RoleAdmin), as(mesh.RoleReceiver)
		check(engine.Of(admin).Topology.ApplyTopology(t.Context(), meshtest.Topology))
		live, err := receiver.Conn().SubscribeSync(names.NotificationSubject(">"))
		check(err)
		durable, err := receiver.JetStream().CreateOrUpdateConsumer(t.Context(), names.NotificationsStream(), jetstream.ConsumerConfig{Durable: "pager"})
		check(err)
		_, err = admin.JetStream().Publish(t.Context(), names.NotificationSubject("outbox"), []byte("{}"))
		check(err)
		_, err = live.NextMsg(meshtest.Patience)
		check(err)
		msg, err := durable.Next()
		check(err)
		check(msg.DoubleAck(t.Context()))
		if _, err := receiver.Events(t.Context()); !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("a receiver looks up the events stream: %v", err)
		}
	}
}

func TestServiceThatConnectsAsAdminDoesNotStart(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	m, err := mesh.New(in.NC, mesh.Config{Logger: in.Log})
	if err != nil {
		t.Fatal(err)
	}
	m.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	if err := engine.Of(m).Run(ctx); !errors.Is(err, nats.ErrPermissionViolation) || !strings.Contains(err.Error(), "permissions of the user handler") {
		t.Errorf("Run returned %v", err)
	}
}

//test:slow
func TestReadyzNamesWhatIsDenied(t *testing.T) {
	t.Parallel()
	d, roles := clitest.NewSecuredDatabase(t), meshtest.StartRoles(t)
	if err := meshtest.Migrate(t.Context(), d.Pool.Config().ConnString()); err != nil {
		t.Fatal(err)
	}
	env := meshtest.On(t, d.Pool, roles.Connect(mesh.RoleAdmin))
	clitest.ServeHere(t, env, "--roles", "relay", "--nats-url", roles.URL(mesh.RoleHandler), "--database-url", d.URL("app")).
		Await("/readyz", 503, "may not publish to mesh.events.>", "lacks a grant: permission denied for schema mesh")

	d.Exec(`grant usage on schema mesh to relay; grant select on all tables in schema mesh to relay; revoke all on function mesh.home from public`)
	relay := clitest.ServeHere(t, env, "--nats-url", roles.URL(mesh.RoleRelay), "--database-url", d.URL("relay"))
	relay.Await("/readyz", 503, "update on mesh.meta", "select on mesh.outbox_seq_seq")
	d.Exec(`grant all on all tables in schema mesh to relay; grant all on all sequences in schema mesh to relay`)
	relay.Await("/readyz", 503, "permission denied for function home")
	d.Exec(`grant all on function mesh.home to relay`)
	relay.Await("/readyz", 200, "ready")
}

// Each user has either the command's grants, or only those from before topics and what the migration adds.
func TestGrantsSufficeForTopics(t *testing.T) {
	t.Parallel()
	users := map[string]string{pgrights.Service: "app", pgrights.Operator: "watcher"}
	for name, upgraded := range map[string]bool{"current": false, "upgraded": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, ctx := clitest.NewSecuredDatabase(t), t.Context()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			database := d.Pool.Config().ConnConfig.Database
			owner, err := pgx.ConnectConfig(ctx, d.Pool.Config().ConnConfig)
			must(err)
			defer owner.Close(ctx)
			must(outbox.DefaultSchema.Migrate(ctx, owner))
			if upgraded {
				must(outbox.DefaultSchema.MigrateDown(ctx, owner, 21, true))
			}
			d.Exec(`grant usage on schema mesh to relay; grant select, insert, update, delete on all tables in schema mesh to relay; grant all on all sequences in schema mesh to relay`)
			later := regexp.MustCompile(`topic|flow|read_model|recurring|contract|process_error|^mark$|binding|^tap$`)
			for kind, user := range users {
				for _, g := range pgrights.Grants(kind) {
					if upgraded && g.On != "schema" && !strings.HasPrefix(g.On, "all ") {
						g.On = strings.Join(slices.DeleteFunc(strings.Fields(g.On), later.MatchString), " ")
					}
					if g.On != "" {
						d.Exec(g.SQL("mesh", user+"_"+database))
					}
				}
			}
			must(outbox.DefaultSchema.Migrate(ctx, owner))

			for kind, user := range users {
				for _, g := range pgrights.Grants(kind) {
					const lacking = `select coalesce(string_agg(p || ' on ' || t, ', '), '') from string_to_table($2, ' ') t, string_to_table($3, ', ') p
						where case when t ~ '^(topic|flow|read_model|process_error)' then not has_table_privilege($1::text, 'mesh.' || t, p) end`
					var lacks string
					must(owner.QueryRow(ctx, lacking, user+"_"+database, g.On, g.Privileges).Scan(&lacks))
					if lacks != "" {
						t.Errorf("the %s lacks %s", kind, lacks)
					}
				}
			}
			_, nc := natstest.Start(t)
			as := func(user string) *meshtest.Env {
				return meshtest.On(t, pgtest.Reopen(t, d.Pool, func(c *pgx.ConnConfig) {
					c.User = user + "_" + database
					c.Password = "x"
				}), nc)
			}
			app, topic := as("app"), mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
			as("relay").Relay(outbox.RelayConfig{})
			app.Handle(outbox.Handle(outbox.New(app.Pool), topic.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
			now := topic.New("O-1", 1)
			due := now
			now.IdempotencyKey = "repeated"
			due.NotBefore = time.Now()
			for _, events := range [][]mesh.Event{{now, due}, {now}} {
				must(pgx.BeginFunc(ctx, app.Pool, func(tx pgx.Tx) error {
					_, err := outbox.New(nil).Publish(ctx, tx, events...)
					return err
				}))
			}
			app.AwaitCount(outbox.StatusDispatched, 2)
		})
	}
}

func TestGrantsSufficeWhereThePublicMayCallNoFunction(t *testing.T) {
	t.Parallel()
	d, ctx := clitest.NewSecuredDatabase(t), t.Context()
	owner, database := d.Pool.Config().ConnString(), d.Pool.Config().ConnConfig.Database
	if err := meshtest.Migrate(ctx, owner); err != nil {
		t.Fatal(err)
	}
	d.Exec(`create function mesh.not_ours() returns int language sql as 'select 1'; revoke execute on all functions in schema mesh from public`)
	for kind, user := range map[string]string{pgrights.Service: "app", pgrights.Relay: "relay", pgrights.Doctor: "watcher"} {
		user += "_" + database
		if code, _, errs := runCommand(t, "migrate", "grants", kind, user, "--apply", "--database-url", owner); code != exitOK {
			t.Fatalf("grants %s: exit code %d, %s", kind, code, errs)
		}
		var wrong string
		err := d.Pool.QueryRow(ctx, `select coalesce(string_agg(distinct proname, ' '), '') from pg_proc where pronamespace = 'mesh'::regnamespace
			and has_function_privilege($1::text, oid, 'execute') = (prorettype = 'trigger'::regtype or proname = 'not_ours')`, user).Scan(&wrong)
		if err != nil || wrong != "" {
			t.Errorf("the grants of the kind %s are wrong for the functions %q; error %v", kind, wrong, err)
		}
	}

	_, nc := natstest.Start(t)
	as := func(user string) *meshtest.Env {
		return meshtest.On(t, pgtest.Reopen(t, d.Pool, func(c *pgx.ConnConfig) {
			c.User = user + "_" + database
			c.Password = "x"
		}), nc)
	}
	app, topic := as("app"), mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	var published string
	err := app.Pool.QueryRow(ctx, `select mesh.publish('order.placed', 'order', '1', '1') ->> 'id',
		mesh.write('mail', 'order.shipped', 'order', '1', '{}'),
		mesh.schedule(now() + interval '1 day', 'mail', 'order.late', 'order', '1', '{}'),
		mesh.debounce('1 hour', 'mail', 'order.changed', 'order', '1', '{}'),
		mesh.debounce('1 hour', null, 'order.changed', 'order', '1', '{}'),
		mesh.cancel_debounced('mail', 'order.changed', 'order', '2'),
		mesh.recur('report', 'mail', 'report.due', 'report', '1', '{}', every => '1 day')`).Scan(&published, nil, nil, nil, nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	as("relay").Relay(outbox.RelayConfig{})
	app.Handle(outbox.Handle(outbox.New(app.Pool), topic.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
	app.AwaitCount(outbox.StatusDispatched, 1)
	if result, err := outbox.New(app.Pool).Wait(ctx, published, "loyalty"); err != nil || result.State != outbox.Handled {
		t.Errorf("Wait returned %+v, %v", result, err)
	}
}

// Postgres only warns when a user grants a right that it has but may not pass on.
func TestGrantsFailForAFunctionOfAnotherOwner(t *testing.T) {
	t.Parallel()
	d := clitest.NewSecuredDatabase(t)
	if err := meshtest.Migrate(t.Context(), d.URL("relay")); err != nil {
		t.Fatal(err)
	}
	d.Exec(`alter function mesh.home owner to current_user; revoke all on function mesh.home from public; grant execute on function mesh.home to relay`)
	code, _, errs := runCommand(t, "migrate", "grants", "service", "app_"+d.Pool.Config().ConnConfig.Database, "--apply", "--database-url", d.URL("relay"))
	if code != exitFailure || !strings.Contains(errs, "nothing was granted") || !strings.Contains(errs, "mesh.home()") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}
