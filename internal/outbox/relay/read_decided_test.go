package relay

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestScanPausesLongOnlyAfterTwoSlowPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var scan statusScan
		for i, pass := range []struct{ took, pause time.Duration }{
			{time.Millisecond, time.Second},
			{5 * time.Second, time.Second},
			{5 * time.Second, 45 * time.Second},
			{time.Millisecond, time.Second},
		} {
			scan.took = pass.took
			scan.endPass(time.Second)
			if got := time.Until(scan.next); got != pass.pause {
				t.Errorf("the pause after pass %d is %s, want %s", i, got, pass.pause)
			}
		}
	})
}
