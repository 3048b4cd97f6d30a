//go:build full

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// carriesEvents sends an event through a service, a dead letter, a replay and a webhook, each under its own role.
func (c companyNATS) carriesEvents(t *testing.T) {
	t.Helper()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	admin := c.mesh(t, mesh.RoleAdmin, mesh.Config{})

	var hooked, mended atomic.Bool
	partner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		hooked.CompareAndSwap(false, strings.Contains(string(body), "total"))
	}))
	t.Cleanup(partner.Close)
	endpoint := endpoints.Endpoint{Name: "partner"}
	endpoint.Settings.URL = partner.URL
	endpoint.Settings.Secrets = []webhook.Secret{{Value: "a secret of the tests, long enough"}}
	must(endpoints.NewRegistry(admin).Create(t.Context(), endpoint, "ann"))(t)
	senders := must(endpoints.NewRunner(endpoints.RunnerConfig{
		Conn: c.mesh(t, mesh.RoleWebhook, mesh.Config{}).Conn(), Mesh: mesh.Config{Domain: c.domain, Role: mesh.RoleWebhook, Logger: env.Log},
		Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}},
	}))(t)
	env.Run("webhooks", senders.Run)

	cfg := service.Config{DB: env.Pool, Mesh: mesh.Config{Domain: c.domain}, Commands: true, Logger: env.Log}
	cfg.NATSURL, cfg.NATSOptions = c.options(mesh.RoleHandler)
	cfg.RelayNATSURL, cfg.RelayNATSOptions = c.options(mesh.RoleRelay)
	cfg.Subscriptions = []mesh.Subscription{mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if !mended.Load() {
			return mesh.Permanent(errors.New("not yet"))
		}
		return nil
	})}
	orders := must(service.New(cfg))(t)
	env.Run("service", orders.Run)
	meshtest.Await(t, "the service to be ready", func() bool { return orders.Ready() == nil })
	meshtest.Await(t, "the webhook", func() bool {
		if !hooked.Load() {
			env.Write(meshtest.Event("webhook"))
		}
		return hooked.Load()
	})

	ids := []string{env.Write(meshtest.Event("orders"))[0].Row.ID, env.Write(meshtest.Event("orders"))[0].Row.ID}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusFailed)
	}
	mended.Store(true)
	operator := outbox.Operator{DB: env.Pool, Mesh: admin}
	for _, replayed := range operator.ReplayMany(t.Context(), []outbox.Target{{ID: ids[0], Generation: outbox.AnyGeneration}, {ID: ids[1], Generation: outbox.AnyGeneration}}, outbox.Action{By: "ann", Reason: "mended"}) {
		if replayed.Err != nil {
			t.Fatal(replayed.Err)
		}
	}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusDispatched)
	}
}

func TestMeshWorksBehindALeafNode(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ config, domain string }{
		"without JetStream":                   {"", "hub"},
		"with its own JetStream":              {ownJetStream, "hub"},
		"with a default domain, no setting":   {defaultDomain, ""},
		"without a system account of its own": {"no_sys_acc: true", "hub"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub, leaf, _ := startLeaf(t, hubDomain, test.config, "hub")
			hub.domain = test.domain
			leaf.domain = test.domain
			for _, way := range []companyNATS{hub, leaf} {
				way.expect(t, exitOK, "exists MESH_WEBHOOK_FAILURES", "topology", "apply")
				if err := way.mesh(t, mesh.RoleHandler, mesh.Config{}).CheckRights(t.Context()); err != nil {
					t.Errorf("CheckRights: got %v, want no error", err)
				}
			}
			if !strings.Contains(test.config, "no_sys_acc") { // each query of the user's rights takes a second there
				leaf.carriesEvents(t)
			}
		})
	}
}

// A leaf node keeps its clients connected while the hub is away, and answers their requests with "no responders".
func TestServeOnALeafNodeOutlastsTheHub(t *testing.T) {
	t.Parallel()
	hub, leaf, _ := startLeaf(t, hubDomain, "", "hub")
	leaf.domain = "hub"
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	relay, _ := leaf.login(mesh.RoleRelay)
	probes := &monitored{t: t, base: fmt.Sprintf("http://127.0.0.1:%d", freeport.Take())}
	var out output
	env.Run("serve", func(ctx context.Context) error {
		if code := runHere(ctx, t, []string{"serve", "--roles=relay", "--nats-url", relay, "--nats-domain=hub", "--database-url", env.Pool.Config().ConnString(),
			"--listen", strings.TrimPrefix(probes.base, "http://")}, &out, &out); code != exitOK {
			return fmt.Errorf("exit code %d: %s", code, &out)
		}
		return nil
	})
	handlers := leaf.mesh(t, mesh.RoleHandler, mesh.Config{})
	handlers.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.Run("handlers", handlers.Run)
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	probes.await("/readyz", http.StatusOK)

	restart := hub.stop()
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the relay to miss the hub", func() bool { return out.Has("events cannot be sent to NATS") })
	restart()
	env.AwaitStatus(id, outbox.StatusDispatched)
	probes.await("/readyz", http.StatusOK)
}

func TestAdminServerWorksBehindALeafNode(t *testing.T) {
	t.Parallel()
	_, leaf, _ := startLeaf(t, hubDomain, ownJetStream, "hub")
	leaf.domain = "hub"
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	url, _ := leaf.login(mesh.RoleAdmin)
	address := fmt.Sprintf("127.0.0.1:%d", freeport.Take())
	serveHere(t, env, "--roles=admin", "--admin-listen", address, "--nats-url", url, "--nats-domain=hub",
		"--database-url", env.Pool.Config().ConnString()).await("/readyz", http.StatusOK)
	token := regexp.MustCompile(`mesh_\S+`).FindString(leaf.expect(t, exitOK, "mesh_", "token", "create", "--name=ann", "--permission=*"))
	file := filepath.Join(t.TempDir(), "token")
	write(t, file, []byte(token))
	for _, args := range [][]string{{"overview"}, {"audit"}} {
		var out output
		meshtest.Await(t, args[0]+" to succeed", func() bool {
			code := runHere(t.Context(), t, append(args, "--admin-url", "http://"+address, "--token-file", file), &out, &out)
			if code == exitUsage {
				t.Fatal(&out)
			}
			return code == exitOK
		})
	}
}

func TestDevIgnoresTheDomainOfAnotherServer(t *testing.T) {
	t.Parallel()
	startDev(t, []string{"JETMESH_NATS_DOMAIN=hub"}, "--data", preparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--rate", "0", "--admin-listen", "127.0.0.1:0")
}
