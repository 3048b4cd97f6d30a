package relay

import (
	"testing"
	"time"
)

// Due times move back when the clock is set back, and forward again when it is corrected. A jump forward and its
// correction move nothing.
func TestClockIsFollowedBelowItsPlace(t *testing.T) {
	var c dbClock
	began := time.Now()
	passed, set := time.Duration(0), time.Duration(0)
	epoch := int64(1)
	for i, step := range []struct {
		set   time.Duration // how far the database's clock jumps
		epoch int64         // how much the lease epoch rises
		want  time.Duration // the expected shift of due times
	}{
		{}, {set: time.Second}, {set: -time.Hour, want: -time.Hour}, {set: time.Hour, want: time.Hour},
		{set: time.Hour}, {epoch: 1}, {set: -time.Hour}, {set: -time.Minute, want: -time.Minute}, {set: time.Hour, want: time.Minute},
		{set: -2 * time.Hour, epoch: 2}, {set: -time.Minute, want: -time.Minute},
	} {
		passed += time.Minute
		set += step.set
		epoch += step.epoch
		at := began.Add(passed)
		c.observe(epoch, at.Add(set).Round(0), at, at)
		by, _ := c.pendingShift()
		c.recordShift(by)
		if (by - step.want).Abs() > 10*time.Second {
			t.Errorf("step %d: due times move by %s, want %s", i, by, step.want)
		}
	}
}
