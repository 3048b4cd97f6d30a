package logging

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
)

func TestFloodIsSummarisedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Log
		flood := FailureLimiter{Log: zerolog.New(&log)}
		defer flood.Flush()
		fail := func(i int) bool {
			return flood.First(Failure{Subscription: "mail", ID: fmt.Sprint(i), Text: fmt.Sprintf("order %d is locked", i)})
		}
		for i := range 500 {
			if first := fail(i); first != (i == 0) {
				t.Fatalf("failure %d: First = %v, want true only for failure 0", i, first)
			}
		}
		if !flood.First(Failure{Subscription: "mail", Text: "disk full"}) {
			t.Error("the flood hides another cause")
		}
		time.Sleep(summaryInterval + time.Second)
		if !log.Has("keeps failing", `"failures":499`, `"event_id":"499"`, "order 499 is locked") || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("got %s, want one summary of 499 failures that names event 499", &log)
		}
		if fail(500) {
			t.Error("a continuing flood is logged as new")
		}
		time.Sleep(2 * summaryInterval)
		if !fail(501) {
			t.Error("a failure after a quiet time is not logged at once")
		}
	})
}

func TestFloodOfDifferentErrorsIsBounded(t *testing.T) {
	var log logtest.Log
	flood := FailureLimiter{Log: zerolog.New(&log)}
	for i := range maxKinds + 7 {
		if first := flood.First(Failure{Text: strings.Repeat("x", i)}); first != (i < maxKinds) {
			t.Fatalf("kind %d: First = %v, want true only for the first %d kinds", i, first, maxKinds)
		}
	}
	flood.Flush()
	if !log.Has("too many different errors", `"failures":7`) {
		t.Errorf("got %s, want a summary of 7 failures with too many different errors", &log)
	}
}

func TestSlogReceivesFieldsAndDecidesTheLevel(t *testing.T) {
	var out logtest.Log
	var level slog.LevelVar
	log := FromSlog(slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{Level: &level})).With("app", "shop"))
	if log.Debug().Enabled() {
		t.Error("Debug is enabled, want it disabled at slog's info level")
	}
	level.Set(slog.LevelDebug)
	log.Debug().Int64("seq", 1<<60+1).Strs("to", []string{"a"}).Bool("ok", true).Msg("sent")
	if !out.Has(`"level":"DEBUG","msg":"sent","app":"shop","ok":true,"seq":1152921504606846977,"to":["a"]}`) {
		t.Errorf("got %s, want a DEBUG entry with the message sent and the fields app, ok, seq and to", out.String())
	}
}

func TestHandlerKeepsFailingOnlyIfARetryOrManyEventsFail(t *testing.T) {
	for _, c := range []struct {
		attempts []int
		warns    bool
	}{{[]int{1, 1}, false}, {[]int{1, 2}, true}, {[]int{1, 1, 1, 1, 1, 1}, true}} {
		var log logtest.Log
		flood := FailureLimiter{Log: zerolog.New(&log)}
		for _, attempt := range c.attempts {
			flood.First(Failure{Subscription: "mail", Attempt: attempt, Text: "timeout"})
		}
		flood.Flush()
		if log.Has(`"warn"`) != c.warns || !log.Has(`"failures"`) {
			t.Errorf("after the attempts %v, the log is %q", c.attempts, &log)
		}
	}
}
