package overview

import (
	"encoding/json"
	"testing"
	"time"

	"jetmesh/internal/natsx/roster"
)

// report gives a meter the record of a process that has run for some time.
func report(t *testing.T, h *handledMeter, startedAt time.Time, ran time.Duration, subs ...roster.SubscriptionInfo) {
	t.Helper()
	record, err := json.Marshal(roster.Process{StartedAt: startedAt, SeenAt: startedAt.Add(ran), Subscriptions: subs})
	if err != nil {
		t.Fatal(err)
	}
	h.note("shop-1", record)
}

func TestMeterCountsOnlyTheSuccessesOfItsMinute(t *testing.T) {
	t.Parallel()
	h, start, minute := newHandledMeter(), time.Now(), int64(10)
	expect := func(what string, startedAt time.Time, ran time.Duration, reported, want int64) {
		t.Helper()
		report(t, h, startedAt, ran, roster.SubscriptionInfo{Name: "mail", Handled: reported})
		minute++
		if got := h.read(minute)["mail"]; got != want {
			t.Errorf("%s: got %d, want %d", what, got, want)
		}
	}
	if got := h.read(minute); got != nil {
		t.Errorf("got %v for the first minute, want it unknown", got)
	}
	expect("a stored report", start, time.Second, 100, 0)
	h.current = true
	expect("the next report", start, time.Minute, 130, 30)
	expect("a report that is read again", start, time.Second, 100, 0)
	h.note("shop-1", nil)
	expect("a process whose record was lost", start, time.Hour, 5000, 0)
	expect("a restarted process", start.Add(2*time.Hour), time.Second, 7, 7)
}
