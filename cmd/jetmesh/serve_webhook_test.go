//go:build full

package main

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// As a process of its own, with the rights of the user webhook and no more, the role delivers to endpoints of the settings and to those that
// operators make, and shows both in its metrics.
func TestServeDeliversWebhooks(t *testing.T) {
	t.Parallel()
	roles, pool := prepare(t)
	const secret = "a secret of the test"
	byDefault, named, made := clitest.NewHookReceiver(t), clitest.NewHookReceiver(t), clitest.NewHookReceiver(t)
	for _, r := range []*clitest.HookReceiver{byDefault, named, made} {
		r.Knows(secret)
	}
	m, err := mesh.New(roles.Connect(mesh.RoleAdmin), mesh.Config{Logger: meshtest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	e, err := endpoints.NewRegistry(m).Create(t.Context(), endpoints.Endpoint{Name: "beside", Settings: webhook.Endpoint{URL: made.URL, Secrets: []webhook.Secret{{Value: secret}}}}, "ann")
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	var stdout, stderr output
	ended := make(chan int, 1)
	metrics := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	go func() {
		ended <- runHere(ctx, t, []string{"serve", "--roles", "relay,commands,webhook", "--nats-url", roles.URL(mesh.RoleRelay), "--commands-nats-url", roles.URL(mesh.RoleHandler),
			"--webhook-nats-url", roles.URL(mesh.RoleWebhook), "--database-url", pool.Config().ConnString(), "--log-level", "error", "--listen", metrics,
			"--webhook-enabled", "--webhook-endpoint", byDefault.URL, "--webhook-secret", secret, "--webhook-ssrf-allowed-hosts", "127.0.0.1",
			"--webhook-endpoints-file", clitest.SettingsFile(t, "order.paid: {endpoint: "+named.URL+"}")}, &stdout, &stderr)
	}()
	env := meshtest.WithPool(t, pool)
	created, paid := meshtest.Event("webhook"), meshtest.Event("webhook")
	created.Type = "order.created"
	paid.Type = "order.paid"
	first, second := env.Write(created)[0].Row.ID, env.Write(paid)[0].Row.ID
	meshtest.Await(t, "each endpoint to be sent its events", func() bool {
		if len(ended) > 0 {
			t.Fatalf("serve ended with %d: %s", <-ended, stderr.String())
		}
		return byDefault.Count(first) > 0 && named.Count(second) > 0 && made.Count(first) > 0 && made.Count(second) > 0
	})
	env.AwaitStatus(first, outbox.StatusDispatched)
	env.AwaitStatus(second, outbox.StatusDispatched)
	if byDefault.Count(second) > 0 || named.Count(first) > 0 {
		t.Error("an endpoint of the settings was sent another's event")
	}
	// The role commands starts beside the role webhook, and may be the later one.
	meshtest.Await(t, "all roles to have started", func() bool { return strings.Contains(stdout.String(), "ready") })
	for _, subscription := range []string{"webhook", endpoints.RouterOf(e.Consumers[0]), command.BridgeConsumer} {
		(&clitest.Monitored{T: t, Base: "http://" + metrics}).Await("/metrics", 200, `jetmesh_handler_slots{subscription="`+subscription+`"}`)
	}
	end()
	if code := <-ended; code != exitOK || len(roles.Denied()) != 0 {
		t.Errorf("exit code %d, denied %q: %s%s", code, roles.Denied(), stdout.String(), stderr.String())
	}
}
