//go:build full

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

//test:slow
func TestCommandsGiveOneVerdictOnASubscriber(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	topic := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	_, stopRelay := o.Relay(outbox.RelayConfig{})
	start := func() (stop func()) {
		_, stop = o.Handle(outbox.Handle(outbox.New(o.Pool), topic.Subscriber("loyalty", mesh.FromOldest), func(_ context.Context, _ pgx.Tx, d mesh.Delivery[int]) error {
			if d.Data < 0 {
				return mesh.Permanent(errors.New("a negative amount"))
			}
			return nil
		}))
		return stop
	}
	publish := func(amount int) {
		t.Helper()
		if err := outbox.New(o.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
			_, err := outbox.New(nil).Publish(t.Context(), tx, topic.New(fmt.Sprint("O", amount), amount))
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	direct := " --nats-url " + server.URL()
	agree := func(state string) {
		t.Helper()
		outputs := map[string]string{}
		for _, line := range []string{"subs ls", "subs ls" + direct, "topics ls" + direct, "subs ls --health", "subs ls --health" + direct} {
			meshtest.Await(t, line+" to say "+state, func() bool {
				_, outputs[line], _ = runCommand(t, strings.Fields(line)...)
				return regexp.MustCompile(`(?m)loyalty .* ` + state + `$`).MatchString(outputs[line])
			})
		}
		meshtest.Await(t, "the same JSON from NATS and from the API", func() bool {
			return o.expect(exitOK, state, "", "subs ls --health -o json") == o.expect(exitOK, state, "", "subs ls --health -o json"+direct)
		})
	}
	stop := start()
	agree("healthy")
	stop()
	publish(1)
	agree("no-process")
	o.await(`"oldestAt"`, "subs ls --health -o json")
	o.expect(exitOK, "live   no-process", "", "topics ls"+direct) // a pipe's column keeps its value
	o.await("! No process is running loyalty", "overview")
	stop = start()
	agree("healthy")
	stopRelay()
	agree("no-relay")
	o.Relay(outbox.RelayConfig{})
	publish(-1)
	agree("failing")
	stop()
	publish(2)
	o.await("! No process is running loyalty", "overview")
	if out := o.expect(exitOK, "is failing", "", "overview"); strings.Index(out, "No process") > strings.Index(out, "is failing") {
		t.Errorf("a stopped service ranks below an old failure:\n%s", out)
	}
}

func TestEndpointWithAQueueHasARowAndTheSameVerdict(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	m := o.NewMesh()
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: mesh.Config{Logger: o.Log}})
	if err != nil {
		t.Fatal(err)
	}
	stop := o.Run("webhooks", runner.Run)
	meshtest.Await(t, "a process that delivers queues", func() bool { list, _ := hookqueue.Of(m).Runners(t.Context()); return len(list) > 0 })
	o.Relay(outbox.RelayConfig{})
	registry := endpoints.NewRegistry(m)
	e, err := registry.Create(t.Context(), endpoints.Endpoint{Name: "acme", Consumers: []string{"orders"},
		Settings: webhook.Endpoint{URL: "https://partner.test", Secrets: []webhook.Secret{{Value: "a secret of the tests"}}}}, "test")
	if err = cmp.Or(err, registry.Place(t.Context(), &e)); err != nil {
		t.Fatalf("got %+v and error %v, want an endpoint with a queue", e, err)
	}
	agree := func(state string) {
		t.Helper()
		for _, line := range []string{"subs ls --health", "subs ls --health --nats-url " + server.URL()} {
			meshtest.Await(t, line+" to say "+state, func() bool {
				_, out, _ := runCommand(t, strings.Fields(line)...)
				return regexp.MustCompile(`(?m)` + e.ID + ` .* ` + state + `$`).MatchString(out)
			})
		}
		o.await(`"state": "`+state+`"`, "webhooks show acme -o json")
	}
	agree("healthy")
	stop()
	o.Write(meshtest.Event("orders"))
	agree("no-process")
	o.await("! No process is sending webhooks: 1 event waiting", "overview")
}

func TestTopicsShowADisabledEndpoint(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	reach := webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}
	o.admin.Service.WebhookClient = reach
	o.Run("webhooks", must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: mesh.Config{Logger: o.Log}, Client: reach}))(t).Run)
	o.Relay(outbox.RelayConfig{})
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	o.expect(exitOK, "was created", "", "webhooks create --name acme --topic order.placed --url "+receiver.URL)
	o.expect(exitOK, "", "", "webhooks disable acme")
	o.publishOrder("order.placed")
	meshtest.Await(t, "an event to wait for the disabled endpoint", func() bool {
		_, out, _ := runCommand(t, "topics", "ls", "--nats-url", server.URL())
		return regexp.MustCompile(`(?m)webhook-topics .* 1 +live +disabled$`).MatchString(out)
	})
}

//test:slow
func TestServeIsNotReadyWhileOneRoleLacksNATS(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	other, _ := natstest.Start(t)
	address := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	serve := clitest.ServeHere(t, env, "--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString(), "--roles", "relay,webhook,admin",
		"--admin-listen", address, "--webhook-nats-url", other.URL())
	probes := []*clitest.Monitored{serve, {T: t, Base: "http://" + address}}
	for _, p := range probes {
		p.Await("/readyz", 200, "ready")
	}
	gone := other.URL()
	other.Stop()
	clitest.ServeMonitored(t, env.Pool.Config().ConnString(), server.URL(), "--commands-nats-url", gone).Await("/readyz", 503, "the role commands is not connected")
	for _, p := range probes {
		p.Await("/readyz", 503, "the role webhook is not connected to NATS")
	}
	meshtest.Await(t, "doctor to name the role", func() bool {
		_, out, _ := runCommand(t, "doctor", "--database-url", env.Pool.Config().ConnString())
		return strings.Contains(out, "the role webhook keeps failing")
	})
}

//test:slow
func TestHandlerThatMayNotAckIsReported(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`jetstream { max_file_store: 20GB }
		authorization { users [{user: all, password: x}, {user: app, password: x, permissions: {publish: {deny: "$JS.ACK.MESH_EVENTS.>"}}}] }`)})
	as := func(user string) string { return strings.Replace(server.URL(), "://", "://"+user+":x@", 1) }
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), clitest.ConnectTo(t, as("all")))
	env.NC = clitest.ConnectTo(t, as("app"))
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	meshtest.Await(t, "doctor to name the permission", func() bool {
		_, out, _ := runCommand(t, "doctor", "--nats-url", as("all"))
		return regexp.MustCompile(`process.failing .*\$JS.ACK.MESH_EVENTS`).MatchString(out)
	})
}
