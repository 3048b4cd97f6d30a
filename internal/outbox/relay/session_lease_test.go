package relay

import (
	"errors"
	"testing"
	"time"

	"jetmesh/internal/engine/tuning"
)

func TestRelayPublishesNothingAfterTheMachineWasSuspended(t *testing.T) {
	s := &session{lease: &lease{relay: &Relay{tuning: tuning.Default()}}}
	s.lease.extend(time.Now().Add(time.Hour))
	if !s.lease.valid() {
		t.Fatal("a fresh lease is over")
	}
	s.lease.deadline.Load().Wall = time.Now().Add(-time.Hour) // only the wall clock went on
	if s.lease.valid() || !errors.Is(s.mayPublish(), errLeaseLost) {
		t.Error("the relay trusts its lease")
	}
}
