//go:build full

package admin_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func onChildNATS(t *testing.T) (*meshtest.Env, *natsd.Child) {
	t.Helper()
	child := natstest.Child(t)
	nc, err := mesh.Connect(child.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	return meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), child
}

// restarted is a new admin server in the place of s. It does not wait to be ready.
func (s *server) restarted() *server {
	s.t.Helper()
	s.stop()
	m, err := mesh.New(s.env.NC, mesh.Config{Logger: s.env.Log})
	if err != nil {
		s.t.Fatal(err)
	}
	next := *s
	if next.admin, err = admin.New(admin.Config{DB: s.env.Pool, Mesh: m, BackupKey: meshtest.BackupKey, Logger: s.env.Log}); err != nil {
		s.t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	stopRun := s.env.Run("admin", next.admin.Run)
	stopServe := s.env.Run("admin's socket", func(ctx context.Context) error { return next.admin.Serve(ctx, l) })
	next.base = "http://" + l.Addr().String()
	next.stop = func() { stopServe(); stopRun() }
	return &next
}

func (s *server) logIn(token string) reply {
	return s.raw("POST", base+"/session", "", []string{"Authorization: Bearer " + token})
}

func (s *server) sql(statement string, args ...any) int64 {
	s.t.Helper()
	tag, err := s.env.Pool.Exec(s.t.Context(), statement, args...)
	if err != nil {
		s.t.Fatal(err)
	}
	return tag.RowsAffected()
}

func TestLoginsWhileNATSIsDown(t *testing.T) {
	t.Parallel()
	env, child := onChildNATS(t)
	s := serve(t, env)
	event := base + "/events/" + env.Write(meshtest.Event("orders"))[0].Row.ID
	ann, leaked, uncopied := s.newToken("ann", "*"), s.newToken("leaked", "*"), s.newToken("uncopied", "*")
	meshtest.Await(t, "the tokens' copies", func() bool { return s.sql(`select from mesh.admin_backup where key like 'token.%'`) == 4 })
	endpoint := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", `{"name":"acme","url":"`+newFine(t)+`","secret":"`+hookSecret+`"}`, 201)
	s.ask("POST", base+"/webhook-endpoints/"+endpoint.Id+"/disable", `{"reason":"moving"}`)
	meshtest.Await(t, "the endpoint's copy", func() bool { return s.sql(`select from mesh.admin_backup where key like 'endpoint.%'`) == 2 })
	child.Kill()
	meshtest.Await(t, "the connection to end", func() bool { return !env.NC.IsConnected() })
	s.sql(`delete from mesh.admin_backup where document->>'name' = 'uncopied'`)

	if r := s.logIn(uncopied); r.status != 200 || r.header.Get("Jetmesh-Audit") != "deferred" {
		t.Errorf("a token that only the cache has: %s, %v", r, r.header)
	}
	if _, err := s.admin.Service.Tokens.Revoke(t.Context(), strings.Split(leaked, "_")[1]); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the revocation in Postgres to count", func() bool { return s.raw("GET", event, "", []string{"Authorization: Bearer " + leaked}).status == 401 })

	s = s.restarted()
	for name, token := range map[string]string{"revoked": leaked, "wrong secret": ann[:len(ann)-26] + strings.Repeat("A", 26)} {
		if r := s.logIn(token); r.status != 401 {
			t.Errorf("%s: got %s; want status 401", name, r)
		}
	}
	meshtest.Await(t, "a token that only Postgres has to log in", func() bool { return s.logIn(ann).status == 200 })
	if d := answer[client.EventDetail](t, s.ask("GET", event, "")); d.Consumer != "orders" || len(d.Incomplete) == 0 {
		t.Errorf("the event is %+v; want an event of orders, marked incomplete", d)
	}
	for _, path := range []string{"/events", "/events/failure-summary", "/failure-groups", "/scheduled-events", "/sagas", "/relays", "/overview", "/charts", "/doctor", "/webhook-endpoints"} {
		if r := s.ask("GET", base+path, ""); r.status != 200 {
			t.Errorf("%s: got %s; want status 200", path, r)
		}
	}
	if e := answer[client.WebhookEndpoint](t, s.ask("GET", base+"/webhook-endpoints/"+endpoint.Id, "")); e.Name != "acme" || e.Enabled || !e.FromCopy {
		t.Errorf("the endpoint is %+v; want Name \"acme\", Enabled false, FromCopy true", e)
	}
	if r := s.ask("POST", event+"/skip", "{}"); !r.is(503, "unavailable") || env.Count(outbox.StatusSkipped) != 0 {
		t.Errorf("a change without the audit log: %s", r)
	}

	back := time.Now()
	if err := child.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the held entries to be moved", func() bool { return s.sql(`select from mesh.admin_backup where bucket = 'MESH_AUDIT'`) == 0 })
	var actors []string
	for _, e := range s.audit("?outcome=ok").Items {
		if e.Action != "createSession" {
			continue
		}
		actors = append(actors, e.Actor)
		if !e.Late || e.At.After(back) {
			t.Errorf("the audit log has %+v; want a late entry from before NATS came back", e)
		}
	}
	if !slices.Equal(actors, []string{"ann", "uncopied"}) {
		t.Errorf("logged in: got %q; want ann and uncopied", actors)
	}
	meshtest.Await(t, "the revocation to reach NATS", func() bool {
		tokens, _ := s.admin.Service.Tokens.List(t.Context())
		return slices.ContainsFunc(tokens, func(token admin.Token) bool { return token.Name == "leaked" && !token.RevokedAt.IsZero() })
	})
}

// A NATS that hangs is slow at first, and down once it has answered nothing for long. Postgres is read all the while.
//
//test:slow
func TestReadsWhileNATSHangs(t *testing.T) {
	t.Parallel()
	env, child := onChildNATS(t)
	s := serve(t, env)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopHandler := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no stock")) }))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	stopHandler()
	stopRelay()
	var o client.Overview
	await := func(what string, holds func(nats client.ServerState) bool) {
		t.Helper()
		meshtest.Await(t, what, func() bool {
			o = answer[client.Overview](t, s.ask("GET", base+"/overview", ""))
			return holds(o.Servers[1])
		})
	}
	await("the subscription", func(nats client.ServerState) bool { return o.Subscriptions.Total == 1 && !nats.Slow })
	if err := child.Pause(); err != nil {
		t.Fatal(err)
	}
	defer child.Resume()

	await("NATS to be slow", func(nats client.ServerState) bool { return nats.Slow })
	if nats := o.Servers[1]; !nats.Answers || o.State == "away" || nats.AsOf.IsZero() || !nats.AsOf.Before(o.AsOf) || o.Subscriptions.Total != 1 {
		t.Errorf("the overview is %+v; want NATS reachable with older data, a state other than away, and one subscription", o)
	}
	if r := s.logIn(s.token); r.status != 200 {
		t.Errorf("got %v; want status 200", r)
	}
	event := s.ask("GET", base+"/events/"+id, "")
	if d := answer[client.EventDetail](t, event); len(d.Attempts) != 1 || len(d.Incomplete) == 0 {
		t.Errorf("the event is %+v; want one attempt, marked incomplete", d)
	}
	if tag := event.header.Get("ETag"); tag != "" {
		t.Errorf("got the ETag %s without the failure record, want none", tag)
	}
	if trace := answer[client.Trace](t, s.ask("GET", base+"/trace/"+id, "")); len(trace.Incomplete) == 0 || slices.Contains(trace.Incomplete, "sagas") {
		t.Errorf("the trace lacks %q; want some missing parts, but not the sagas", trace.Incomplete)
	}
	await("NATS to be down", func(nats client.ServerState) bool { return !nats.Answers && !nats.Slow })

	if err := child.Resume(); err != nil {
		t.Fatal(err)
	}
	await("NATS to be back", func(nats client.ServerState) bool { return nats.Answers && !nats.Slow })
	meshtest.Await(t, "the held entry to be moved", func() bool { return s.sql(`select from mesh.admin_backup where bucket = 'MESH_AUDIT'`) == 0 })
	if entries := s.audit("?outcome=ok").Items; len(entries) != 1 {
		t.Errorf("one login left %+v; want one entry", entries)
	}
}

// A late entry is older than its neighbours, and must not end the search for an event's actions.
func TestLateLoginHidesNoActionFromATrace(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	id := s.env.Write(meshtest.Event("orders"))[0].Row.ID
	if r := s.ask("POST", base+"/events/"+id+"/skip", "{}"); r.status != 200 {
		t.Fatalf("got %v; want status 200", r)
	}
	late := client.AuditEntry{At: time.Now().Add(-time.Hour), Actor: "ann", Action: "createSession", Outcome: "ok", Late: true}
	if err := s.admin.Service.Audit.WriteAudit(t.Context(), late); err != nil {
		t.Fatal(err)
	}
	if r := s.ask("GET", base+"/trace/"+id, ""); !strings.Contains(string(r.body), "skipEvent") {
		t.Errorf("got %v; want a body with \"skipEvent\"", r)
	}
}
