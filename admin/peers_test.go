package admin_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func outboxNamed(name string, hidden ...string) func(*admin.Config) {
	return func(cfg *admin.Config) {
		cfg.OutboxName = name
		cfg.HiddenFields = hidden
	}
}

// beside serves another database on the same NATS, with the same token.
func (s *server) beside(change ...func(*admin.Config)) *server {
	s.t.Helper()
	other := serve(s.t, meshtest.On(s.t, pgtest.Pool(s.t, meshtest.Migrate), s.env.NC), change...)
	other.token = s.token
	return other
}

// awaitOutbox waits until the server lists an outbox that meets a condition.
func (s *server) awaitOutbox(name string, want func(client.OutboxInfo) bool) (found client.OutboxInfo) {
	s.t.Helper()
	meshtest.Await(s.t, "outbox "+name+" to be listed in the wanted state", func() bool {
		var list client.OutboxList
		_ = json.Unmarshal(s.ask("GET", base+"/outboxes", "").body, &list)
		for _, found = range list.Items {
			if found.Name == name && want(found) {
				return true
			}
		}
		return false
	})
	return found
}

func adminIs(state client.OutboxInfoAdmin) func(client.OutboxInfo) bool {
	return func(o client.OutboxInfo) bool { return o.Admin == state }
}

func (s *server) enqueueIn(outbox, payload string, headers ...string) reply {
	s.t.Helper()
	event := `{"consumer":"mail","eventType":"t","aggregateType":"order","aggregateId":"1","payload":` + payload + `}`
	return s.ask("POST", base+"/events?outbox="+outbox, event, headers...)
}

func TestOnlySealedRequestsRunAndOnlyOnce(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	billing := shop.beside(outboxNamed("billing"))
	source := shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning)).Source
	nc := shop.env.NC
	asks, err := nc.SubscribeSync("mesh.admin.ask." + source)
	if err != nil {
		t.Fatal(err)
	}
	shop.enqueueIn("billing", `"plain text"`)
	sealed, err := asks.NextMsg(meshtest.Patience)
	if err != nil || strings.Contains(string(sealed.Data), "plain text") {
		t.Fatalf("got %v, %v; want a sealed request", sealed, err)
	}
	unsealed := "l\x00\x00\x00\x00" + fmt.Sprintf(`{"at":%q,"caller":{"name":"x","person":{"Permissions":["*"]}},"request":{"method":"POST","path":"/events"}}`, time.Now().Format(time.RFC3339)) +
		"\n" + `{"consumer":"mail","eventType":"t","aggregateType":"order","aggregateId":"1","payload":{}}`
	for _, msg := range []*nats.Msg{
		{Subject: sealed.Subject, Reply: sealed.Reply, Data: sealed.Data},
		{Subject: sealed.Subject, Reply: sealed.Reply + "x", Data: sealed.Data},
		{Subject: sealed.Subject, Reply: sealed.Reply + "y", Data: []byte(unsealed)},
	} {
		if err := nc.PublishMsg(msg); err != nil {
			t.Fatal(err)
		}
	}
	shop.enqueueIn("billing", "{}") // arrives after them
	billing.stop()                  // waits for the requests in progress
	if got := billing.env.Count("pending"); got != 2 {
		t.Errorf("got %d events, want the 2 that an admin server asked for", got)
	}
}
