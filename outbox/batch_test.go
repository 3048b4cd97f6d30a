package outbox_test

import (
	"context"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:race
func TestFailedBatchIsSplitUntilTheBadEventIsAlone(t *testing.T) {
	t.Parallel()
	for want, fail := range map[string]func(context.Context) error{
		"handler_error: no":        func(context.Context) error { return mesh.Permanent(errors.New("no")) },
		"handler_panic: panic: no": func(context.Context) error { panic("no") },
		"Goexit":                   func(context.Context) error { runtime.Goexit(); return nil },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var log fixture.BatchLog
			m, _ := env.Handle(fixture.InFullBatches(8, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(ctx context.Context, b mesh.Batch[int]) error {
				if slices.Contains(log.Add(b), 5) {
					return fail(ctx)
				}
				return nil
			})))
			env.Relay(outbox.RelayConfig{})
			fixture.AwaitOnlyFailure(t, env, env.Write(fixture.CountedEvents(8)...), 5, want)
			if !strings.HasPrefix(log.String(), "[[0 1 2 3 4 5 6 7] ") {
				t.Errorf("the calls were %s, want the first with all events in stream order", &log)
			}
			promtest.Await(t, engine.Of(m).Collector(), map[string]float64{
				`jetmesh_handler_batch_size{subscription="orders"}`:         7,
				`jetmesh_handler_batch_splits_total{subscription="orders"}`: 3,
				`jetmesh_handler_slots{subscription="orders"}`:              4,
				`jetmesh_handlers_running{subscription="orders"}`:           0,
			})
		})
	}
}

func TestBatchHasASpanAndItsEventsAreCauses(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	spans := tracetest.NewSpanRecorder()
	env.Mesh.TracerProvider = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	env.Handle(fixture.InFullBatches(2, outbox.HandleBatch(outbox.New(env.Pool), mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
		follow := meshtest.Event("leaf")
		_, err := outbox.New(nil).Write(ctx, tx, follow)
		for _, d := range b {
			follow.AggregateID = d.ID
			_, one := outbox.New(nil).Write(d.Context(), tx, follow)
			traced := follow
			traced.Trace(d.Context())
			_, many := outbox.New(nil).Write(ctx, tx, traced)
			err = errors.Join(err, one, many)
		}
		return err
	})))
	env.Relay(outbox.RelayConfig{})
	traces := map[string]string{}
	for _, e := range fixture.CountedEvents(2) {
		row := env.Write(e)[0].Row
		traces[row.ID] = row.TraceID
	}
	env.AwaitCount(outbox.StatusDispatched, 2)
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Consumer: "leaf"}, 0, "")
	if err != nil || len(page.Items) != 5 {
		t.Fatalf("the handler wrote %d events (%v), want 5", len(page.Items), err)
	}
	for _, r := range page.Items {
		cause, _ := lineage.Split(r.TraceState)
		if trace, caused := traces[r.AggregateID]; caused && (cause.ID != r.AggregateID || r.TraceID != trace) || !caused && cause.ID != "" {
			t.Errorf("the event for %s has the cause %q and the trace %s; the batch's events and traces are %v", r.AggregateID, cause.ID, r.TraceID, traces)
		}
	}
	linked := map[string]bool{}
	for _, span := range spans.Ended() {
		if span.Name() == "process batch orders" && !span.Parent().IsValid() {
			for _, link := range span.Links() {
				linked[link.SpanContext.TraceID().String()] = true
			}
		}
	}
	for id, trace := range traces {
		if !linked[trace] {
			t.Errorf("the batch's root span links to the traces %v, and not to %s of event %s", linked, trace, id)
		}
	}
}

func TestBatchSettingsAreChecked(t *testing.T) {
	t.Parallel()
	batched := mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(context.Context, mesh.Batch[int]) error { return nil })
	for want, change := range map[string]func(*mesh.Subscription){
		"batchSize of subscriber orders must be between": func(s *mesh.Subscription) { s.BatchSize = -1 },
		"batchWait of subscriber orders must be":         func(s *mesh.Subscription) { s.BatchWait = time.Minute },
		"not 16 × 1000: lower one of them": func(s *mesh.Subscription) {
			s.BatchSize = 1000
			s.Concurrency = 16
		},
		"concurrency of subscriber orders must be": func(s *mesh.Subscription) { s.Concurrency = -1 },
		"handler for orders order.created is nil": func(s *mesh.Subscription) {
			*s = mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, nil)
		},
		"are for handlers made with HandleBatch": func(s *mesh.Subscription) {
			*s = fixture.InFullBatches(5, mesh.Handle(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(context.Context, mesh.Delivery[int]) error { return nil }))
		},
	} {
		sub := batched
		change(&sub)
		if err := engine.Check([]mesh.Subscription{sub}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

func TestBatchHandlerHasTheShapeOfOneEvent(t *testing.T) {
	t.Parallel()
	type order struct{ Total int }
	single, _ := engine.Shapes(mesh.Handle(mesh.Route[order]{Consumer: "orders", Type: "order.created"}, func(context.Context, mesh.Delivery[order]) error { return nil }))
	batched, _ := engine.Shapes(outbox.HandleBatch(outbox.New(nil), mesh.Route[order]{Consumer: "orders", Type: "order.created"}, func(context.Context, pgx.Tx, mesh.Batch[order]) error { return nil }))
	if !reflect.DeepEqual(single, batched) {
		t.Errorf("a batch handler reads %+v, want %+v", batched, single)
	}
}
