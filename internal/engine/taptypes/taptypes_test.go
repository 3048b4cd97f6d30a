package taptypes

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

var now = time.Date(2026, 1, 31, 8, 0, 0, 0, time.UTC)

func span(eventType, source string) Span {
	return Span{Consumer: "orders", Type: eventType, Source: source, Since: now, Until: now}
}

func TestDocumentStaysSmallAndForgetsNoType(t *testing.T) {
	var types Types
	for i := range 10_000 {
		e := span(fmt.Sprint("type", i), fmt.Sprint("outbox", i%500))
		if types.Pass(e, now); !types.Covers(e) {
			t.Fatalf("%+v is not covered", e)
		}
	}
	if data, err := json.Marshal(types); err != nil || len(data) > 32<<10 {
		t.Errorf("%d bytes: %v", len(data), err)
	}
	if due := types.Due(); len(due) > 0 {
		t.Errorf("due without a handler: %v", due)
	}
	types.Learn(Routes{"orders": {"type9999"}}, now)
	if due := (Types{Passed: types.Due()}); !due.Covers(span("type9999", "outbox499")) || due.Covers(span("type1", "outbox1")) {
		t.Errorf("due: %v", due.Passed)
	}
}

func TestSpanEndsWhenItsHandlerAppears(t *testing.T) {
	var types Types
	types.Pass(span("paid", "a"), now)
	types.Pass(span("sent", "a"), now)
	types.Learn(Routes{"orders": {"paid"}, "stock": {Any}}, now.Add(time.Second))
	if due := types.Due(); len(due) != 1 || due[0].Type != "paid" || !due[0].Until.Equal(now.Add(time.Second)) {
		t.Errorf("due: %v", due)
	}
	types.Learn(Routes{"orders": {Any}}, now.Add(time.Hour))
	if due := types.Due(); len(due) != 2 || !due[1].Until.Equal(now.Add(spanLookahead)) {
		t.Errorf("due: %v", due)
	}
}

func TestOldSpansAreDropped(t *testing.T) {
	var types Types
	types.Pass(span("paid", "a"), now)
	if types.Pass(span("sent", "a"), now.Add(2*spanRetention)); len(types.Passed) != 1 {
		t.Errorf("spans: %v", types.Passed)
	}
}
