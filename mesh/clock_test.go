package mesh

import (
	"testing"
	"time"
)

// The wall clock of a process may be wrong by hours, and jump: times that processes compare are the server's.
func TestClockFollowsTheServerAndNotTheWall(t *testing.T) {
	var c clock
	if d := time.Since(c.now()); d < 0 || d > time.Minute {
		t.Errorf("before the server spoke it is %s off", d)
	}
	said := time.Now().Add(-time.Hour)
	c.set(said)
	c.set(time.Time{}) // an answer without a time
	first := c.now()
	if d := first.Sub(said); d < 0 || d > time.Minute {
		t.Errorf("%s after the server spoke", d)
	}
	if second := c.now(); second.Before(first) {
		t.Error("it goes backwards")
	}
}
