package relay

import (
	"testing"
	"time"
)

func TestRelayStopsPollingWhenABacklogGivesWayToModerateTraffic(t *testing.T) {
	for perSecond, polls := range map[float64]bool{200: false, 350: true} {
		w := waker{busy: true, rows: int(perSecond * busyWindow.Seconds())} // its window is over
		if err := w.recordArrivals(t.Context(), 0); err != nil || w.busy != polls {
			t.Errorf("at %v events a second: polling %v, %v", perSecond, w.busy, err)
		}
	}
}

func TestRelayPollsWhenDuplicatesNotifyOften(t *testing.T) {
	w := waker{windowStart: time.Now().Add(time.Hour)}
	w.notifications.Store(busyThreshold + 1)
	if err := w.recordArrivals(t.Context(), 0); err != nil || !w.busy {
		t.Errorf("polling %v, %v", w.busy, err)
	}
}
