package relay

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestRequestsGrowWithTheDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for trip, want := range map[time.Duration]struct{ rows, messages int }{
			100 * time.Microsecond: {1000, 2058},
			5 * time.Millisecond:   {4000, 2548},
			30 * time.Millisecond:  {8000, 4096},
			time.Second:            {8000, 4096},
		} {
			s := &session{Relay: &Relay{cfg: Config{BatchSize: 1000, GrowBatchSize: true, MaxInFlight: 4096}, mode: modeChooser{fixed: true}}}
			pings := 0
			ping := func(context.Context) error {
				pings++
				if pings%3 != 0 {
					time.Sleep(50 * time.Millisecond) // a busy machine
				}
				time.Sleep(trip)
				return nil
			}
			s.toPostgres.measure(t.Context(), ping)
			s.toNATS.measure(t.Context(), ping)
			if rows, messages := s.readLimit(), (&publisher{s: s}).window(); rows != want.rows || messages != want.messages {
				t.Errorf("%s away: %d rows and %d messages at once, want %+v", trip, rows, messages, want)
			}
			s.cfg.GrowBatchSize = false
			if s.readLimit() != 1000 {
				t.Errorf("%s away: the configured batch size grew to %d", trip, s.readLimit())
			}
		}
	})
}

// The outcomes belong to rows that are already marked, so they do not affect the settle time estimate.
func TestMarksWaitWhileOutcomesArriveQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &publisher{s: &session{Relay: &Relay{cfg: Config{MaxInFlight: 64}}}, dedupeWindow: time.Minute}
		p.room = sync.NewCond(&p.mu)
		it := &inFlightRow{publishedAt: time.Now()}
		for range markThreshold {
			p.inFlightRows = append(p.inFlightRows, it)
		}
		for range 10 {
			time.Sleep(100 * time.Millisecond)
			p.outcomes.Add(time.Now(), 2000)
		}
		if due, after := len(p.takeOverflow()), p.dispatchingMarkDelay(); due > 0 || after != maxMarkDelay {
			t.Errorf("with fast handlers %d events are marked now, others after %s", due, after)
		}
		time.Sleep(2 * time.Second)
		if due, after := len(p.takeOverflow()), p.dispatchingMarkDelay(); due != markThreshold || after != minMarkDelay {
			t.Errorf("without outcomes %d events are marked now, others after %s", due, after)
		}
	})
}
