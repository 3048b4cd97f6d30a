package roles

import (
	"context"
	"errors"
	"testing"
)

func TestFirstErrorStopsTheOtherRolesAndKeepsTheirErrors(t *testing.T) {
	broken, undrained := errors.New("broken"), errors.New("undrained")
	err := Together(t.Context(),
		func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		func(ctx context.Context) error { <-ctx.Done(); return undrained },
		func(context.Context) error { return broken },
	)
	if err == nil || err.Error() != "broken\nundrained" {
		t.Errorf("got %v, want the first error and the one of the drain", err)
	}
}
