//go:build full

package admin_test

import (
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

// Right after an outage, or if only the revoking command could not reach NATS, the server's watch is current and lacks the revocation.
func TestRevocationInPostgresCountsWhileNATSIsUp(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	id := s.env.Write(meshtest.Event("orders"))[0].Row.ID
	leaked := s.newToken("leaked", "*")
	meshtest.Await(t, "the token's copy", func() bool {
		return s.sql(`update mesh.admin_backup set document = (document::jsonb || '{"revokedAt":"2020-01-01T00:00:00Z"}')::json where document->>'name' = 'leaked'`) == 1
	})
	if r := s.raw("POST", base+"/events/"+id+"/skip", "{}", []string{"Authorization: Bearer " + leaked}); r.status != 401 {
		t.Errorf("the first request after the revocation: %s", r)
	}
}

//test:slow
func TestDeletedTokenStaysInvalidWhileNATSIsDown(t *testing.T) {
	t.Parallel()
	env, child := onChildNATS(t)
	s := serve(t, env)
	gone := s.newToken("gone", "*")
	id := strings.Split(gone, "_")[1]
	copied := func() bool { return s.sql(`select from mesh.admin_backup where key = $1`, "token."+id) == 1 }
	meshtest.Await(t, "the token's copy", copied)
	if r := s.logIn(gone); r.status != 200 {
		t.Fatalf("got %v; want status 200", r)
	}
	m := s.admin.Service.Mesh
	bucket, err := m.JetStream().KeyValue(t.Context(), m.Names.AdminBucket())
	if err == nil {
		err = bucket.Delete(t.Context(), "token."+id)
	}
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the deletion to spread", func() bool { return !copied() && !s.admin.Service.Tokens.Knows(id) })
	child.Kill()
	meshtest.Await(t, "the connection to end", func() bool { return !env.NC.IsConnected() })
	meshtest.Await(t, "the token to be refused", func() bool { return s.logIn(gone).status == 401 })
}

// NATS may store a login, fail before it answers, and stay down for longer than it recognises message ids.
func TestLoginStoredTwiceIsListedOnce(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	login := client.AuditEntry{At: time.Now(), Actor: "ann", Action: "createSession", Outcome: "ok", RequestId: "r1"}
	for _, login.Late = range []bool{false, true} {
		if err := s.admin.Service.Audit.WriteAudit(t.Context(), login); err != nil {
			t.Fatal(err)
		}
	}
	if entries := s.audit("").Items; len(entries) != 1 {
		t.Errorf("one login left %+v; want one entry", entries)
	}
}
