package outbox

import (
	"errors"
	"testing"
	"time"
)

func TestRelayPublishesNothingAfterTheMachineWasSuspended(t *testing.T) {
	s := &session{lease: &lease{began: time.Now()}}
	s.lease.extend(time.Now().Add(time.Hour))
	if !s.lease.valid() {
		t.Fatal("a fresh lease is over")
	}
	s.lease.wallEnd.Add(int64(-2 * time.Hour)) // only the wall clock went on
	if s.lease.valid() || !errors.Is(s.mayPublish(), errLeaseLost) {
		t.Error("the relay trusts its lease")
	}
}
