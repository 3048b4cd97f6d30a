//go:build full

package service_test

import (
	"strings"
	"testing"

	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestServiceThatStartsWithoutStreamsWaitsOnlyWithTheDefaultsOf08(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	m := env.NewMesh()
	for _, stream := range []string{m.Names.EventsStream(), m.Names.OutcomesStream()} {
		if err := m.JetStream().DeleteStream(t.Context(), stream); err != nil {
			t.Fatal(err)
		}
	}
	cfg.Subscriptions = orders(succeed)
	cfg.Defaults = mesh.Defaults{Release: "0.7"}
	if err := newService(t, cfg).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "topology apply") {
		t.Fatalf("with the defaults of 0.7, Run returned %v", err)
	}

	var log logtest.Log
	cfg.Logger = env.Log.Output(&log)
	cfg.Defaults.Release = "0.8"
	s := newService(t, cfg)
	env.Run("service", s.Run)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the service to say why it waits", func() bool { return strings.Count(log.String(), "streams do not exist") > 2 })
	if s.Ready() == nil {
		t.Error("the service is ready without its streams")
	}
	if err := m.ApplyTopology(t.Context(), mesh.Topology{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
}
