package tracing_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/examples/tracing"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/mesh"
)

func TestSpansOfAMeshReachTheCollector(t *testing.T) {
	var got logtest.Log
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { io.Copy(&got, r.Body) }))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	t.Setenv("OTEL_SERVICE_NAME", "shop")
	stop, err := tracing.Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	m, err := mesh.New(new(nats.Conn), mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	_, span := m.Tracer().Start(t.Context(), "process orders")
	span.End()
	if err := stop(t.Context()); err != nil || !got.Has("shop") || !got.Has("process orders") {
		t.Errorf("%v: %q", err, &got)
	}
}

func TestManualShowsThisCode(t *testing.T) {
	code, err := os.ReadFile("tracing.go")
	if err != nil {
		t.Fatal(err)
	}
	if page, err := os.ReadFile("../../docs/operating/observability.md"); err != nil || !strings.Contains(string(page), string(code)) {
		t.Errorf("docs/operating/observability.md shows other code than tracing.go (%v)", err)
	}
}
