package consume

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

// idleDelivery is one whose handler is about to run, in a process that has set up no tracing.
func idleDelivery(tb testing.TB) *delivery {
	m, err := mesh.New(new(nats.Conn), mesh.Config{})
	if err != nil {
		tb.Fatal(err)
	}
	sub := Subscription{Name: "orders", Routes: map[Route]Handler{{"orders", mesh.AnyType}: nil}}
	pool := &Pool{bus: bus.New(m), meters: newMeters()}
	return &delivery{
		r: &runner{pool: pool, bus: pool.bus, sub: &sub, meters: pool.meters.forSubscription(&sub)},
		facts: facts{
			sub: &sub, meta: metadata{NumDelivered: 1},
			event: mesh.Event{Consumer: "orders", Type: "order.created", TraceParent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"},
		},
	}
}

func measureSpans(ctx context.Context, d *delivery) {
	d.r.meters.delivery(1)
	d.startSpan(ctx)
	d.finishRun()
	d.report(context.Background(), &plan{counts: attemptSucceeded})
}

// What counts and would trace takes no memory of its own.
func TestMeasuringWithoutTracingAllocatesNothing(t *testing.T) {
	if spans.DefaultProvider == nil || spans.Tracer(otel.GetTracerProvider()) != nil {
		t.Fatal("the global provider, which nobody has set, is taken for one")
	}
	ctx, d := t.Context(), idleDelivery(t)
	if n := testing.AllocsPerRun(1000, func() { measureSpans(ctx, d) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkMeasuringWithoutTracing(b *testing.B) {
	ctx, d := b.Context(), idleDelivery(b)
	b.ReportAllocs()
	for b.Loop() {
		measureSpans(ctx, d)
	}
}
