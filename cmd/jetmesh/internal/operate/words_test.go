package operate

import (
	"errors"
	"io"
	"testing"

	"jetmesh/admin/client"
)

func TestSuggestedCommandsGetTheirPresentNames(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"run `jetmesh subs refill stats --consumer orders`, not --consumer": "run `jetmesh subs resend stats --subscriber orders`, not --consumer",
		"jetmesh webhooks replay acme --since 1h":                           "jetmesh webhooks resend acme --since 1h",
		"jetmesh dead ls --subscription stats --consumer orders":            "jetmesh dead ls --subscriber stats --consumer orders",
		"jetmesh events replay --type consumer":                             "jetmesh events replay --type consumer",
	} {
		if got := suggestedCommand.ReplaceAllStringFunc(text, renameCommand); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := Reword(io.Discard, text); got != text {
			t.Errorf("a pipe gets %q", got)
		}
	}
}

func TestOneIsSingular(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"1 events are waiting in 1 queues":                "1 event is waiting in 1 queue",
		"doctor: 1 errors, 11 warnings":                   "doctor: 1 error, 11 warnings",
		"relays of 1 other outboxes, 1 inbox notes moved": "relays of 1 other outbox, 1 inbox note moved",
		"2,001 events, 0.1 events, O-1 events":            "2,001 events, 0.1 events, O-1 events",
	} {
		if got := singular(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAPipeGetsAlreadyHandledEventsAsRefusals(t *testing.T) {
	t.Parallel()
	job := client.Job{Id: "j", Kind: client.ReplayEvents, State: client.JobStateSucceeded, Total: 3, Replayed: 2, RefusedCount: 1, AlreadyHandled: 1}
	r := ReportOn(io.Discard, job)
	e, _ := errors.AsType[*Error](r.Err())
	if r.Outcome() != "partly refused" || r.Counts() != "2 replayed, 1 refused" || e == nil || e.Exit != ExitPartial {
		t.Errorf("a pipe gets %q, %q, %v", r.Outcome(), r.Counts(), e)
	}
}
