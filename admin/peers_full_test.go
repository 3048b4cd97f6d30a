//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRequestRunsInTheNamedOutbox(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	shop := serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)), outboxNamed("shop", "pin"))
	billing := shop.beside(outboxNamed("billing", "iban"))
	source := shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning)).Source

	const payload = `{"iban":"DE02","pin":"seven","total":12}`
	created := shop.enqueueIn("billing", payload, "Idempotency-Key: k")
	if created.status != 201 || billing.env.Count("pending") != 1 || shop.env.Count("pending") != 0 {
		t.Fatalf("got %s and %d rows in billing, want 201 and one row there alone", created, billing.env.Count("pending"))
	}
	if r := billing.enqueueIn("billing", payload, "Idempotency-Key: k"); r.header.Get("Idempotency-Replayed") != "true" {
		t.Errorf("the repeat at the outbox's own server: got %s, want the stored response", r)
	}
	var events client.EventPage
	if r := shop.ask("GET", base+"/events?outbox="+source, ""); json.Unmarshal(r.body, &events) != nil || len(events.Items) != 1 {
		t.Fatalf("the list by the outbox's id: got %s, want one event", r)
	}
	for _, path := range []string{"/events/" + events.Items[0].Id + "?outbox=billing", "/events/export?format=csv&payloads=true&outbox=billing"} {
		r := shop.raw("GET", base+path, "", []string{"Authorization: Bearer " + shop.token})
		if text := string(r.body); r.status != 200 || !strings.Contains(text, "total") || strings.Contains(text, "DE02") || strings.Contains(text, "seven") {
			t.Errorf("%s: got %s, want the payload without the hidden fields of either server", path, r)
		}
	}

	var audit client.AuditPage
	_ = json.Unmarshal(shop.ask("GET", base+"/audit", "").body, &audit)
	for _, e := range audit.Items {
		if e.Action == "enqueueEvent" && (e.Actor != "root" || e.TokenId == "" || e.Remote != "127.0.0.1" || e.Outbox != "billing") {
			t.Errorf("got the audit entry %+v, want root at 127.0.0.1 in billing", e)
		}
	}

	job := shop.ask("POST", base+"/events/skip-batch?outbox=billing", `{"filter":{"status":"pending"}}`)
	if job.status != 202 || !strings.HasSuffix(job.header.Get("Location"), "?outbox=billing") {
		t.Fatalf("got %s at %q, want a job in billing", job, job.header.Get("Location"))
	}
	billing.env.AwaitCount("skipped", 1)

	viewer := shop.newToken("viewer", "outbox:event:view")
	if r := shop.enqueueIn("billing", "{}", "Authorization: Bearer "+viewer); !r.is(403, "permission_denied") {
		t.Errorf("a viewer's action: got %s, want 403", r)
	}
	if r := shop.ask("GET", base+"/events?outbox=biling", ""); !r.is(404, "no_such_outbox") || !strings.Contains(r.problem.Detail, "billing, shop") {
		t.Errorf("got %s, want 404 with the names", r)
	}
	if r := shop.enqueueIn("*", "{}"); r.status != 422 || !r.names("outbox") {
		t.Errorf("an action in all outboxes: got %s, want 422", r)
	}
	if denied := roles.Denied(); len(denied) > 0 {
		t.Errorf("got the violations %v, want none with nats.conf", denied)
	}
}

func TestLargeRequestsAndAnswersCrossOutboxesInChunks(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.beside(outboxNamed("billing"))
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))
	text := strings.Repeat("0123456789", 60_000)
	for range 3 {
		if r := shop.enqueueIn("billing", `"`+text+`"`); r.status != 201 {
			t.Fatalf("got %.300s, want 201", r)
		}
	}
	for range 6 { // more exports than may run at once, so each must have released its slot
		r := shop.raw("GET", base+"/events/export?format=csv&payloads=true&outbox=billing", "", []string{"Authorization: Bearer " + shop.token})
		if got := strings.Count(string(r.body), text); r.status != 200 || got != 3 {
			t.Fatalf("got status %d and %d whole payloads in %d bytes, want 200 and 3", r.status, got, len(r.body))
		}
	}
	// Exports that the caller abandons release their slots too.
	o, _ := shop.admin.Peers().Find(t.Context(), "billing")
	ctx := access.WithActor(t.Context(), access.Actor{Name: "ada", Person: &access.Person{Permissions: []string{"*"}}})
	export := peers.Request{Path: "/events/export", Query: map[string][]string{"format": {"csv"}, "payloads": {"true"}}}
	for range 6 {
		meshtest.Await(t, "an export to start", func() bool {
			response, _ := shop.admin.Peers().Open(ctx, o, export)
			return response != nil && response.Body.Close() == nil && response.StatusCode == 200
		})
	}
}

func TestOtherOutboxChecksTheCaller(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"), func(cfg *admin.Config) {
		cfg.Login = func(*http.Request) (*admin.User, error) {
			return &admin.User{Name: "ada@example.com", Permissions: []string{"outbox:event:create"}}, nil
		}
	})
	billing := shop.beside(outboxNamed("billing"))
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))

	r := httptest.NewRequest("POST", "http://localhost/mesh"+base+"/events?outbox=billing",
		strings.NewReader(`{"consumer":"mail","eventType":"t","aggregateType":"order","aggregateId":"1","payload":{}}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	shop.admin.Handler("/mesh").ServeHTTP(w, r)
	if audit := billing.ask("GET", base+"/audit?limit=1", ""); w.Code != 201 || !strings.Contains(string(audit.body), `"actor":"ada@example.com"`) {
		t.Errorf("a person's action: got %d %s and the audit log %s, want 201 and their name", w.Code, w.Body, audit)
	}

	for name, actor := range map[string]access.Actor{
		"an anonymous caller":         {Name: "anonymous"},
		"an unknown token":            {Name: "gone", TokenID: "aaaaaaaaaa", Token: &access.Token{Permissions: []string{"*"}}},
		"a person without permission": {Name: "bob", Person: &access.Person{Name: "bob"}},
	} {
		a, err := shop.admin.Peers().Call(access.WithActor(t.Context(), actor), "billing", peers.Request{Path: "/events"})
		if err != nil || a.Status != 403 || a.Reason != client.OutboxRefused {
			t.Errorf("%s: got %d %q %s, %v; want 403, refused", name, a.Status, a.Reason, a.Body, err)
		}
	}
}

//test:slow
func TestOutboxesThatDoNotAnswerAreNamed(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	for _, name := range []string{"stopped", "hung"} {
		other := shop.beside(outboxNamed(name))
		source := shop.awaitOutbox(name, adminIs(client.OutboxAdminRunning)).Source
		other.stop()
		if name == "hung" {
			if _, err := shop.env.NC.SubscribeSync("mesh.admin.ask." + source); err != nil {
				t.Fatal(err)
			}
		}
	}
	stopped := shop.awaitOutbox("stopped", adminIs(client.OutboxAdminStopped))

	ctx := access.WithActor(t.Context(), access.Actor{Name: "ada", Person: &access.Person{}})
	shop.admin.Peers().SetTimeout(peers.DefaultTimeout)
	const want = "hung:timeout shop: stopped:no_admin "
	meshtest.Await(t, "the reasons "+want, func() bool { // on a busy machine, any outbox may time out once
		got := reasonsOf(ctx, shop)
		t.Logf("got %q", got)
		return got == want
	})
	if r := shop.ask("GET", base+"/events?outbox=stopped", ""); r.status != 503 || !strings.Contains(r.problem.Detail, "no admin server") {
		t.Errorf("got %s, want 503 with the reason", r)
	}
	if err := shop.admin.Peers().Forget(t.Context(), stopped.Source); err != nil {
		t.Fatal(err)
	}
	if r := shop.ask("GET", base+"/events?outbox=stopped", ""); !r.is(404, "no_such_outbox") {
		t.Errorf("a forgotten outbox: got %s, want 404", r)
	}
}

func reasonsOf(ctx context.Context, s *server) (text string) {
	answers, _ := s.admin.Peers().CallAll(ctx, peers.Request{Path: "/me"})
	for _, a := range answers {
		text += fmt.Sprintf("%s:%s ", a.Outbox.Name, a.Reason)
	}
	return text
}

func TestAdminUserWhoMayNotAskIsToldWhatToGrant(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartFirstReleaseRoles(t)
	shop := serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)), outboxNamed("shop"))
	shop.beside(outboxNamed("billing"))
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminDenied))
	if r := shop.ask("GET", base+"/events?outbox=billing", ""); r.status != 503 || !strings.Contains(r.problem.Detail, "mesh.admin.>") {
		t.Errorf("got %s, want 503 with the subject to grant", r)
	}
	if r := shop.enqueueIn("shop", "{}"); r.status != 201 {
		t.Errorf("the server's own outbox: got %s, want 201", r)
	}
	if denied := strings.Join(roles.Denied(), "\n"); strings.Contains(denied, "mesh.admin.") {
		t.Errorf("got the violations %s, want none for mesh.admin", denied)
	}
}

func TestDirectoryFollowsAnOutboxsRelay(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.admin.Peers().SetSilentAfter(time.Millisecond)
	billing := shop.beside()
	name := billing.env.Pool.Config().ConnConfig.Database
	shop.awaitOutbox(name, func(o client.OutboxInfo) bool { return o.Relay == client.OutboxRelayUnknown })

	_, stop := billing.env.Relay(outbox.RelayConfig{}) // gives the outbox its source id
	shop.awaitOutbox(name, func(o client.OutboxInfo) bool {
		return o.Relay == client.OutboxRelayActive && o.Admin == client.OutboxAdminRunning
	})
	if r := shop.enqueueIn(name, "{}"); r.status != 201 {
		t.Errorf("got %s, want 201", r)
	}
	stop()
	shop.awaitOutbox(name, func(o client.OutboxInfo) bool { return o.Relay == client.OutboxRelaySilent && !o.RelaySeenAt.IsZero() })
	m := shop.admin.Service.Mesh
	source := shop.awaitOutbox("shop", adminIs(client.OutboxAdminRunning)).Source
	if got := outboxname.Lookup(t.Context(), m.JetStream(), m.Names, map[string]string{source: "postgres.mesh"})[source]; got != "shop" {
		t.Errorf("got the name %q without an admin server's help, want shop", got)
	}
	if got := shop.admin.Peers().Names(); len(got) != 2 {
		t.Errorf("got the outboxes %v, want 2", got)
	}
}

func TestAdminServersReplaceALostKeyAndDirectory(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.beside(outboxNamed("billing"))
	source := shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning)).Source
	b := bucket.New(shop.admin.Service.Mesh)
	for _, key := range []string{"outbox.peers.key", outboxname.EntryKey + source} {
		before, revision, _, err := b.Get(t.Context(), key)
		if err != nil || b.Remove(t.Context(), key, revision) != nil {
			t.Fatalf("cannot remove %s: %v", key, err)
		}
		meshtest.Await(t, key+" to be replaced", func() bool {
			after, _, found, _ := b.Get(t.Context(), key)
			return found && string(after) != string(before)
		})
	}
	ctx := access.WithActor(t.Context(), access.Actor{Name: "ada", Person: &access.Person{}})
	meshtest.Await(t, "both outboxes to answer", func() bool { return reasonsOf(ctx, shop) == "billing: shop: " })
}

func TestFrozenAdminServerLeavesItsOutboxToTheOther(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	shop.beside(outboxNamed("billing"))
	source := shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning)).Source
	if _, err := shop.env.NC.QueueSubscribeSync("mesh.admin.ask."+source, "admin"); err != nil {
		t.Fatal(err)
	}
	for range 12 {
		if r := shop.ask("GET", base+"/events?outbox=billing", ""); r.status != 200 {
			t.Fatalf("got %s, want the answer of the server that runs", r)
		}
	}
	for _, o := range decoded[client.Overview](shop, "GET", "/overview", "").Outboxes {
		if o.Name != "shop" && o.Name != "billing" {
			t.Errorf("the overview calls an outbox %q", o.Name)
		}
	}
}
