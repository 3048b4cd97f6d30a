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
		types.Pass(e, now)
		if !types.Covers(e) {
			t.Fatalf("Covers(%+v) = false after Pass, want true", e)
		}
	}
	if data, err := json.Marshal(types); err != nil || len(data) > 32<<10 {
		t.Errorf("the document has %d bytes (error %v), want at most 32 KiB", len(data), err)
	}
	if due := types.Due(); len(due) > 0 {
		t.Errorf("Due() = %v, want none without a handler", due)
	}
	types.Learn(Routes{"orders": {"type9999"}}, now)
	if due := (Types{Passed: types.Due()}); !due.Covers(span("type9999", "outbox499")) || due.Covers(span("type1", "outbox1")) {
		t.Errorf("Due() = %v, want it to cover type9999 and not type1", due.Passed)
	}
}

func TestSpanEndsWhenItsHandlerAppears(t *testing.T) {
	var types Types
	types.Pass(span("paid", "a"), now)
	types.Pass(span("sent", "a"), now)
	types.Learn(Routes{"orders": {"paid"}, "stock": {Any}}, now.Add(time.Second))
	if due := types.Due(); len(due) != 1 || due[0].Type != "paid" || !due[0].Until.Equal(now.Add(time.Second)) {
		t.Errorf("Due() = %v, want one span of type paid that ends after 1s", due)
	}
	types.Learn(Routes{"orders": {Any}}, now.Add(time.Hour))
	if due := types.Due(); len(due) != 2 || !due[1].Until.Equal(now.Add(spanLookahead)) {
		t.Errorf("Due() = %v, want two spans, the second ending after %s", due, spanLookahead)
	}
}

func TestOldSpansAreDropped(t *testing.T) {
	var types Types
	types.Pass(span("paid", "a"), now)
	types.Pass(span("sent", "a"), now.Add(2*spanRetention))
	if len(types.Passed) != 1 {
		t.Errorf("got spans %v, want only the new one", types.Passed)
	}
}
