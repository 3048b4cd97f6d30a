package cli

import (
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/logtest"
)

func TestWrongTracingVariablesAreNamed(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "no url", "must be a URL"},
		{"OTEL_EXPORTER_OTLP_PROTOCOL", "thrift", "must be http/protobuf"},
		{"OTEL_TRACES_EXPORTER", "zipkin", "must be otlp or none"},
		{"OTEL_TRACES_EXPORTER", "none", ""},
		{"OTEL_SDK_DISABLED", "true", ""},
	} {
		t.Run(c.value, func(t *testing.T) {
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", nobody(t))
			t.Setenv(c.name, c.value)
			var log logtest.Log
			settings.StartTracing(t.Context(), zerolog.New(&log))()
			if log.Has("exporting spans") || log.Has(c.name, c.want) != (c.want != "") {
				t.Errorf("the log is %s; want tracing off, and the error %q", &log, c.want)
			}
		})
	}
}
