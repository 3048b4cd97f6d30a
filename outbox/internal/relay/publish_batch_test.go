package relay

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// paceRun has a pace count what is acked, as it is published, on a clock of its own.
type paceRun struct {
	modeChooser
	now           time.Time
	single, batch float64 // messages per second that the server takes
	singly        int     // messages that went so
	flips         int     // from batches to single messages
}

func newPaceRun(single, batch float64) *paceRun {
	return &paceRun{now: time.Unix(1_000_000, 0), single: single, batch: batch}
}

// publish lets n messages be acked, and with each change to batches those that are still in flight.
func (r *paceRun) publish(n int) {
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
		want, changed bool // batches; and after both rates have changed places
	}{
		"the server syncs always":         {4000, 29_000, true, false},
		"batches are not worth the work":  {8000, 10_000, false, false},
		"single messages are fast enough": {30_000, 60_000, false, false},
		"the server synced always":        {29_000, 4000, false, true},
	} {
		r := newPaceRun(c.single, c.batch)
		r.publish(20_000)
		if tried := r.modes[1].rate > 0; r.batches != c.want || tried != (c.single < fastSingleRate) {
			t.Errorf("%s: %+v; want the faster mode, and a trial of batches only below fastSingleRate", name, r.modeChooser)
		}
		r.idle() // in the next backlog the other way is tried again
		r.now = r.now.Add(2 * trialInterval)
		r.single = c.batch
		r.batch = c.single
		r.publish(20_000)
		if r.batches != c.changed {
			t.Errorf("%s, changed: %+v; want the mode that is faster after the change", name, r.modeChooser)
		}
	}
}

// Each message that a server takes singly costs it a flush: a trial takes few of them, and so many are in flight as it ends.
func TestTrialOfSingleMessagesIsShort(t *testing.T) {
	r := newPaceRun(3000, 30_000)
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
	fast := newPaceRun(60_000, 1)
	if fast.publish(1500); fast.modes[0].rate > 0 {
		t.Errorf("a trial of %s is over, %+v", fast.now.Sub(time.Unix(1_000_000, 0)), fast.modeChooser)
	}
	if w := fast.window(4096, 0); w < 1000 {
		t.Errorf("%d messages may be in flight where 1,500 were acked in 25 ms", w)
	}
}

func TestSlowStartDoesNotKeepTheRelayOnBatches(t *testing.T) {
	r := newPaceRun(9000, 20_000)
	if r.publish(1500); !r.batches {
		t.Fatalf("batches are not tried: %+v", r.modeChooser)
	}
	r.single = 30_000
	if r.publish(15_000); r.batches {
		t.Errorf("still batches: %+v; want single messages", r.modeChooser)
	}

	r = newPaceRun(6000, 13_000) // their lead is real
	if r.publish(13_000 * 120); !r.batches || r.flips > 6 {
		t.Errorf("%d flips in two minutes, %+v", r.flips, r.modeChooser)
	}
}

// Acks that were held up come together.
func TestAcksAtOnceAreNoMeasurement(t *testing.T) {
	r := newPaceRun(3000, 30_000)
	r.publish(600)
	for range 3 {
		r.acked(true, maxBatch, r.now)
	}
	if r.modes[1].rate > 0 {
		t.Errorf("%.0f/s measured in no time", r.modes[1].rate)
	}
}

// A disk that stalls once is no reason to change, neither in the first batches nor later; one that has become slow is.
func TestOneStallDoesNotChangeTheWay(t *testing.T) {
	for _, before := range []int{0, 20_000} {
		r := newPaceRun(3000, 12_000)
		r.publish(600)
		if !r.batches {
			t.Fatalf("batches are not tried: %+v", r.modeChooser)
		}
		r.acked(true, maxBatch, r.now) // the first begins the measurement
		r.publish(before)
		r.now = r.now.Add(5 * time.Second)
		r.publish(20_000)
		if !r.batches || r.flips > r.rechecks || r.modes[1].rate < 10_000 { // a return only measures
			t.Errorf("%d flips by a stall after %d, %+v", r.flips, before, r.modeChooser)
		}
		r.batch = 1000
		if r.publish(20_000); r.batches {
			t.Errorf("batches had become slow, %+v", r.modeChooser)
		}
	}
}

// A duplicate within a batch is enough for it to be refused: the next trial comes soon, further ones less and less so.
func TestRefusedBatchesAreTriedAgainAtGrowingPauses(t *testing.T) {
	r := newPaceRun(4000, 29_000)
	last := time.Duration(0)
	for i := range 8 {
		from := r.now
		for !r.batches {
			if r.publish(1); r.now.Sub(from) > 2*trialInterval {
				t.Fatalf("never tried again: %+v; want another trial within two intervals", r.modeChooser)
			}
		}
		took := r.now.Sub(from)
		if i == 1 && took > 5*time.Second || took < min(last, trialInterval) {
			t.Errorf("trial %d after %s, the last one after %s", i, took, last)
		}
		last = took
		for range 4 { // as many as were on the way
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
	if r.publish(20_000); !r.batches || r.pause != 0 {
		t.Errorf("batches were taken again, %+v", r.modeChooser)
	}
	r.refused(&jetstream.APIError{ErrorCode: codeAtomicDisabled}, r.now)
	r.now = r.now.Add(9 * trialInterval)
	if r.publish(20_000); r.batches {
		t.Error("tried where the stream takes none")
	}
}
