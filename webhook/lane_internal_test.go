package webhook

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// The lanes of a subscription share their handlers, so an idle endpoint's event can find no room.
func TestOnlySilenceAfterARequestPutsEventsOffFurther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLane("webhook", "default", new((&Endpoint{Concurrency: 1}).or(defaults)), nil, NewMetrics(), zerolog.Nop())
		if wait := l.turn(); wait != leastPutOff {
			t.Errorf("before the first request an event waits %s", wait)
		}
		end := l.ask()
		time.Sleep(time.Minute)
		if wait := l.turn(); wait != leastPutOff+time.Minute {
			t.Errorf("after a minute without an answer an event waits %s", wait)
		}
		end()
		time.Sleep(time.Hour)
		if wait := l.turn(); wait != leastPutOff {
			t.Errorf("after an idle hour an event waits %s", wait)
		}
	})
}
