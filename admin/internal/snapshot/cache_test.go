package snapshot

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/retry"
)

func TestSlowServerIsNotTakenForOneThatIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes := func(d time.Duration) []query {
			return slices.Repeat([]query{func(ctx context.Context) error { return retry.Sleep(ctx, d) }}, 5)
		}
		if err := runQueries(t.Context(), takes(QueryTimeout/2)...); err != nil {
			t.Errorf("a slow server: got %v; want no error", err)
		}
		began := time.Now()
		if err := runQueries(t.Context(), takes(time.Hour)...); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != QueryTimeout {
			t.Errorf("a server that hangs: got %v after %s; want a deadline error after %s", err, time.Since(began), QueryTimeout)
		}
	})
}
