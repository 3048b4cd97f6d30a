package consume

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitForATurnIsBusyButNotShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := idleDelivery(t)
		d.share.tenant = &tenant{}
		d.r.began = time.Now()
		d.deadline.Store(int64(abandonAfter))
		if run, shown := d.shownRun(); !shown || !run.Since.Equal(d.r.began) {
			t.Errorf("an ordinary handler: got %+v, %t", run, shown)
		}
		d.SetWaiting(true)
		time.Sleep(time.Minute)
		if _, shown := d.shownRun(); shown {
			t.Error("the wait is shown as a run")
		}
		if _, busy := d.currentRun(); !busy {
			t.Error("the wait does not count as busy")
		}
		d.SetWaiting(false)
		if run, shown := d.shownRun(); !shown || !run.Since.Equal(time.Now()) {
			t.Errorf("got %+v, %t; want a run that begins with the turn", run, shown)
		}
	})
}
