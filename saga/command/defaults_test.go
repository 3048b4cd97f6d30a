//go:build full

package command_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestDefaultsFillTheExecutorsSettings(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		own := command.ExecutorConfig{Timeout: 5 * time.Second, ClaimTimeout: time.Hour, RetryFor: time.Hour, AwaitHandler: time.Second}
		contract := command.ExecutorConfig{Timeout: 10 * time.Minute, ClaimTimeout: 10 * time.Minute, RetryFor: mesh.Off, AwaitHandler: mesh.Off}
		for consumer, c := range map[string]struct {
			cfg             command.ExecutorConfig
			lease, retryFor time.Duration
			timeout         string // in the error after 40 s
			awaits          bool
		}{
			"contract": {cfg: contract, lease: 10 * time.Minute},
			"default":  {lease: time.Minute, retryFor: 23 * time.Hour, timeout: "Timeout of 30s", awaits: true},
			"own":      {cfg: own, lease: time.Hour, retryFor: time.Hour, timeout: "Timeout of 5s"},
		} {
			enqueue := func(commandType string) string {
				cmd := refund()
				cmd.Consumer = consumer
				cmd.Type = commandType
				return e.enqueue(cmd).ID
			}
			hanging, deaf, unknown := enqueue("hang"), enqueue("ignore"), enqueue("unknown")
			answer := make(chan struct{})
			_, m := e.mesh(mesh.Config{})
			c.cfg.Backoff = never().Backoff
			_, stop := e.executeOn(m, c.cfg,
				command.OnRaw(consumer, "hang", func(ctx context.Context, _ command.Delivery[[]byte]) error { <-ctx.Done(); return ctx.Err() }),
				command.OnRaw(consumer, "ignore", func(context.Context, command.Delivery[[]byte]) error { <-answer; return nil }))
			claimed := e.awaitStatus(hanging, command.StatusRunning)
			lease, retryFor := claimed.LeaseUntil.Sub(claimed.LockedAt), max(claimed.RetryUntil.Sub(claimed.LockedAt), 0)
			if lease != c.lease || retryFor != c.retryFor {
				t.Errorf("%s: got a lease of %s and retries for %s, want %s and %s", consumer, lease, retryFor, c.lease, c.retryFor)
			}
			time.Sleep(40 * time.Second)
			for _, id := range []string{hanging, deaf} {
				if got := e.get(id).ErrorMessage; !strings.Contains(got, c.timeout) || c.timeout == "" && got != "" {
					t.Errorf("%s: got the error %q, want %q", consumer, got, c.timeout)
				}
			}
			if awaits := e.get(unknown).RetryCount == 0; awaits != c.awaits {
				t.Errorf("%s: a command awaits its handler: %t, want %t", consumer, awaits, c.awaits)
			}
			close(answer)
			stop()
		}
	})
}

func TestDefaultsRunWrittenCommandsAsTheHandlersUser(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	log := meshtest.Logger(t)
	on := func(role mesh.Role) *mesh.Mesh {
		m, err := mesh.New(roles.Connect(role), mesh.Config{Role: role, Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	admin := on(mesh.RoleAdmin)
	if err := engine.Of(admin).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	e := &env{t: t, log: log, m: admin, Commands: command.Commands{Mesh: admin}}
	db := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	relay, err := outbox.NewRelay(db.Pool, on(mesh.RoleRelay), outbox.RelayConfig{Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	e.run("relay", relay.Run)
	other := refund()
	other.Consumer = "shipping"
	own, foreign := e.enqueueTx(db, refund()).Command.ID, e.enqueueTx(db, other).Command.ID
	_, stop := e.executeOn(on(mesh.RoleHandler), quick(), command.OnRaw("payment", mesh.AnyType, nothing))
	e.awaitCommand(own)
	awaitEnds(t, db, 1, 1)

	// Only a sweeper reports the end of a command that has no executor, and trims the bucket.
	if _, _, err := e.Skip(t.Context(), foreign, command.Action{By: "ada"}); err != nil {
		t.Fatal(err)
	}
	awaitEnds(t, db, 2, 0)
	e.resize(0.6)
	e.await(own, "trimmed", func(c *command.Command) bool { return c.Digest != "" })
	stop()
	if denied := roles.Denied(); len(denied) != 0 {
		t.Errorf("NATS denied %q, want nothing denied", denied)
	}
}

func TestDefaultsAddABridgeButNoProcess(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		for prefix, c := range map[string]struct {
			hasBridge bool
			bridges   int
		}{"added": {false, 2}, "own": {true, 1}} {
			_, m := e.mesh(mesh.Config{Prefix: prefix, Service: "billing", Instance: strings.Repeat("é", 127)})
			if err := engine.Of(m).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
				t.Fatal(err)
			}
			m.Handle(mesh.Handle(mesh.RawRoute("mail", "sent"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
			if c.hasBridge {
				m.Handle(command.Bridge(command.Commands{Mesh: m}))
			}
			e.run("mesh", engine.Of(m).Run)
			if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, consumer := range []string{"payment", "shipping"} {
				e.executeOn(m, command.ExecutorConfig{}, command.OnRaw(consumer, mesh.AnyType, nothing))
			}
			time.Sleep(10 * time.Second)
			processes, err := upkeep.Processes(t.Context(), m)
			if err != nil {
				t.Fatal(err)
			}
			if got := subview.ProcessesBySubscription(processes); len(got["mail"]) != 1 || len(got[command.BridgeConsumer]) != c.bridges {
				t.Errorf("%s: got %+v, want mail and %d bridges", prefix, got, c.bridges)
			}
			if got := subview.ServiceProcesses(processes, m.Now()); len(got) != 1 || len(got["billing"]) != 1 {
				t.Errorf("%s: got %+v, want one process of billing", prefix, got)
			}
			for _, p := range processes {
				if p.Subscription("mail") != nil {
					continue
				}
				serve := roster.Process{Program: "another", Subscriptions: p.Subscriptions}
				if got := roster.Clashes([]roster.Process{p, serve}, m.Now().Add(time.Hour)); got != nil {
					t.Errorf("%s: got %+v, want no alarm about another program's bridge", prefix, got)
				}
			}
		}
	})
}

func TestDefaultsStopAnExecutorWhoseBridgeCannotStart(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		rival := command.Bridge(e.Commands)
		rival.Name = "rival"
		e.m.Handle(rival)
		e.run("rival", engine.Of(e.m).Run)
		if err := engine.Of(e.m).WaitStarted(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, m := e.mesh(mesh.Config{})
		x := command.NewExecutor(m, command.ExecutorConfig{})
		x.Handle(command.OnRaw("payment", mesh.AnyType, nothing))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := errors.Join(x.Run(ctx), ctx.Err()); ctx.Err() != nil || err == nil || !strings.Contains(err.Error(), "bridge") {
			t.Errorf("got %v, want only the bridge's error", err)
		}
	})
}
