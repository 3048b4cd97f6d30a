package consume

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh/event"
)

func TestOnlyTheApplicationsPostponementIsPlanned(t *testing.T) {
	unpaid := errors.New("not paid yet")
	for err, want := range map[error]bool{
		event.Postpone(time.Second, unpaid):                     true,
		event.Postpone(time.Second, sibling.Fault{Err: unpaid}): false,
		event.Postpone(time.Second, sibling.ErrOutage):          false,
		event.Postpone(time.Second, sibling.ErrNotCalled):       false,
		fmt.Errorf("an ordinary failure: %w", unpaid):           false,
	} {
		var f *invoke.Failure
		invoke.Try(t.Context(), time.Minute, &f, func(context.Context) error { return err })
		if isPostponed(f) != want {
			t.Errorf("%#v is planned: want %t", err, want)
		}
	}
}
