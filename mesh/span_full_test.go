//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/mesh"
)

func TestEachAttemptIsASpanBelowTheWriters(t *testing.T) {
	t.Parallel()
	e := start(t)
	spans, provider := recorder(t)
	inHandler := make(chan trace.SpanContext, 3)
	s := mesh.Handle(mesh.RawRoute("orders", ordered), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		inHandler <- trace.SpanContextFromContext(ctx)
		if d.Attempt == 1 {
			return errors.New("not yet")
		}
		return nil
	})
	s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	e.handleOn(e.mesh(mesh.Config{TracerProvider: provider}), s)
	ev := e.event("orders")
	ev.Payload = []byte(`{"card":"secret"}`)
	ev.Trace(span(t, t.Context()))
	e.publish(ev)
	await(t, "two spans", func() bool { return len(spans.Ended()) == 2 })
	for i, s := range spans.Ended() {
		if in := receive(t, "the handler", inHandler); in.SpanID() != s.SpanContext().SpanID() || in.IsRemote() {
			t.Errorf("attempt %d: the handler's context carries span %s, not its own", i+1, in.SpanID())
		}
		if s.Name() != "process orders" || s.SpanKind() != trace.SpanKindConsumer ||
			s.SpanContext().TraceID().String() != spanTrace || s.Parent().SpanID().String() != spanID || !s.Parent().IsRemote() {
			t.Errorf("attempt %d: span %q %s in trace %s below %s", i+1, s.Name(), s.SpanKind(), s.SpanContext().TraceID(), s.Parent().SpanID())
		}
		if links := s.Links(); len(links) != 1 || links[0].SpanContext.SpanID().String() != spanID {
			t.Errorf("attempt %d: links %v", i+1, links)
		}
		got := attributes(s)
		for key, want := range map[string]string{
			"messaging.system": "nats", "messaging.operation.type": "process", "messaging.operation.name": "process",
			"messaging.destination.name": "orders", "messaging.destination.subscription.name": "orders", "messaging.message.id": ev.ID,
			"jetmesh.event_type": ordered, "jetmesh.attempt": []string{"1", "2"}[i], "jetmesh.trace_id": ev.TraceID,
			"error.type": []string{mesh.CodeError, ""}[i],
		} {
			if got[key] != want {
				t.Errorf("attempt %d: %s is %q, want %q", i+1, key, got[key], want)
			}
		}
		for key, value := range got {
			if strings.Contains(value, "secret") {
				t.Errorf("attempt %d: %s shows the payload", i+1, key)
			}
		}
		status := s.Status()
		if i == 0 && (status.Code != codes.Error || status.Description != "not yet" || len(s.Events()) != 1) || i == 1 && status.Code != codes.Unset {
			t.Errorf("attempt %d: status %+v, events %v", i+1, status, s.Events())
		}
	}
}

// A panic, a timeout and an event without a trace have spans too.
func TestSpanTellsHowAHandlerFailed(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		spans, provider := recorder(t)
		panics := mesh.Handle(mesh.RawRoute("panics", ordered), func(context.Context, mesh.Delivery[[]byte]) error { panic("boom") })
		hangs := mesh.Handle(mesh.RawRoute("hangs", ordered), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
			<-ctx.Done()
			return ctx.Err()
		})
		panics.MaxAttempts = 1
		hangs.MaxAttempts = 1
		hangs.Timeout = soon
		e.handleOn(e.mesh(mesh.Config{TracerProvider: provider}), panics, hangs)
		e.publish(e.event("panics"))
		e.publish(e.event("hangs"))
		await(t, "both spans", func() bool { return len(spans.Ended()) == 2 })
		seen := map[string]bool{}
		for _, s := range spans.Ended() {
			seen[attributes(s)["error.type"]] = true
			if s.Parent().IsValid() || len(s.Links()) != 0 {
				t.Errorf("a span below %v, links %v, of an event that nobody traced", s.Parent(), s.Links())
			}
		}
		if !seen[mesh.CodePanic] || !seen[mesh.CodeTimeout] {
			t.Errorf("seen %v", seen)
		}
	})
}

func TestAttemptsOfAnUntracedEventShareATraceAndRecordExceptions(t *testing.T) {
	t.Parallel()
	e := start(t)
	spans, provider := recorder(t)
	s := mesh.Handle(mesh.RawRoute("orders", ordered), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 1 {
			panic("boom")
		}
		return mesh.Permanent(fmt.Errorf("render: %w", &fs.PathError{Op: "open", Path: "mail.html", Err: fs.ErrNotExist}))
	})
	s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	e.handleOn(e.mesh(mesh.Config{TracerProvider: provider}), s)
	generated, named := e.event("orders"), e.event("orders")
	generated.TraceID = spanTrace
	e.publish(generated)
	e.publish(named)
	await(t, "four spans", func() bool { return len(spans.Ended()) == 4 })
	traces := map[string]int{}
	for _, s := range spans.Ended() {
		traces[s.SpanContext().TraceID().String()]++
		got := attributes(s)
		for _, a := range s.Events()[0].Attributes {
			got[string(a.Key)] = a.Value.AsString()
		}
		want := [3]string{"*fs.PathError", "*fs.PathError", "render: open mail.html: file does not exist"}
		panicked := got["jetmesh.attempt"] == "1"
		if panicked {
			want = [3]string{mesh.CodePanic, "string", "panic: boom"}
		}
		if [3]string{got["error.type"], got["exception.type"], got["exception.message"]} != want || s.Status().Description != want[2] ||
			strings.Contains(got["exception.stacktrace"], "span_full_test.go") != panicked {
			t.Errorf("got %v, want %q", got, want)
		}
	}
	if len(traces) != 2 || traces[spanTrace] != 2 {
		t.Errorf("spans by trace: %v", traces)
	}
}

func TestSamplerDecidesAboutAnUntracedEvent(t *testing.T) {
	t.Parallel()
	e := start(t)
	provider := sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.NeverSample())))
	got := make(chan trace.SpanContext, 1)
	e.handleOn(e.mesh(mesh.Config{TracerProvider: provider}), mesh.Handle(mesh.RawRoute("orders", ordered), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		got <- trace.SpanContextFromContext(ctx)
		return nil
	}))
	e.publish(e.event("orders"))
	if span := receive(t, "the handler", got); !span.IsValid() || span.IsSampled() {
		t.Errorf("span %+v", span)
	}
}
