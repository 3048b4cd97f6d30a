//go:build full

package delivery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Relay, handlers and an operator do everything there is to do, each as its own user of nats.conf, and the server denies nothing.
func TestEachRoleDoesItsWholeWork(t *testing.T) {
	t.Parallel()
	doWholeWork(t, meshtest.StartRoles(t))
}

func TestEachRoleMayAckInTheLongForm(t *testing.T) {
	t.Parallel()
	doWholeWork(t, meshtest.StartRolesWithLongAcks(t))
}

func doWholeWork(t *testing.T, roles *meshtest.Roles) {
	admin := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	relays, handlers := roles.As(admin, mesh.RoleRelay), roles.As(admin, mesh.RoleHandler)
	operating, err := mesh.New(admin.NC, mesh.Config{Logger: admin.Log})
	if err != nil {
		t.Fatal(err)
	}
	view := engine.NewView(operating)
	admin.Run("view", view.Run)
	relays.Relay(outbox.RelayConfig{StreamRetention: time.Second, ClaimTimeout: time.Second, Logger: admin.Log})

	// Owners: one that fails for good, one with effects in Postgres, one in order; a tap beside them.
	var mended atomic.Bool
	fails := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "bad" && !mended.Load() {
			return mesh.Permanent(errors.New("no"))
		}
		if d.AggregateID == "shaky" && d.Attempt == 1 {
			return errors.New("not yet")
		}
		return nil
	})
	once := fixture.QuickRetries(outbox.Handle(outbox.New(admin.Pool), mesh.RawRoute("bills", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	ordered := mesh.Handle(mesh.RawRoute("parcels", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	// What a term that ended has lost comes again.
	ordered.AckWait = 2 * time.Second
	late := mesh.Handle(mesh.RawRoute("late", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	archive := mesh.Tap("archive", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	handlers.Mesh.CheckpointInterval = 100 * time.Millisecond
	handled, _ := handlers.Handle(meshtest.Unordered(fixture.QuickRetries(fails)), meshtest.Unordered(once), ordered)
	_, stopLate := handlers.Handle(meshtest.Unordered(late))
	_, stopArchive := handlers.Handle(meshtest.Unordered(archive))
	meshtest.Await(t, "the subscriptions", func() bool {
		list, err := engine.Of(handled).Registry.Durables(t.Context())
		return err == nil && len(list) == 5
	})
	stopLate()

	bad, shaky := meshtest.Event("orders"), meshtest.Event("orders")
	bad.AggregateID = "bad"
	shaky.AggregateID = "shaky"
	dead := admin.Write(bad)[0].Row.ID
	admin.Write(append(fixture.Events("orders", 20), shaky)...)
	admin.Write(fixture.Events("bills", 5)...)
	admin.Write(fixture.Events("parcels", 5)...)
	admin.AwaitCount(outbox.StatusDispatched, 31+22) // with the tap's copies
	admin.AwaitStatus(dead, outbox.StatusFailed)
	meshtest.Await(t, "the relay to trim the stream", func() bool { return fixture.EventsInfo(t, admin.NC).State.FirstSeq > 1 })

	// What the stream has lost is published again.
	admin.Write(fixture.Events("late", 5)...)
	admin.AwaitCount(outbox.StatusDispatching, 5)
	stream, err := operating.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Purge(t.Context(), jetstream.WithPurgeSubject("mesh.events.late.>")); err != nil {
		t.Fatal(err)
	}
	_, stopLate = handlers.Handle(late)
	admin.AwaitCount(outbox.StatusDispatched, 36+22)
	stopLate()
	stopArchive()

	// An operator's work.
	letters, _, err := engine.Of(operating).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
	if err != nil || len(letters) != 1 {
		t.Fatalf("%d dead letters, %v", len(letters), err)
	}
	meshtest.Await(t, "the view to show the failure", func() bool {
		list, _, _, err := view.List(meshtype.RecordFilter{Status: meshtype.RecordFailed}, 10, "")
		return err == nil && len(list) == 1
	})
	op := operator.Operator{DB: admin.Pool, Mesh: operating}
	mended.Store(true)
	if _, err := op.Replay(t.Context(), dead, operator.Action{By: "ada", ResetRetries: true}); err != nil {
		t.Fatal(err)
	}
	admin.AwaitStatus(dead, outbox.StatusDispatched)
	mended.Store(false)
	skipped := admin.Write(bad)[0].Row.ID
	admin.AwaitStatus(skipped, outbox.StatusFailed)
	if _, err := op.Skip(t.Context(), skipped, operator.Action{By: "ada"}); err != nil {
		t.Fatal(err)
	}
	admin.AwaitStatus(skipped, outbox.StatusSkipped)
	awaitRows(t, admin, "archive-on-orders", outbox.StatusDispatching, 1)
	if _, err := op.Refill(t.Context(), "archive", "orders", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(operating).Registry.RenameSubscription(t.Context(), "late", "later", true); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Of(operating).Registry.RefilterSubscription(t.Context(), "later", []string{"late", "more"}, meshtype.RefilterOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(operating).Registry.RemoveSubscription(t.Context(), "archive", meshtype.RemoveOptions{Force: true, Forget: true}); err != nil {
		t.Fatal(err)
	}
	awaitRows(t, admin, "archive-on-orders", outbox.StatusSkipped, 1)
	if _, err := engine.Of(handled).Ledger.Blocked(t.Context(), "parcels"); err != nil {
		t.Error(err)
	}
	if err := engine.Of(operating).DeadLetters.DiscardDeadLetter(t.Context(), letters[0].Seq); err != nil {
		t.Error(err)
	}

	// The relay's: rows past their retention take their records and dead letters along.
	p := fixture.Purger(t, relays, time.Millisecond, fixture.Week)
	if gone, _ := rows(t, p); gone == 0 {
		t.Error("no row is purged")
	}
	if err := p.Ledger(t.Context()); err != nil {
		t.Fatal(err)
	}
	if letters, _, err := engine.Of(operating).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, ""); err != nil || len(letters) != 0 {
		t.Errorf("%d dead letters are left, %v", len(letters), err)
	}
	for _, e := range []*meshtest.Env{admin, relays, handlers} {
		roles.Settle(e.NC)
	}
	if denied := roles.Denied(); len(denied) > 0 {
		slices.Sort(denied)
		t.Errorf("the server denied\n%s", strings.Join(slices.Compact(denied), "\n"))
	}
}

// What is another role's work, or nobody's, the server denies.
func TestEachRoleIsRefusedWhatIsNotItsWork(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	nobodys := []string{
		"$JS.ACK._.hash.OTHER.x.1.1.1.1.0", "$JS.ACK.OTHER.x.MESH_EVENTS.1.1.1.0",
		"$JS.API.STREAM.DELETE.OTHER", "$JS.API.STREAM.CREATE.OTHER", "$JS.API.CONSUMER.CREATE.OTHER", "$JS.API.CONSUMER.CREATE.OTHER.MESH_EVENTS.x",
		"$JS.API.STREAM.MSG.GET.OTHER", "$JS.API.META.LEADER.STEPDOWN", "$JS.API.ACCOUNT.PURGE.x", "$KV.other.key", "other", "_INBOX.x", "_INBOX_relay.x", "_INBOX_handler.x", "_INBOX_admin.x",
	}
	changesStreams := []string{
		"$JS.API.STREAM.CREATE.MESH_EVENTS", "$JS.API.STREAM.DELETE.MESH_EVENTS", "$JS.API.STREAM.UPDATE.MESH_EVENTS", "$JS.API.STREAM.DELETE.KV_mesh-failures",
		"$JS.API.STREAM.DELETE.MESH_DEAD", "$JS.API.STREAM.SNAPSHOT.MESH_EVENTS", "$JS.API.STREAM.MSG.DELETE.MESH_EVENTS", "$JS.API.STREAM.PURGE.MESH_OUTCOMES",
		"$JS.API.STREAM.PURGE.MESH_DEAD", "$JS.API.STREAM.PURGE.KV_mesh-floors", "$JS.API.STREAM.LIST", "$JS.API.STREAM.NAMES",
	}
	for role, refused := range map[mesh.Role][]string{
		mesh.RoleRelay: slices.Concat(nobodys, changesStreams, []string{
			"mesh.outcomes.x", "mesh.dead.orders.orders.created", "$JS.API.CONSUMER.CREATE.MESH_EVENTS.own_orders", "$JS.API.CONSUMER.CREATE.MESH_EVENTS.own_orders.mesh.events.orders.>",
			"$JS.API.CONSUMER.DURABLE.CREATE.MESH_EVENTS.own_orders", "$JS.API.CONSUMER.DELETE.MESH_EVENTS.own_orders", "$JS.API.CONSUMER.MSG.NEXT.MESH_EVENTS.own_orders",
			"$JS.ACK.MESH_EVENTS.own_orders.1.1.1.1.0", "$KV.mesh-floors.owner.orders",
		}),
		mesh.RoleHandler: slices.Concat(nobodys, changesStreams, []string{
			"mesh.events.orders.created", "mesh.replay.orders.orders.created", "$JS.API.STREAM.PURGE.MESH_EVENTS", "$JS.API.STREAM.PURGE.KV_mesh-failures",
			"$JS.API.STREAM.MSG.GET.MESH_DEAD", "$JS.API.STREAM.MSG.DELETE.MESH_DEAD", "$JS.API.STREAM.MSG.GET.MESH_OUTCOMES", "$JS.API.CONSUMER.CREATE.MESH_OUTCOMES.x",
			"$JS.API.CONSUMER.MSG.NEXT.MESH_OUTCOMES.x", "$JS.ACK.MESH_OUTCOMES.x.1.1.1.1.0",
			"$JS.API.STREAM.MSG.GET.KV_mesh-webhooks", "$JS.API.CONSUMER.CREATE.KV_mesh-webhooks.x", "$JS.API.CONSUMER.CREATE.KV_mesh-webhooks", "$KV.mesh-webhooks.endpoint.x",
		}),
		mesh.RoleWebhook: slices.Concat(nobodys, changesStreams, []string{
			"mesh.events.orders.created", "mesh.replay.orders.orders.created", "mesh.commands.payment.refund", "$KV.mesh-commands.x", "$KV.mesh-webhooks.endpoint.x", "$KV.mesh-admin.x",
			"$JS.API.STREAM.MSG.GET.KV_mesh-admin",
		}),
		mesh.RoleAdmin: slices.Concat(nobodys, []string{"mesh.events.orders.created", "mesh.outcomes.x", "mesh.dead.orders.orders.created"}),
	} {
		t.Run(string(role), func(t *testing.T) {
			nc := roles.Connect(role)
			var want []string
			for _, subject := range refused {
				if err := nc.Publish(subject, []byte("{}")); err != nil {
					t.Fatal(err)
				}
				want = append(want, `Publish to "`+subject+`"`)
			}
			for _, inbox := range []string{"_INBOX.>", ">", "mesh.>", "$JS.>", "$KV.>", "_INBOX_relay.>", "_INBOX_handler.>", "_INBOX_admin.>"} {
				if inbox == "_INBOX_"+string(role)+".>" {
					continue
				}
				if _, err := nc.SubscribeSync(inbox); err != nil {
					t.Fatal(err)
				}
				want = append(want, `Subscription to "`+inbox+`"`)
			}
			roles.Settle(nc)
			meshtest.Await(t, "everything to be denied: "+string(role), func() bool {
				denied := roles.Denied()
				want = slices.DeleteFunc(want, func(w string) bool {
					return slices.ContainsFunc(denied, func(d string) bool { return strings.HasPrefix(d, string(role)+": ") && strings.HasSuffix(d, w) })
				})
				if len(want) > 0 {
					t.Log("not denied yet: ", want)
				}
				return len(want) == 0
			})
		})
	}
}

// An event that the relay's user may not publish stays pending, is logged with its subject, and goes out once the permission is there.
func TestEventThatMayNotBePublishedWaitsForThePermission(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	admin := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	handlers := roles.As(admin, mesh.RoleHandler)
	var s fixture.Sink
	handlers.Handle(s.On("orders"))
	log := &lines{}
	// The admin user may all that this relay does, but publish events.
	m, err := mesh.New(roles.Connect(mesh.RoleAdmin), mesh.Config{Logger: log.logger()})
	if err != nil {
		t.Fatal(err)
	}
	relay, err := outbox.NewRelay(admin.Pool, m, outbox.RelayConfig{Logger: log.logger()})
	if err != nil {
		t.Fatal(err)
	}
	stop := admin.Run("relay that may not publish", relay.Run)
	id := admin.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the denial to be logged", func() bool {
		return log.has(`"level":"error"`, `"subject":"mesh.events.orders.order.created"`, "may not publish to mesh.events.orders.order.created")
	})
	row, attempts := admin.Row(id)
	if row.Status != outbox.StatusPending || len(attempts) != 0 || row.RetryCount != 0 {
		t.Errorf("the row is %s with %d attempts", row.Status, len(attempts))
	}
	if failed := promtest.Gather(t, relay.Collector())[fixture.Metric("publish_errors_total")]; failed == 0 {
		t.Error("no metric tells of a publish that failed")
	}
	stop()
	roles.As(admin, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	admin.AwaitStatus(id, outbox.StatusDispatched)
}

// lines are those of a log.
type lines struct {
	mu   sync.Mutex
	text []string
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, string(p))
	return len(p), nil
}

func (l *lines) logger() zerolog.Logger { return zerolog.New(l) }

// has reports whether one line holds all parts.
func (l *lines) has(parts ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.text, func(line string) bool {
		return !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) })
	})
}
