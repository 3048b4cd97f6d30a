package embedded_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/admin/embedded"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func connect(t *testing.T, url string) *mesh.Mesh {
	t.Helper()
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	m, err := mesh.New(nc, mesh.Config{Logger: meshtest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestWrongSettingsAreNamedAtOnce(t *testing.T) {
	t.Parallel()
	_, err := embedded.New(embedded.Config{NATSPort: -1, Admin: admin.Config{Anonymous: true}})
	for _, want := range []string{"DB is missing", "Dir is missing", "NATSPort must", "Admin.Anonymous is refused"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New returned %v, want %q", err, want)
		}
	}
}

func TestHostLearnsOfTheStartAndTakesTheMetrics(t *testing.T) {
	t.Parallel()
	server := newSite(t, pgtest.Pool(t, nil)).prepare("first", embedded.Config{})
	if server.Ready() == nil {
		t.Error("the instance is ready before Run")
	}
	if err := server.start().WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Of(connect(t, server.variable("JETMESH_NATS_URL"))).Registry.Subscription(t.Context(), "orders"); err != nil {
		t.Errorf("after WaitStarted: %v", err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(server.Collector())
	meshtest.Await(t, "readiness and the relay's metrics", func() bool {
		families, err := registry.Gather()
		return err == nil && server.Ready() == nil && strings.Contains(fmt.Sprint(families), "jetmesh_outbox_lease_held")
	})
}
