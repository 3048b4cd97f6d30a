//go:build full

package service_test

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

func newService(t *testing.T, cfg service.Config) *service.Service {
	t.Helper()
	s, err := service.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func awaitAnswer(t *testing.T, s *service.Service, path string, status int, text string) {
	t.Helper()
	last := ""
	meshtest.Await(t, path+" to say "+text, func() bool {
		res := httptest.NewRecorder()
		s.Handler().ServeHTTP(res, httptest.NewRequest("GET", path, nil))
		if body := res.Body.String(); body != last && !strings.HasSuffix(path, "metrics") {
			last = body
			t.Log(res.Code, body)
		}
		return res.Code == status && strings.Contains(res.Body.String(), text)
	})
}

func TestRelayStopsLastAndSettlesTheLastEvent(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	began, finish := make(chan struct{}), make(chan struct{})
	cfg.Subscriptions = orders(func(context.Context) error { close(began); <-finish; return nil })
	s := newService(t, cfg)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	<-began
	stop()
	awaitAnswer(t, s, "/readyz", 503, "the service is stopping")
	close(finish)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if row, _ := env.Row(id); row.Status != "dispatched" {
		t.Errorf("after Run the event is %s, want dispatched", row.Status)
	}
}

func TestHealthAndMetricsInYourOwnServer(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	cfg.Subscriptions = orders(succeed)
	cfg.Commands = true
	s := newService(t, cfg)
	own := prometheus.NewRegistry()
	own.MustRegister(s.Collector())
	awaitAnswer(t, s, "/ops/readyz", 503, "Run has not been called")
	env.Run("service", s.Run)
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, "dispatched")
	awaitAnswer(t, s, "/ops/readyz", 200, "ready")
	awaitAnswer(t, s, "/ops/livez", 200, "alive")
	awaitAnswer(t, s, "/ops/metrics", 200, `jetmesh_outbox_lease_held{schema="mesh"} 1`)
	awaitAnswer(t, s, "/ops/metrics", 200, `subscription="orders"`)
	if n, err := testutil.GatherAndCount(own, "jetmesh_outbox_lease_held", "jetmesh_build_info", "go_goroutines"); n != 2 || err != nil {
		t.Errorf("the own registry has %d of the series (%v), want the 2 of jetmesh", n, err)
	}
}

// The package's check for leaked goroutines fails if a pool is left open.
func TestDatabaseURLReplacesThePool(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	cfg.DB = nil
	cfg.DatabaseURL = env.Pool.Config().ConnString()
	cfg.Subscriptions = orders(succeed)
	newService(t, cfg) // never runs
	s := newService(t, cfg)
	env.Run("service", s.Run)
	awaitAnswer(t, s, "/readyz", 200, "ready")
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, "dispatched")
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.schema_version`); err != nil {
		t.Fatal(err)
	}
	awaitAnswer(t, s, "/readyz", 503, "migrate")
}

func TestServiceWithoutARelayIsNotReadyOnAReadOnlyDatabase(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	owner, err := pgx.ConnectConfig(t.Context(), env.Pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close(t.Context())
	setReadOnly := func(value string) {
		if _, err := owner.Exec(t.Context(), `alter database `+owner.Config().Database+` set default_transaction_read_only = `+value); err != nil {
			t.Fatal(err)
		}
	}
	setReadOnly("on")
	cfg.RelayNATSURL = ""
	cfg.Subscriptions = orders(succeed)
	s := newService(t, cfg)
	env.Run("service", s.Run)
	awaitAnswer(t, s, "/readyz", 503, "read-only")
	setReadOnly("off")
	awaitAnswer(t, s, "/readyz", 200, "ready")
}

func TestOneURLIsEnoughOnAnEmptyServer(t *testing.T) {
	t.Parallel()
	server, _ := natstest.Start(t)
	env, log := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate)), new(logtest.Log)
	cfg := service.Config{DB: env.Pool, NATSURL: server.URL(), Relay: true, Subscriptions: orders(succeed), Listen: "127.0.0.1:0",
		Mesh: mesh.Config{Topology: meshtest.Topology}, Slog: slog.New(slog.NewTextHandler(log, nil))}
	env.Run("service", func(ctx context.Context) error { return service.Run(ctx, cfg) })
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, "dispatched")
	if !log.Has("relay works") || !log.Has("url=http://127.0.0.1:", "/metrics") {
		t.Errorf("the log is\n%s\nwant the relay's start and the address of the metrics", log)
	}
}

func TestHandlersGoOnAfterTheirConnectionIsClosed(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	env.Run("relay", newService(t, service.Config{DB: cfg.DB, RelayNATSURL: cfg.RelayNATSURL, Logger: env.Log}).Run)
	meshes := make(chan *mesh.Mesh, 2)
	cfg.RelayNATSURL = ""
	cfg.Subscriptions = orders(succeed)
	cfg.Workers = append(cfg.Workers, func(ctx context.Context, m *mesh.Mesh) error { meshes <- m; <-ctx.Done(); return nil })
	var ends atomic.Int32
	cfg.Subscriptions[0] = engine.AtEnd(cfg.Subscriptions[0], func() { ends.Add(1) })
	s := newService(t, cfg)
	stop := env.Run("service", s.Run)
	awaitAnswer(t, s, "/readyz", 200, "ready")
	(<-meshes).Conn().Close()
	<-meshes
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, "dispatched")
	early := ends.Load()
	stop()
	if early != 0 || ends.Load() != 1 {
		t.Errorf("AtEnd ran %d times before the stop and %d in all, want 0 and 1", early, ends.Load())
	}
}

func TestLinksNeitherNATSServerNorFiber(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil || !strings.Contains(string(out), "github.com/nats-io/nats.go\n") {
		t.Fatalf("go list: %v: %s", err, out)
	}
	for _, heavy := range []string{"github.com/nats-io/nats-server", "github.com/gofiber", "github.com/valyala/fasthttp"} {
		if strings.Contains(string(out), heavy) {
			t.Errorf("a program that imports package service links %s", heavy)
		}
	}
}
