package overview

import (
	"time"

	"jetmesh/mesh"
)

// A handledMeter turns the durables' counters into events handled per minute. A durable's ack floor cannot be used for
// that, because one retrying event holds it back. Only the snapshot cache's goroutine uses the meter.
type handledMeter struct {
	minute int64
	peaks  map[string]handledPeak // the highest value of each subscription's counter
}

// A handledPeak is a counter's highest value so far. Counting from the peak avoids counting events twice when the
// counter dips and recovers.
type handledPeak struct {
	created time.Time // when the durable was created
	value   int64
}

// read returns how many events each subscription has handled since the previous minute, or nil if that minute was not
// read.
func (h *handledMeter) read(m *mesh.Mesh, failures *mesh.View, minute int64, subscriptions []mesh.SubscriptionState) map[string]int64 {
	var durables []*mesh.Durable
	for i := range subscriptions {
		if d := subscriptions[i].Durable; d != nil {
			durables = append(durables, d)
		}
	}
	counters := failures.Handled(durables)
	handled, peaks := map[string]int64{}, map[string]handledPeak{}
	for _, d := range durables {
		peak := handledPeak{d.Created, counters[d.Subscription]}
		if old, known := h.peaks[d.Subscription]; !known || old.created.Equal(d.Created) { // a new subscription counts from 0
			peak.value = max(peak.value, old.value)
			handled[d.Subscription] = peak.value - old.value
		}
		peaks[d.Subscription] = peak
	}
	if h.minute != minute-1 {
		handled = nil
	}
	h.minute, h.peaks = minute, peaks
	return handled
}
