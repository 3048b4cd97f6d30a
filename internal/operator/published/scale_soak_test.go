//go:build soak

package published_test

import (
	"testing"
	"time"

	"jetmesh/internal/operator/published"
)

// This test logs how long searches take in a log of 10^6 events of 500 types, one of which has 1,000 subscribers.
func TestSoakSearchesOfALargeLog(t *testing.T) {
	l := newLog(t, 1_000_000, 500)
	exec(t, l, `insert into mesh.topic_subscriber (consumer, event_type, place) select 'c' || i, 't7', 900000 from generate_series(1, 1000) i`)
	middle := epoch.Add(500_000 * time.Second)
	for _, q := range []published.Query{{}, {Type: "t8"}, {Type: "t7"}, {To: middle}, {From: middle, To: middle.Add(time.Second)},
		{IdempotencyKey: "k-507"}, {TraceID: "trace-5000"}, {AggregateID: "A-1"}} {
		began := time.Now()
		page, err := l.Find(t.Context(), q, 0, "")
		if err != nil || len(page.Items) == 0 {
			t.Fatalf("%+v: got %d events, %v; want some", q, len(page.Items), err)
		}
		t.Logf("%+v: %d events in %s", q, len(page.Items), time.Since(began))
	}
}
