package relay

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A modeRun feeds a modeChooser with the acks of a simulated server, on a simulated clock.
type modeRun struct {
	modeChooser
	now           time.Time
	single, batch float64 // messages per second that the server takes
	singly        int     // messages that were published singly
	flips         int     // switches from batches to single messages
}

func newModeRun(single, batch float64) *modeRun {
	return &modeRun{now: time.Unix(1_000_000, 0), single: single, batch: batch}
}

// publish simulates the acks of n messages. At each switch to batches it also counts the single messages that are still
// in flight.
func (r *modeRun) publish(n int) {
	for n > 0 {
		size, rate, batches, window := 1, r.single, r.batches, r.window(4096, 0)
		if batches {
			size = maxBatch
			rate = r.batch
		} else {
			r.singly++
		}
		r.now = r.now.Add(time.Duration(float64(size) / rate * float64(time.Second)))
		r.acked(batches, size, r.now)
		n -= size
		if r.batches && !batches {
			r.singly += window - 1
			n -= window - 1
		}
		if batches && !r.batches {
			r.flips++
		}
	}
}

func TestTheFasterWayOfABacklogIsTaken(t *testing.T) {
	for name, c := range map[string]struct {
		single, batch float64
		want, changed bool // whether batches are chosen, before and after the two rates are swapped
	}{
		"the server syncs always":         {4000, 29_000, true, false},
		"batches are not worth the work":  {8000, 10_000, false, false},
		"single messages are fast enough": {30_000, 60_000, false, false},
		"the server synced always":        {29_000, 4000, false, true},
	} {
		r := newModeRun(c.single, c.batch)
		r.publish(20_000)
		if tried := r.modes[1].rate > 0; r.batches != c.want || tried != (c.single < fastSingleRate) {
			t.Errorf("%s: %+v; want the faster mode, and a trial of batches only below fastSingleRate", name, r.modeChooser)
		}
		r.idle() // the next backlog tries the other mode again
		r.now = r.now.Add(2 * trialInterval)
		r.single = c.batch
		r.batch = c.single
		r.publish(20_000)
		if r.batches != c.changed {
			t.Errorf("%s, changed: %+v; want the mode that is faster after the change", name, r.modeChooser)
		}
	}
}

// The server flushes once for each single message, so a trial of that mode must be short. The count includes the
// messages that are still in flight when the trial ends.
func TestTrialOfSingleMessagesIsShort(t *testing.T) {
	r := newModeRun(3000, 30_000)
	r.publish(100_000)
	if !r.batches || r.flips > 0 || r.singly > 2*minTrialMessages+1 {
		t.Errorf("%d went singly, %d flips, %+v; want batches, no flip, and only one short trial of single messages", r.singly, r.flips, r.modeChooser)
	}
	r.idle()
	r.now = r.now.Add(2 * trialInterval)
	r.singly = 0
	r.publish(100_000)
	if !r.batches || r.flips != 1 || r.singly == 0 || r.singly > 4*minTrialMessages+1 {
		t.Errorf("tried again: %d went singly, %d flips, %+v", r.singly, r.flips, r.modeChooser)
	}
	fast := newModeRun(60_000, 1)
	fast.publish(1500)
	if fast.modes[0].rate > 0 {
		t.Errorf("a trial of %s is over, %+v", fast.now.Sub(time.Unix(1_000_000, 0)), fast.modeChooser)
	}
	if w := fast.window(4096, 0); w < 1000 {
		t.Errorf("%d messages may be in flight where 1,500 were acked in 25 ms", w)
	}
}

func TestSlowStartDoesNotKeepTheRelayOnBatches(t *testing.T) {
	r := newModeRun(9000, 20_000)
	r.publish(1500)
	if !r.batches {
		t.Fatalf("batches are not tried: %+v", r.modeChooser)
	}
	r.single = 30_000
	r.publish(15_000)
	if r.batches {
		t.Errorf("still batches: %+v; want single messages", r.modeChooser)
	}

	r = newModeRun(6000, 13_000) // batches really are faster
	r.publish(13_000 * 120)
	if !r.batches || r.flips > 6 {
		t.Errorf("%d flips in two minutes, %+v", r.flips, r.modeChooser)
	}
}

// Delayed acks arrive all at once, which must not count as a high rate.
func TestAcksAtOnceAreNoMeasurement(t *testing.T) {
	r := newModeRun(3000, 30_000)
	r.publish(600)
	for range 3 {
		r.acked(true, maxBatch, r.now)
	}
	if r.modes[1].rate > 0 {
		t.Errorf("%.0f/s measured in no time", r.modes[1].rate)
	}
}

// One disk stall must not switch the mode, during the first batches or later. A disk that stays slow must.
func TestOneStallDoesNotChangeTheWay(t *testing.T) {
	for _, before := range []int{0, 20_000} {
		r := newModeRun(3000, 12_000)
		r.publish(600)
		if !r.batches {
			t.Fatalf("batches are not tried: %+v", r.modeChooser)
		}
		r.acked(true, maxBatch, r.now) // the first ack starts the measurement
		r.publish(before)
		r.now = r.now.Add(5 * time.Second)
		r.publish(20_000)
		if !r.batches || r.flips > r.rechecks || r.modes[1].rate < 10_000 { // only a recheck may switch to single messages
			t.Errorf("%d flips by a stall after %d, %+v", r.flips, before, r.modeChooser)
		}
		r.batch = 1000
		r.publish(20_000)
		if r.batches {
			t.Errorf("batches had become slow, %+v", r.modeChooser)
		}
	}
}

// One duplicate makes the server refuse a whole batch. So the first new trial comes soon, and later ones back off.
func TestRefusedBatchesAreTriedAgainAtGrowingPauses(t *testing.T) {
	r := newModeRun(4000, 29_000)
	last := time.Duration(0)
	for i := range 8 {
		from := r.now
		for !r.batches {
			r.publish(1)
			if r.now.Sub(from) > 2*trialInterval {
				t.Fatalf("never tried again: %+v; want another trial within two intervals", r.modeChooser)
			}
		}
		took := r.now.Sub(from)
		if i == 1 && took > 5*time.Second || took < min(last, trialInterval) {
			t.Errorf("trial %d after %s, the last one after %s", i, took, last)
		}
		last = took
		for range 4 { // all batches in flight are refused
			r.refused(errors.New("duplicate"), r.now)
		}
		if r.batches || r.window(4096, 0) != maxSingleInFlight {
			t.Errorf("after refusal %d: %+v; want single messages with the full window", i, r.modeChooser)
		}
	}
	if last < trialInterval/2 {
		t.Errorf("the pause has not grown above %s", last)
	}
	r.idle()
	r.now = r.now.Add(2 * trialInterval)
	r.publish(20_000)
	if !r.batches || r.pause != 0 {
		t.Errorf("batches were taken again, %+v", r.modeChooser)
	}
	r.refused(&jetstream.APIError{ErrorCode: codeAtomicDisabled}, r.now)
	r.now = r.now.Add(9 * trialInterval)
	r.publish(20_000)
	if r.batches {
		t.Error("tried where the stream takes none")
	}
}
