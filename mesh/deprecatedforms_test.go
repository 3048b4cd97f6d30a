package mesh_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/trace/noop"

	"jetmesh/mesh"
)

func TestDeprecatedHelpersOfHandlers(t *testing.T) {
	t.Parallel()
	var failed *mesh.Failure
	mesh.Try(t.Context(), time.Minute, &failed, func(context.Context) error { return mesh.Permanent(errors.New("no stock")) })
	if failed == nil || !failed.Permanent || failed.Text != "no stock" {
		t.Errorf("Try stored %+v", failed)
	}
	if f := mesh.Failed("late", "by %d s", 3); f.Code != "late" || f.Text != "by 3 s" {
		t.Errorf("Failed() = %+v", f)
	}
	if b, err := mesh.ParseOutcomes([]byte(`{"instance":"p1","failed":[{"id":"e1","att":1,"code":"timeout"}]}`)); err != nil || b.Instance != "p1" || len(b.Outcomes) != 1 {
		t.Errorf("ParseOutcomes() = %+v, %v", b, err)
	}
	if !mesh.Unreachable(&mesh.UnansweredError{}) || mesh.Unreachable(jetstream.ErrStreamNotFound) {
		t.Error("Unreachable confuses a refusal with an outage")
	}
	if mesh.Tracer(noop.NewTracerProvider()) != nil {
		t.Error("a provider that makes no spans has a tracer")
	}
}
