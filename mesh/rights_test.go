//go:build full

package mesh_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func TestSubscriptionThatLacksARightStopsNoOther(t *testing.T) {
	t.Parallel()
	const denied = "$JS.ACK.MESH_EVENTS.own_mail.>"
	e, _ := denying(t, `"`+denied+`"`, "")
	log := &logtest.Log{}
	nc, err := e.connect(userInfo("less"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	m, err := mesh.New(nc, mesh.Config{Logger: zerolog.New(log)})
	if err != nil {
		t.Fatal(err)
	}
	e.handleOn(m, orders(succeed), mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), succeed))
	e.awaitSettled("orders", e.publish(e.event("orders")))
	if !log.Has(`"level":"error"`, `"subject":"`+denied) {
		t.Errorf("the missing right was not named at the start:\n%s", log)
	}
}

func TestRightToAckMayNameTheServersDomain(t *testing.T) {
	t.Parallel()
	natstest.NeedVersion(t, "2.14.0", "ack subjects with a domain")
	const user = `{ user: %s, password: p, permissions: { publish: ["$SYS.>", "$JS.API.>", "$KV.>", "mesh.>", "$JS.ACK.%s.>"] } }`
	s := natstest.Run(t, natsd.Config{ConfigText: fmt.Appendf(nil, `
		feature_flags { js_ack_fc_v2: true }
		jetstream { domain: hub, max_memory_store: 64MB, max_file_store: 4GB }
		authorization { users: [ `+user+`, `+user+` ] }`, "all", "hub.*.MESH_EVENTS", "less", "MESH_OUTCOMES")})
	e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) {
		return mesh.Connect(s.URL(), append([]nats.Option{userInfo("all")}, opts...)...)
	})
	handler := mesh.Config{Role: mesh.RoleHandler}
	less := e.mesh(handler, userInfo("less"))
	// Every user passes whose rights the server tells too late.
	await(t, "a user to be refused who may ack only in another stream", func() bool { return engine.Of(less).Topology.CheckRights(t.Context()) != nil })
	if err := engine.Of(e.mesh(handler)).Topology.CheckRights(t.Context()); err != nil {
		t.Fatal(err)
	}
	e.handle(orders(succeed))
	e.awaitSettled("orders", e.publish(e.event("orders")))
}
