//go:build full

package changes

import (
	"bytes"
	"errors"
	"net"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// A cutConn closes in place of the first write that cut selects. To NATS that is a killed program.
type cutConn struct {
	net.Conn
	cut func(sent []byte) bool
}

func (c cutConn) Dial(network, address string) (_ net.Conn, err error) {
	c.Conn, err = net.Dial(network, address)
	return &c, err
}

func (c cutConn) Write(p []byte) (int, error) {
	if c.cut(p) {
		c.Close()
	}
	return c.Conn.Write(p)
}

// moveUntil runs a move until its connection is cut, and removes the lock that would run out after 15 s.
func moveUntil(c *clitest.ChangingMesh, mv mesh.Move, opts operator.MoveOptions, cut func([]byte) bool) (finished bool) {
	c.T.Helper()
	nc, err := mesh.Connect(c.Roles.URL(mesh.RoleAdmin), nats.NoReconnect(), nats.SetCustomDialer(cutConn{cut: cut}))
	c.Check(err)
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Logger: c.Log})
	c.Check(err)
	_, moving := operator.Operator{DB: c.Pool, Mesh: m}.Move(c.T.Context(), mv, opts)
	if nc.Flush() == nil {
		c.Check(moving)
	}
	_, err = c.Admin.JetStream().PublishMsg(c.T.Context(), &nats.Msg{Subject: "$KV.mesh-floors.change.lock", Header: nats.Header{"KV-Operation": {"DEL"}}})
	c.Check(err)
	return moving == nil
}

func TestChangeAnInterruptedMoveGuardsItsSubscriptions(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Jetmesh(exitOK, "outbox", "migrate", "up", "--schema", "events")
	c.Deploy("old", clitest.ServiceCode{Name: "mail", Consumers: "mail", Inbox: c.Inbox()})
	c.Traffic("mail")
	bad := c.Failing("mail")
	c.Works("old")
	theirs := operator.Database{DB: c.Pool, Schema: "events"}
	interruptAt := func(subject string) {
		t.Helper()
		if moveUntil(c, mesh.Move{From: "mail", To: "mailer"}, operator.MoveOptions{ToInbox: theirs}, func(p []byte) bool { return bytes.Contains(p, []byte("PUB "+subject)) }) {
			t.Fatalf("the move has sent nothing to %s", subject)
		}
	}
	refused := func(_ any, err error) {
		t.Helper()
		if !errors.As(err, new(*mesh.ChangeError)) {
			t.Fatalf("got %v, want a refusal", err)
		}
	}

	interruptAt("$KV.mesh-floors.assignment.mail")
	refused(engine.Of(c.Admin).Registry.ResumeSubscription(t.Context(), "mail"))
	refused(engine.Of(c.Admin).Registry.EndSubscription(t.Context(), "mail", meshtype.RemoveOptions{Force: true}))
	c.Jetmesh(operate.ExitConflict, "copied notes to schema events", "subs", "move", "mail", "mailer") // as doctor prints it
	c.Works("old")

	interruptAt("$JS.API.CONSUMER.DELETE.MESH_EVENTS.own_mailer")
	refused(operator.Operator{DB: c.Pool, Mesh: c.Admin}.Skip(t.Context(), bad, operator.Action{}))
	var unpublishable string // the relay parks it, and goes on
	c.Check(c.Pool.QueryRow(t.Context(), `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		values (gen_random_uuid(), 'mail', 'a..b', 'order', 'O-1', '{}', 'application/json', 't') returning id::text`).Scan(&unpublishable))
	// A relay that has seen the owner go reads no more of the consumer's rows: it sets them aside.
	meshtest.Await(t, "the row to be parked or set aside", func() (done bool) {
		c.Check(c.Pool.QueryRow(t.Context(), `select status = 'failed' or tracked_status is not null from mesh.outbox where id = $1`, unpublishable).Scan(&done))
		return done
	})
	_, err := c.Pool.Exec(t.Context(), `delete from mesh.outbox where id = $1`, unpublishable) // it can have no effect
	c.Check(err)
	// Place ignores assignments, as a process of release 0.1 does.
	next := clitest.ServiceCode{Name: "mailer", Consumers: "mail", Inbox: theirs}
	c.Check(engine.Of(c.Admin).Place(t.Context(), c.Subscriptions("early", next)...))
	if !durable(c, "mailer").Paused {
		t.Error("a process that starts during the move would handle the whole stream again")
	}
	c.Jetmesh(exitOK, "mailer now owns mail", "subs", "move", "mail", "mailer")
	c.Deploy("new", next)
	c.EachOnce()
}
