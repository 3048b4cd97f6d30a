package webhook

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

func TestRequestThatWaitsForTheRateHeedsTheEndpointsState(t *testing.T) {
	for code, state := range map[string]State{CodeDisabled: {Disabled: true}, CodeUnavailable: {PausedUntil: time.Now().Add(time.Hour)}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLane("webhook", "default", new((&Endpoint{Rate: 1}).withDefaults(endpointDefaults)), nil, NewMetrics(), zerolog.Nop())
			l.limit.Allow()
			go func() {
				synctest.Wait()
				l.updateState(t.Context(), func(st *State) bool { *st = state; return true })
			}()
			if _, err := l.try(t.Context(), nil, func() bool { return true }, func() *Attempt { return new(Attempt) }); !hasCode(err, code) {
				t.Errorf("got %v, want a postponement with %s", err, code)
			}
		})
	}
}

// The lanes of a subscription share their handlers, so an idle endpoint's event can find no room.
func TestPostponementGrowsOnlyWhileARequestIsUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLane("webhook", "default", new((&Endpoint{Concurrency: 1}).withDefaults(endpointDefaults)), nil, NewMetrics(), zerolog.Nop())
		if wait := l.nextRetryDelay(); wait != minPostpone {
			t.Errorf("before the first request an event waits %s, want minPostpone", wait)
		}
		end := l.beginRequest()
		time.Sleep(time.Minute)
		if wait := l.nextRetryDelay(); wait != minPostpone+time.Minute {
			t.Errorf("after a minute without an answer an event waits %s, want minPostpone plus a minute", wait)
		}
		end()
		time.Sleep(time.Hour)
		if wait := l.nextRetryDelay(); wait != minPostpone {
			t.Errorf("after an idle hour an event waits %s, want minPostpone", wait)
		}
	})
}
