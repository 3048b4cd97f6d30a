//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func asPerson(ctx context.Context) context.Context {
	return access.WithActor(ctx, access.Actor{Name: "ada", Person: &access.Person{}})
}

// runAdmin runs an admin server without a socket, and does not wait for it to be ready.
func runAdmin(t *testing.T, env *meshtest.Env, db *pgxpool.Pool, name string) *admin.Admin {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	a, err := admin.New(admin.Config{DB: db, Mesh: m, BackupKey: meshtest.BackupKey, Logger: env.Log, OutboxName: name})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("admin of "+name, a.Run)
	return a
}

func (s *server) retire(name string) reply {
	s.t.Helper()
	return s.ask("POST", base+"/outboxes/"+name+"/retire", "")
}

func TestRetireTakesOnlyOutboxesThatAreGone(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	for _, name := range []string{"unused", "hung"} { // neither ever had a relay
		other := shop.beside(outboxNamed(name))
		source := shop.awaitOutbox(name, adminIs(client.OutboxAdminRunning)).Source
		other.stop()
		if name == "hung" {
			if _, err := shop.env.NC.SubscribeSync("mesh.admin.ask." + source); err != nil {
				t.Fatal(err)
			}
		}
	}
	announce := func(key string, document any) {
		data, _ := json.Marshal(document)
		if _, err := bucket.New(shop.admin.Service.Mesh).Put(t.Context(), key, data, 0, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	gone, denied := uuid.NewString(), uuid.NewString()
	announce(outboxname.RegistrationKey+gone, client.Outbox{Source: gone, Name: "gone.mesh", SeenAt: time.Now().Add(-5 * time.Minute)})
	announce(outboxname.EntryKey+denied, outboxname.Entry{Source: denied, Name: "denied", Denied: true, At: time.Now()})
	shop.awaitOutbox("gone", adminIs(client.OutboxAdminStopped))
	shop.awaitOutbox("denied", adminIs(client.OutboxAdminDenied))
	for name, want := range map[string]int{"unused": 200, "gone": 200, "denied": 409} {
		if r := shop.retire(name); r.status != want {
			t.Errorf("retire %s: got %s, want %d", name, r, want)
		}
	}
	shop.admin.Peers().SetTimeout(peers.DefaultTimeout)
	if r := shop.retire("hung"); r.status != 409 {
		t.Errorf("retire hung: got %s, want 409", r)
	}
}

func TestRestoredDatabaseDoesNotActForItsOriginal(t *testing.T) {
	t.Parallel()
	servers, stopRelays := servedOutboxes(t, "billing")
	billing := servers[0]
	original := billing.awaitOutbox("billing", func(o client.OutboxInfo) bool { return uuid.Validate(o.Source) == nil }).Source
	stopRelays[0]()
	billing.sql(`update mesh.meta set home = 'another server'`) // as after a restore behind the same URL
	meshtest.Await(t, "the server to stop answering for the original", func() bool {
		billing.enqueueIn(original, "{}", "Idempotency-Key: k") // makes the server read its ids
		a, err := billing.admin.Peers().Call(asPerson(t.Context()), original, peers.Request{Path: "/me"})
		return err == nil && a.Reason == client.OutboxNoAdmin
	})
	if r := billing.ask("POST", base+"/outboxes/"+original+"/retire", ""); r.status != 409 || !strings.Contains(r.problem.Detail, "adopt") {
		t.Errorf("retiring the original: got %s, want 409 that advises to adopt it", r)
	}
}

func TestServerThatStartsWithoutPostgresListsItsOutboxOnce(t *testing.T) {
	t.Parallel()
	billing := serve(t, meshtest.New(t), outboxNamed("billing"))
	billing.awaitOutbox("billing", func(o client.OutboxInfo) bool { return !o.AdminSeenAt.IsZero() })
	billing.stop()
	down, err := pgxpool.NewWithConfig(t.Context(), billing.env.Pool.Config())
	if err != nil {
		t.Fatal(err)
	}
	down.Close()
	a := runAdmin(t, billing.env, down, "billing")
	var list []client.OutboxInfo
	meshtest.Await(t, "the directory", func() bool {
		list, err = a.Peers().List(t.Context())
		return err == nil
	})
	if len(list) != 1 || list[0].Name != "billing" || !list[0].Own {
		t.Errorf("got %+v, want billing alone, as the server's own", list)
	}
}

func TestFirstRelayDoesNotLookLikeAnotherOutbox(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.awaitOutbox("shop", func(o client.OutboxInfo) bool { return !o.AdminSeenAt.IsZero() })
	shop.env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to be seen", func() bool {
		shop.admin.Peers().SampleRelays(t.Context())
		list, err := shop.admin.Peers().List(t.Context())
		if len(list) > 1 {
			t.Fatalf("got %+v, want shop alone", list)
		}
		return err == nil && list[0].Relay == client.OutboxRelayActive
	})
}

func TestAnswerIsPartialUntilTheRelaysWereListed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	js := m.JetStream()
	outcomes, err := js.Stream(t.Context(), m.Names.OutcomesStream())
	if err != nil || js.DeleteStream(t.Context(), m.Names.OutcomesStream()) != nil {
		t.Fatalf("cannot delete the outcomes: %v", err)
	}
	s := &server{admin: runAdmin(t, env, env.Pool, "shop")}
	meshtest.Await(t, "the outbox to be announced", func() bool {
		o, _ := s.admin.Peers().Find(t.Context(), "shop")
		return !o.AdminSeenAt.IsZero()
	})
	meshtest.Await(t, "an entry for the unknown outboxes", func() bool { return reasonsOf(asPerson(t.Context()), s) == "shop: other outboxes:failed " })
	if _, err := js.CreateStream(t.Context(), outcomes.CachedInfo().Config); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "a complete answer", func() bool { return reasonsOf(asPerson(t.Context()), s) == "shop: " })
}

func TestNewOutboxIsListedOnceBeforeItsSourceIDIsAnnounced(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	billing := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC)
	pool := pgtest.Reopen(t, billing.Pool, func(*pgx.ConnConfig) {})
	runAdmin(t, billing, pool, "billing")
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))
	pool.Close() // so billing's admin server never learns the source id

	startRelay := func(env *meshtest.Env) (listed client.OutboxInfo) {
		env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "shop to see the relay", func() bool {
			shop.admin.Peers().SampleRelays(t.Context())
			ids, _ := operator.DefaultSchema.Sources(t.Context(), env.Pool)
			listed, _ = shop.admin.Peers().Find(t.Context(), ids.Source)
			return listed.Relay == client.OutboxRelayActive
		})
		return listed
	}
	if o := startRelay(billing); o.Name != "billing" || o.Admin != client.OutboxAdminRunning {
		t.Errorf("got %+v, want billing with its admin server", o)
	}
	if got, want := reasonsOf(asPerson(t.Context()), shop), "billing: shop: "; got != want {
		t.Errorf("got the answers %q, want %q", got, want)
	}
	if o := startRelay(meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC)); o.Admin != client.OutboxAdminNone {
		t.Errorf("another database's relay: got %+v, want an outbox without an admin server", o)
	}
}

func TestOverviewNamesAnotherOutboxsSlowDatabase(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	servers[0].admin.Peers().SetTimeout(peers.DefaultTimeout)
	tx, err := pgtest.Reopen(t, servers[1].env.Pool, func(*pgx.ConnConfig) {}).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := tx.Exec(t.Context(), `lock table mesh.outbox`); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "a verdict that names billing's slow Postgres", func() bool {
		o := decoded[client.Overview](servers[0], "GET", "/overview?outbox=*", "")
		return o.State != "ok" && strings.Contains(o.Verdict, "Postgres is slow in billing") &&
			slices.ContainsFunc(o.Asked, func(a client.OutboxAnswer) bool { return a.Name == "billing" && a.State != "ok" })
	})
}

func TestRevokedTokenAndTenantReachNoOtherOutbox(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.beside(outboxNamed("billing"))
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))
	token, _, err := shop.admin.Service.Tokens.Create(t.Context(), "gone", []string{"*"}, 0)
	if err == nil {
		_, err = shop.admin.Service.Tokens.Revoke(t.Context(), token.ID)
	}
	if err != nil {
		t.Fatal(err)
	}
	// The answering server refuses them itself, even if the asking server did not.
	for name, actor := range map[string]access.Actor{
		"a revoked token": {Name: "gone", TokenID: token.ID},
		"a tenant":        {Name: "bob", Person: &access.Person{Permissions: []string{"*"}, Tenant: &access.Tenant{Name: "acme"}}},
	} {
		meshtest.Await(t, name+" to be refused", func() bool {
			a, err := shop.admin.Peers().Call(access.WithActor(t.Context(), actor), "billing", peers.Request{Path: "/events"})
			return err == nil && a.Status == 403
		})
	}
}
