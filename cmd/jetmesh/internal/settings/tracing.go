package settings

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"jetmesh/internal/obs/version"
)

// spanFlushTimeout bounds how long an unreachable collector delays the shutdown.
const spanFlushTimeout = 5 * time.Second

// StartTracing exports spans if OpenTelemetry's environment variables name an endpoint. stop flushes the remaining
// spans.
func StartTracing(ctx context.Context, log zerolog.Logger) (stop func()) {
	exporter, err := spanExporter(ctx)
	if err != nil {
		// Platforms set these variables for every program, so an invalid one must not stop event delivery.
		log.Error().Err(err).Msg("tracing is off")
	}
	if err != nil || exporter == nil {
		return func() {}
	}
	sampled := log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute})
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { sampled.Warn().Err(err).Msg("tracing failed, spans may be missing") }))
	service, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithHost(),
		resource.WithAttributes(semconv.ServiceName("jetmesh"), semconv.ServiceVersion(version.Read().Version)), resource.WithFromEnv())
	if err != nil {
		otel.Handle(err) // the resource still has its valid attributes, so only report the error
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(service))
	otel.SetTracerProvider(provider)
	_, endpoint := otlpVariable("ENDPOINT")
	log.Info().Str("endpoint", MaskURLs(endpoint)).Msg("exporting spans")
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), spanFlushTimeout)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			otel.Handle(err)
		}
	}
}

// spanExporter returns the OTLP exporter, or nil if tracing is off. The exporter itself reads the variables for
// headers, certificates and timeouts.
func spanExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	name, endpoint := otlpVariable("ENDPOINT")
	kind := strings.ToLower(os.Getenv("OTEL_TRACES_EXPORTER"))
	if endpoint == "" || kind == "none" || strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") {
		return nil, nil
	}
	if kind != "" && !strings.Contains(kind, "otlp") {
		return nil, fmt.Errorf("OTEL_TRACES_EXPORTER must be otlp or none, not %q", Shorten(kind))
	}
	if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("%s must be a URL such as http://collector:4318", name)
	}
	switch name, protocol := otlpVariable("PROTOCOL"); protocol {
	case "", "http/protobuf", "http/json":
		return otlptracehttp.New(ctx)
	case "grpc":
		return otlptracegrpc.New(ctx)
	default:
		return nil, fmt.Errorf("%s must be http/protobuf, http/json or grpc, not %q", name, Shorten(protocol))
	}
}

// otlpVariable reads OTEL_EXPORTER_OTLP_TRACES_<suffix>, and falls back to OTEL_EXPORTER_OTLP_<suffix>.
func otlpVariable(suffix string) (name, value string) {
	name = "OTEL_EXPORTER_OTLP_TRACES_" + suffix
	if os.Getenv(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + suffix
	}
	return name, strings.TrimSpace(os.Getenv(name))
}
