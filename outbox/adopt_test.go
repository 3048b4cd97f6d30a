package outbox_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
)

// The copies of an outbox that has former ids leave these to it.
func TestCopyOfAnAdoptedOutboxTakesNothingFromIt(t *testing.T) {
	t.Parallel()
	first := meshtest.New(t)
	fixture.StartRelay(t, first)()
	second := first.Copy()
	fixture.StartRelay(t, second)()
	op := fixture.Operator(second, second.NewMesh())
	fixture.Adopt(t, op)
	ids := []string{scan[string](t, first, fixture.SourceID), scan[string](t, second, fixture.SourceID)}
	third := second.Copy()
	stop := fixture.StartRelay(t, third)
	is, err := operator.DefaultSchema.Sources(t.Context(), third.Pool)
	if err != nil || len(is.Former) > 0 || !slices.Equal(is.Original, ids) || slices.Contains(ids, is.Source) {
		t.Errorf("sources %+v, %v; the original is %v; want those as Original, no former id, and a new source", is, err, ids)
	}
	fixture.StartRelay(t, second)
	_, err = fixture.Operator(third, op.Mesh).Adoption(t.Context())
	if refused := (*operator.AdoptionError)(nil); !errors.As(err, &refused) || !slices.Contains(ids, refused.Source) || !strings.Contains(refused.Reason, "stop that relay") {
		t.Errorf("an original that works: %v", err)
	}
	stop()
}
