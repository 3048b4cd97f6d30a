package relay

import (
	"maps"
	"testing"
	"time"

	"jetmesh/internal/engine/marks"
)

// Without the fence, a row that meets its skipped message is sent again out of turn, and its followers pass it.
func TestFenceOutlivesItsRepair(t *testing.T) {
	now := time.Now()
	earlier, later := marks.Fence{Seq: 90, At: now.Add(-time.Hour)}, marks.Fence{Seq: 7, At: now}
	ended := func(consumer, source string, fence marks.Fence) *marks.Loss {
		part := &marks.Part{Asked: true, Reopened: &marks.Reopened{Fence: fence}}
		return &marks.Loss{Reader: marks.Reader{Consumer: consumer}, Parts: map[string]*marks.Part{source: part}, EndedAt: now}
	}
	got := latestFences([]*marks.Loss{
		ended("ledger", "former", later), ended("ledger", "own", earlier), ended("stock", "foreign", later), ended("unordered", "own", marks.Fence{}),
	}, []string{"own", "former"})
	if want := map[string]marks.Fence{"ledger": later}; !maps.Equal(got, want) {
		t.Errorf("got the fences %v, want %v", got, want)
	}
}
