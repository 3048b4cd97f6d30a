//go:build full

package main

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A clean `jetmesh dev` delivers to a receiver that is written with nothing but webhook.Verify, for an endpoint that was made from the command
// line, and to one of its settings; this machine must be let through by name.
func TestDevDeliversWebhooks(t *testing.T) {
	t.Parallel()
	r, configured := clitest.NewHookReceiver(t), clitest.NewHookReceiver(t)
	configured.Knows("a secret of the test")
	data, natsPort, adminPort := clitest.PreparedDir(t), strconv.Itoa(freeport.Take()), strconv.Itoa(freeport.Take())
	args := []string{"--data", data, "--nats-port", natsPort, "--rate", "0", "--admin-listen", "127.0.0.1:" + adminPort}
	o := clitest.Operator{T: t, Path: clitest.Program(t), Env: []string{"JETMESH_ADMIN_URL=http://127.0.0.1:" + adminPort}}
	closed := clitest.StartDev(t, nil, args...)
	create := []string{"webhooks", "create", "--name", "shop", "--url", r.URL + "/hooks?shop=1", "--type", "order.*"}
	o.Expect(exitUsage, "", "--webhook-ssrf-allowed-hosts exempts a host", create...) // nothing on this machine is let through by default
	closed.Interrupt()

	dev := clitest.StartDev(t, []string{"JETMESH_WEBHOOK_SECRET=a secret of the test"}, append(args, "--webhook-ssrf-allowed-hosts", "127.0.0.1",
		"--webhook-enabled", "--webhook-consumer", "partners", "--webhook-endpoint", configured.URL)...)
	out := o.Expect(exitOK, "was created", "", create...)
	r.Knows(clitest.SecretIn(t, out))
	id := strings.Fields(out)[1] // endpoint ID is made
	o.Expect(exitOK, "answered 200", "", "webhooks", "ping", id)
	conn, err := pgx.Connect(t.Context(), dev.DatabaseURL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	ids := map[string]string{}
	err = pgx.BeginFunc(t.Context(), conn, func(tx pgx.Tx) error {
		for _, consumer := range []string{"webhook", "partners"} {
			w, err := outbox.New(nil).Write(t.Context(), tx, mesh.Event{Consumer: consumer, Type: "order.created", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"total": 490}`)})
			if err != nil {
				return err
			}
			ids[consumer] = w[0].Row.ID
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "both receivers to be sent theirs", func() bool { return r.Count(ids["webhook"]) > 0 && configured.Count(ids["partners"]) > 0 })
	r.Mu.Lock()
	if body := r.Bodies[len(r.Bodies)-1]; body != `{"total": 490}` {
		t.Errorf("it was sent %s", body)
	}
	r.Mu.Unlock()
	dev.Interrupt()
	checkSecrets(t, dev)
}
