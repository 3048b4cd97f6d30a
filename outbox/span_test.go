//go:build full

package outbox_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// From the write over the relay to each attempt, a replay's among them, all spans are of one trace and name the write.
func TestOneTraceFromTheWriteToTheReplay(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	t.Cleanup(func() { provider.Shutdown(context.Background()) })
	env := meshtest.New(t)
	env.Mesh.TracerProvider = provider
	env.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("down")))
	m, _ := env.Handle(h.On("orders"))

	ctx, request := provider.Tracer("test").Start(t.Context(), "request")
	e := fixture.Keyed("traced")
	e.Payload = []byte(`{"card":"secret"}`)
	var id string
	err := pgx.BeginFunc(ctx, env.Pool, func(tx pgx.Tx) error {
		w, err := outbox.New(nil).Write(ctx, tx, e)
		if err == nil {
			id = w[0].Row.ID
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	request.End()
	row := env.AwaitStatus(id, outbox.StatusFailed)
	if row.TraceID != request.SpanContext().TraceID().String() {
		t.Errorf("trace id %s", row.TraceID)
	}
	h.Set(nil)
	if _, err := fixture.Operator(env, m).Replay(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
	// A busy machine may send or run once more than it must.
	least := map[string]int{"create orders": 1, "process orders": 2, "request": 1, "send orders": 2}
	var names map[string]int
	meshtest.Await(t, "all spans to end", func() bool {
		names = map[string]int{}
		for _, s := range spans.Ended() {
			names[s.Name()]++
		}
		for name, n := range least {
			if names[name] < n {
				return false
			}
		}
		return true
	})
	if names["create orders"] != 1 || names["request"] != 1 || len(names) != len(least) {
		t.Fatalf("spans %v, want %v", names, least)
	}
	var create sdktrace.ReadOnlySpan
	for _, s := range spans.Ended() {
		if strings.HasPrefix(s.Name(), "create ") {
			create = s
		}
	}
	if create.SpanKind() != trace.SpanKindProducer || create.Parent().SpanID() != request.SpanContext().SpanID() {
		t.Errorf("the write's span is %s below %s", create.SpanKind(), create.Parent().SpanID())
	}
	failed := 0
	for _, s := range spans.Ended() {
		if s.SpanContext().TraceID() != request.SpanContext().TraceID() {
			t.Errorf("%s is of another trace", s.Name())
		}
		message := s.Name() == "request"
		for _, a := range s.Attributes() {
			message = message || a.Key == "messaging.message.id" && a.Value.AsString() == id
			if strings.Contains(a.Value.String(), "secret") {
				t.Errorf("%s shows the payload in %s", s.Name(), a.Key)
			}
		}
		if !message {
			t.Errorf("%s does not name its message", s.Name())
		}
		if strings.HasPrefix(s.Name(), "send ") || strings.HasPrefix(s.Name(), "process ") {
			if s.Parent().SpanID() != create.SpanContext().SpanID() || len(s.Links()) != 1 || s.Links()[0].SpanContext.SpanID() != create.SpanContext().SpanID() {
				t.Errorf("%s is below %s, linked %v, not the write's", s.Name(), s.Parent().SpanID(), s.Links())
			}
		}
		if s.Status().Code == codes.Error {
			failed++
		}
	}
	if failed == 0 || failed > names["process orders"]-1 {
		t.Errorf("%d spans are errors, want the first attempt's, of %v", failed, names)
	}
}

// An event that is refused ends its span as an error; one that is not sampled has no spans of the relay.
func TestSpansOfRefusedAndUnsampledEvents(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	t.Cleanup(func() { provider.Shutdown(context.Background()) })
	env := meshtest.New(t)
	env.Mesh.TracerProvider = provider
	env.Relay(outbox.RelayConfig{})
	var h fixture.Sink
	env.Handle(h.On("orders"))
	ctx, request := provider.Tracer("test").Start(t.Context(), "request")
	e := meshtest.Event("orders")
	e.Consumer = "no such name"
	err := pgx.BeginFunc(ctx, env.Pool, func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(ctx, tx, e)
		return err
	})
	request.End()
	if ended := spans.Ended(); err == nil || len(ended) != 2 || ended[0].Status().Code != codes.Error ||
		!slices.ContainsFunc(ended[0].Attributes(), func(a attribute.KeyValue) bool { return a.Key == "error.type" }) {
		t.Errorf("%v, spans %v", err, ended)
	}
	e = meshtest.Event("orders")
	e.TraceParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
	env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched)
	if n := len(spans.Started()); n != 2 {
		t.Errorf("%d spans, want those of before: nobody recorded the writer", n)
	}
}

func TestWritingWithoutTracingAllocatesNothingForIt(t *testing.T) {
	if n := outbox.TraceAllocations(t.Context(), 1000); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
