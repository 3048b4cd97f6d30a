package bulk

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator/published"
)

func TestWaitForCopiesEndsWithoutProgress(t *testing.T) {
	t.Parallel()
	text, began := "", time.Date(2026, 1, 31, 8, 0, 0, 0, time.UTC)
	for _, step := range []struct {
		after    time.Duration
		progress int64
		goesOn   bool
	}{{0, 0, true}, {copyPatience - time.Second, 0, true}, {2 * copyPatience, 500, true}, {3 * copyPatience, 500, false}} {
		cursor, err := parseCopyCursor(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := cursor.advance([]published.Gap{{Progress: step.progress}}, began.Add(step.after)); got != step.goesOn || cursor.began != began.UnixMicro() {
			t.Errorf("%+v: got %t with %+v", step, got, cursor)
		}
		text = cursor.String()
	}
}

func TestObstaclesToCopiesAreNamed(t *testing.T) {
	t.Parallel()
	stopped := func(reason string) *subscribers.Report {
		return &subscribers.Report{Consumers: map[string]subscribers.Progress{"sms": {Stopped: reason}}}
	}
	gap := published.Gap{Consumer: "sms"}
	rebuilding := []subscribers.Subscriber{{Consumer: "sms", Run: 1, Marks: subscribers.Marks{Paused: 1}}}
	for want, got := range map[string]string{
		"too many failed": obstacleTo(gap, stopped(subscribers.StoppedExhausted), nil),
		"its rebuild":     obstacleTo(gap, stopped(""), rebuilding),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := obstacleTo(gap, stopped(subscribers.StoppedUnsettled), nil); got != "" {
		t.Errorf("got %q; want no obstacle for a subscriber with a backlog", got)
	}
}
