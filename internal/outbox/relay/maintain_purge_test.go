package relay

import (
	"testing"
	"time"
)

func TestShortRetentionBringsPassesSoonerUnlessMuchIsKept(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		retention     time.Duration
		kept          int
		longest, want time.Duration
	}{
		{7 * day, 0, day, day},
		{30 * day, 0, time.Hour, time.Hour},
		{7 * time.Minute, 100, time.Hour, time.Minute},
		{7 * time.Minute, 1_200_000, day, 20 * time.Minute},
		{7 * time.Minute, 10_000_000, time.Hour, time.Hour},
	} {
		if got := rereadInterval(c.retention, c.kept, c.longest); got != c.want {
			t.Errorf("retention %s, %d kept, at most %s: %s between passes, want %s", c.retention, c.kept, c.longest, got, c.want)
		}
	}
}
