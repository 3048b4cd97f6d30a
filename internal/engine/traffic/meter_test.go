package traffic

import (
	"testing"
	"time"
)

// offer adds events to a rate for five seconds, and returns the time of the last.
func offer(r *Rate, from time.Time, perSecond int) (last time.Time) {
	for i := range 5 * perSecond {
		last = from.Add(time.Duration(i) * time.Second / time.Duration(perSecond))
		r.Add(last, 1)
	}
	return last
}

func TestWritersNotifyOnlyWhileTheyHoldTheLockBriefly(t *testing.T) {
	for _, c := range []struct {
		commit    time.Duration
		perSecond int
		heavy     bool
	}{
		{0, 250, false}, {0, 350, true},
		{time.Millisecond, 200, false}, {time.Millisecond, 300, true},
		{5 * time.Millisecond, 40, false}, {5 * time.Millisecond, 60, true},
		{20 * time.Millisecond, 10, false}, {20 * time.Millisecond, 15, true},
	} {
		var rows, duplicates Meter
		now := offer(&rows.rows, time.Now(), c.perSecond)
		offer(&duplicates.notifications, time.Now(), c.perSecond)
		if a, b := rows.Heavy(now, c.commit), duplicates.Heavy(now, c.commit); a != c.heavy || b != c.heavy {
			t.Errorf("%d a second with commits of %s: heavy by rows %t, by notifications %t; want %t", c.perSecond, c.commit, a, b, c.heavy)
		}
	}
}

func TestRelayStopsPollingWhenABacklogGivesWayToModerateTraffic(t *testing.T) {
	for perSecond, polls := range map[int]bool{200: false, 350: true} {
		var tr Meter
		tr.Read(time.Now(), 1_000_000, 0, false)
		if now := offer(&tr.rows, time.Now(), perSecond); tr.Light(now, 0) == polls {
			t.Errorf("at %d events a second: polling %t, want %t", perSecond, !polls, polls)
		}
	}
}

func TestBacklogIsNoReasonToGather(t *testing.T) {
	tr := Meter{Gatherer: Gatherer{Window: 10 * time.Millisecond}}
	now := time.Now()
	tr.Read(now, 1000, 0, true)
	tr.Read(now, 900, 0, false)
	if !tr.Light(now, 0) {
		t.Error("the relay gathers after a backlog")
	}
	tr.Read(now, 900, 0, false)
	if !tr.Heavy(now, 0) {
		t.Error("events that arrive after a backlog do not count")
	}
}

func TestAfterAQueueOnlyAnIdleRelaySleepsForAWhile(t *testing.T) {
	var tr Meter
	tr.Notified(time.Now(), true)
	now := offer(&tr.rows, time.Now(), 10)
	if !tr.Heavy(now, 0) || !tr.Light(now.Add(3*time.Second), 0) {
		t.Error("want polling at 10 events a second, and sleep 3 s after the last")
	}
	now = offer(&tr.rows, now.Add(queueMemory), 10)
	if !tr.Light(now, 0) {
		t.Error("the queue is never forgotten")
	}
}

func TestPollsFollowTheRateUntilTheWindowHoldsThreeEvents(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		window    time.Duration
		perSecond int
		pause     time.Duration
		heavy     bool
	}{
		{10 * ms, 5, maxPollPause, false}, {10 * ms, 100, 5 * ms, false}, {10 * ms, 250, 2 * ms, false}, {10 * ms, 320, 10 * ms, true},
		{40 * ms, 50, 10 * ms, false}, {40 * ms, 100, 40 * ms, true},
		{-1, 500, ms, true},
	} {
		tr := Meter{Gatherer: Gatherer{Window: c.window}}
		now := time.Now()
		for range 5 * c.perSecond {
			now = now.Add(time.Second / time.Duration(c.perSecond))
			tr.Read(now, 0, 1, false)
		}
		pause, heavy := tr.PollPause(now, Published).Round(ms), tr.Heavy(now, 0)
		if pause != c.pause || heavy != c.heavy || heavy && tr.Light(now, 0) {
			t.Errorf("%+v: pause %s, heavy %t", c, pause, heavy)
		}
		if other := tr.PollPause(now, Written); other < maxPollPause {
			t.Errorf("%+v: polls for written events every %s, although none comes", c, other)
		}
	}
}

func TestGatheringEndsAQuarterBelowItsStart(t *testing.T) {
	g := Gatherer{Window: 10 * time.Millisecond}
	now := time.Now()
	for _, step := range []struct {
		perSecond int
		gathers   bool
	}{{280, false}, {320, true}, {240, true}, {210, false}, {280, false}} {
		now = offer(&g.rate, now, step.perSecond)
		if got := g.Gathers(now); got != step.gathers {
			t.Errorf("at %d events a second: gathers %t", step.perSecond, got)
		}
	}
	g.Add(now, 1_000_000)
	if !g.Gathers(now) || g.Gathers(now.Add(time.Second)) {
		t.Error("want gathering after a backlog, for less than a second")
	}
}

func TestOneSlowRenewalDoesNotChangeTheCommitTime(t *testing.T) {
	var d Recent
	for i, step := range [][2]time.Duration{{2, 2}, {900, 2}, {2, 2}, {2, 2}, {2, 2}, {20, 2}, {20, 2}, {20, 20}} {
		d.Add(step[0])
		if d.Median() != step[1] {
			t.Errorf("after renewal %d: %d, want %d", i, d.Median(), step[1])
		}
	}
}
