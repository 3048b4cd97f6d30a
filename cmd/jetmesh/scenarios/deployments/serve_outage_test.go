//go:build full

package deployments

import (
	"context"
	"encoding/json"
	"fmt"
	"jetmesh"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The users of nats.conf may not create streams, so each role must wait for the operator. The standby takes the lease meanwhile.
func TestStandbyServeSurvivesALostStore(t *testing.T) {
	t.Parallel()
	names, _ := mesh.NewNames("")
	passwords := natsroles.NewPasswords(names)
	cfg := natsd.Config{ConfigText: natsd.Define(jetmesh.NATSConf, passwords), Port: freeport.Take()}
	server := natstest.Run(t, cfg)
	address := server.URL()
	url := func(role mesh.Role) string {
		u, err := natsroles.URL(address, names, role, passwords)
		if err != nil {
			t.Fatal(err)
		}
		return u
	}
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), clitest.ConnectTo(t, url(mesh.RoleAdmin)))
	active := *env
	active.NC = clitest.ConnectTo(t, url(mesh.RoleRelay))
	relay, stopActive := active.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the first relay to be active", func() bool { return relay.Stats().Active })

	var out output
	args := []string{"serve", "--database-url", env.Pool.Config().ConnString(), "--roles", "relay,commands,saga,webhook,admin", "--admin-listen", "127.0.0.1:0",
		"--nats-url", url(mesh.RoleRelay), "--commands-nats-url", url(mesh.RoleHandler), "--webhook-nats-url", url(mesh.RoleWebhook), "--admin-nats-url", url(mesh.RoleAdmin)}
	env.Run("standby", func(ctx context.Context) error {
		if code := runHere(ctx, t, args, &out, &out); ctx.Err() == nil {
			return fmt.Errorf("exit code %d: %s", code, &out)
		}
		return nil
	})
	await := func(what string, holds func() bool) {
		t.Helper()
		meshtest.Await(t, what, func() bool { return t.Failed() || holds() })
		if t.Failed() {
			t.FailNow()
		}
	}
	admin := must(mesh.New(env.NC, mesh.Config{Logger: env.Log}))(t)
	bridgeRuns := func() bool {
		durables, _ := engine.Of(admin).Registry.Durables(t.Context()) // none after an error
		return slices.ContainsFunc(durables, func(d meshtype.Durable) bool {
			return d.Waiting > 0 && slices.Contains(d.Consumers, "jetmesh-commands")
		})
	}
	await("the standby to wait", func() bool { return out.Has("waiting to take over") && bridgeRuns() })

	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	natstest.Run(t, cfg) // with an empty store
	stopActive()
	await("the standby to miss the streams", func() bool { return out.Has("relay restarting", "topology apply") })
	await("the admin's connection", env.NC.IsConnected)
	meshtest.On(t, env.Pool, env.NC)
	handler := *env
	handler.NC = clitest.ConnectTo(t, url(mesh.RoleHandler))
	handler.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.Write(meshtest.Event("orders"))
	await("the standby to work", func() bool { return env.Count(outbox.StatusDispatched) == 1 && bridgeRuns() })
}

func TestDoctorAndReadyzTellOfLostServers(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	survivor := cluster.All[0]
	env := meshtest.OnCluster(t, pgtest.Pool(t, meshtest.Migrate), clitest.ConnectTo(t, survivor.URL()))
	serve := clitest.ServeHere(t, env, "--nats-url", survivor.URL(), "--database-url", env.Pool.Config().ConnString(), "--roles", "relay")
	serve.Await("/readyz", 200, "ready")
	awaitDoctor := func(level, found string) {
		t.Helper()
		meshtest.Await(t, "doctor to say once: "+found, func() bool {
			var report doctor.Report
			_, out, _ := runCommand(t, "doctor", "-o", "json", "--nats-url", survivor.URL(), "--timeout", "2s")
			if err := json.Unmarshal([]byte(out), &report); err != nil {
				t.Fatalf("want a JSON report, got %v, %v", err, out)
			}
			findings := slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool {
				return f.Check != "streams.replicas" && !strings.Contains(f.Advice, "back")
			})
			t.Logf("%+v", findings)
			return len(findings) == 1 && findings[0].Level == level && strings.Contains(findings[0].Found, found)
		})
	}
	awaitDoctor(doctor.OK, "15 streams")

	cluster.All[1].Kill()
	awaitDoctor(doctor.Warning, "server nats-2 is down or unreachable: a replica is missing for 15 streams")
	serve.Await("/readyz", 200, "ready")

	cluster.All[2].Kill()
	serve.Await("/readyz", 503, "JetStream is unavailable")
	if err := cluster.All[2].Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	serve.Await("/readyz", 200, "ready")
}
