package outbox

import "testing"

func TestRelayStopsPollingWhenABacklogGivesWayToModerateTraffic(t *testing.T) {
	for perSecond, polls := range map[float64]bool{200: false, 350: true} {
		w := waker{busy: true, rows: int(perSecond * busyWindow.Seconds())} // its window is over
		if err := w.arrived(t.Context(), 0); err != nil || w.busy != polls {
			t.Errorf("at %v events a second: polling %v, %v", perSecond, w.busy, err)
		}
	}
}
