//go:build full

package command_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/saga/command"
)

// A bucket that is made anew counts epochs anew: a claim of another instance with the same epoch is not one's own.
func TestClaimOfAnotherInstanceWithTheSameEpochIsLeftAlone(t *testing.T) {
	t.Parallel()
	e := start(t)
	began, finish := make(chan struct{}), make(chan struct{})
	_, stop := e.execute(quick(), command.OnRaw("payment", "payment.refund", func(context.Context, command.Delivery[[]byte]) error {
		began <- struct{}{}
		<-finish
		return nil
	}))
	c := e.enqueue(refund())
	<-began
	other, revision, err := e.Get(t.Context(), c.ID)
	if err != nil {
		t.Fatal(err)
	}
	other.LockedBy = "another"
	other.LockedAt = other.LockedAt.Add(time.Second)
	data, err := json.Marshal(other)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.m.JetStream().Publish(t.Context(), "$KV.mesh-commands."+c.ID, data, jetstream.WithExpectLastSequencePerSubject(revision)); err != nil {
		t.Fatal(err)
	}
	close(finish)
	stop()
	if got := e.get(c.ID); got.Status != command.StatusRunning || got.LockedBy != "another" {
		t.Errorf("the claim of another became %s, locked by %q", got.Status, got.LockedBy)
	}
}
