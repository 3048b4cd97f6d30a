package hookqueue

import (
	"testing"
	"time"

	"jetmesh/internal/engine/expiry"
)

func TestNoDeliveryStartsAfterTheMachineWasSuspended(t *testing.T) {
	r := &Runner{leaseEnd: expiry.After(time.Now(), time.Hour)}
	if _, wait := r.queueState("hook_a"); wait > 0 {
		t.Fatalf("wait = %s under a fresh lease, want none", wait)
	}
	r.leaseEnd.Wall = time.Now().Add(-time.Hour) // only the wall clock went on
	if _, wait := r.queueState("hook_a"); wait <= 0 {
		t.Errorf("wait = %s after the wall clock passed the lease's end, want a positive wait", wait)
	}
}

func TestOutageOfNATSCostsNoProcessItsShards(t *testing.T) {
	doc, before := map[string]shardHolder{"other": {Beat: 1}}, time.Now().Add(-time.Hour)
	for failed, want := range map[bool]int{true: 1, false: 0} {
		l := shardLease{id: "own", seen: map[string]holderHeartbeat{"other": {1, before}}, readAt: before, failed: failed}
		if got := len(l.liveHolders(doc)); got != want {
			t.Errorf("outage %v: got %d other holders, want %d", failed, got, want)
		}
	}
}

func TestProcessesOnASlowNATSLeaveEachOtherTimeToRenew(t *testing.T) {
	l := shardLease{seen: map[string]holderHeartbeat{"a": {}, "b": {}, "c": {}, "d": {}, "e": {}, "f": {}}}
	for trip, want := range map[time.Duration]time.Duration{time.Millisecond: shardRenewInterval, 200 * time.Millisecond: 2400 * time.Millisecond, time.Second: maxRenewDelay} {
		l.writeLatency = trip
		if l.renewDelay() != want {
			t.Errorf("renewDelay at a write latency of %s = %s, want %s", trip, l.renewDelay(), want)
		}
	}
}
