package trace

import (
	"testing"

	"jetmesh/internal/operator/published"
	"jetmesh/mesh"
)

func TestPublishedEventKeepsItsSummariesAndIsShownInTheStatesOfLists(t *testing.T) {
	tr := &tracer{subjects: map[string]string{}, jobs: map[string]bool{}, failed: map[string]bool{}}
	tr.addPublished(&published.Event{Event: mesh.Event{ID: "e", Type: "paid", AggregateType: "order", AggregateID: "7, 2 pending"}, Position: 1, Subscribers: []published.Status{
		{Consumer: "a", State: published.Held}, {Consumer: "b", State: published.Retrying}, {Consumer: "c", State: published.InFlight}, {Consumer: "d", State: published.TapsOnly},
	}})
	tr.items[0].Details["planned"] = true
	tr.items[2].Details["planned"] = true
	for i, want := range [][2]string{
		{"published: paid of order 7, 2 pending; 1 held, 1 retrying, 1 in flight, 1 sent to taps", "published: paid of order 7, 2 pending; 2 waiting, 1 postponed, 1 sent to taps"},
		{"subscriber a: held", "subscriber a: waiting"},
		{"subscriber b: retrying", "subscriber b: postponed"},
		{"subscriber c: in flight", "subscriber c: waiting"},
		{"subscriber d: taps only", ""},
	} {
		it := tr.items[i].shown()
		if text, _ := it.Details[displayText].(string); [2]string{it.Summary, text} != want {
			t.Errorf("got %q and %q, want %q", it.Summary, text, want)
		}
	}
}
