package invoke_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/mesh"
)

func TestTryStoresTheHandlersFailure(t *testing.T) {
	var failed *invoke.Failure
	invoke.Try(t.Context(), time.Minute, &failed, func(context.Context) error { return mesh.Permanent(errors.New("no stock")) })
	if failed == nil || !failed.Permanent || failed.Text != "no stock" {
		t.Errorf("Try stored %+v", failed)
	}
}

func TestFailedFormatsItsText(t *testing.T) {
	if f := invoke.Failed("late", "by %d s", 3); f.Code != "late" || f.Text != "by 3 s" {
		t.Errorf("Failed() = %+v", f)
	}
}
