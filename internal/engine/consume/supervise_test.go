package consume

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
)

// A durable is taken to be stuck when it has messages, there is room for them, and none came for a while.
func TestStalledDurableIsTold(t *testing.T) {
	stuck := jetstream.ConsumerInfo{NumPending: 3}
	stuck.Delivered.Consumer = 7
	for name, c := range map[string]struct {
		change func(*jetstream.ConsumerInfo)
		room   bool
		round  uint64
		want   bool
	}{
		"stuck":         {func(*jetstream.ConsumerInfo) {}, true, 1, true},
		"it moved":      {func(i *jetstream.ConsumerInfo) { i.Delivered.Consumer++ }, true, 1, false},
		"nothing to do": {func(i *jetstream.ConsumerInfo) { i.NumPending = 0 }, true, 1, false},
		"no room":       {func(*jetstream.ConsumerInfo) {}, false, 1, false},
		"paused":        {func(i *jetstream.ConsumerInfo) { i.Paused = true }, true, 1, false},
		"at a lower limit": {func(i *jetstream.ConsumerInfo) {
			i.NumAckPending = 50
			i.Config.MaxAckPending = 50
		}, true, 1, false},
		"full of retries":  {func(i *jetstream.ConsumerInfo) { i.NumAckPending = natsconn.MaxAckPending }, true, 1, false},
		"just bound again": {func(*jetstream.ConsumerInfo) {}, true, 2, false},
	} {
		var i stallDetector
		now := time.Now()
		if i.stalled(&stuck, 1, true, now) || i.stalled(&stuck, 1, true, now.Add(stallAfter)) {
			t.Errorf("%s: stalled too early", name)
		}
		var late stallDetector
		rested := stuck
		rested.NumPending = 0
		if late.stalled(&rested, 1, true, now) || late.stalled(&stuck, 1, true, now.Add(stallAfter+1)) {
			t.Errorf("%s: stalled, although it had nothing to deliver when it was looked at before", name)
		}
		info := stuck
		c.change(&info)
		if got := i.stalled(&info, c.round, c.room, now.Add(stallAfter+1)); got != c.want {
			t.Errorf("%s: stalled %v, want %v", name, got, c.want)
		}
	}
}
