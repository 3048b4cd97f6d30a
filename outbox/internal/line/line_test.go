package line_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHeadIsNotReplacedWhileItHoldsEvents(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(3)
	replace := func(id string) error {
		_, err := e.op.Replace(t.Context(), id, outbox.Edit{Payload: []byte("10")}, outbox.Action{})
		return err
	}
	if err := replace(ids[0]); !errors.As(err, new(*outbox.StateError)) || !strings.Contains(err.Error(), "skip it, then edit") {
		t.Fatalf("replacing the head: %v, want a StateError with the remedy", err)
	}
	if got := e.rows(unsettled); !slices.Equal(got, ids) {
		t.Fatalf("unsettled after the refusal: %v, want %v", got, ids)
	}
	_, err := e.op.Skip(t.Context(), ids[0], outbox.Action{})
	e.must(errors.Join(err, replace(ids[0])))
	e.awaitRows(unsettled, 0)
	e.expectBooked("a", 2, 3, 10)

	e.failAt("b", 1)
	alone := e.write("b", 1)[0]
	e.awaitRows(exhausted, 1)
	e.must(replace(alone))
	e.write("b", 1)
	e.awaitRows(unsettled, 0)
	e.expectBooked("b", 10, 2)
}

func TestRowsRestoreTheHoldAfterNATSIsWiped(t *testing.T) {
	e := newEnv(t)
	ids, stop := e.start(3)
	stop()
	_, nc := natstest.Start(t)
	wiped := envOf(t, meshtest.On(t, e.Pool, nc))
	wiped.written = e.written
	wiped.relay()
	wiped.handle()
	wiped.write("a", 2)
	wiped.awaitRows(held, 4)
	wiped.expectBooked("a")
	wiped.replay(ids[0])
	wiped.expectAllInOrder()
}

func TestHoldSurvivesAPauseAndAMove(t *testing.T) {
	e := newEnv(t)
	ids, stop := e.start(3)
	stop()
	_, err := e.op.Move(t.Context(), mesh.Move{From: "ledger", To: "books"}, outbox.MoveOptions{NoInbox: true})
	e.must(err)
	moved := e.subscription()
	// The durable has it.
	moved.Name = "books"
	moved.HoldOnFailure = false
	e.Handle(moved)
	e.relay()
	e.write("a", 1)
	e.awaitRows(held, 3)
	_, err = e.mesh.PauseSubscription(t.Context(), "books", time.Now().Add(time.Hour))
	e.must(err)
	e.setFails(nil)
	e.replay(ids[0])
	e.write("a", 1)
	e.awaitRows(held, 4)
	_, err = e.mesh.ResumeSubscription(t.Context(), "books")
	e.must(err)
	e.expectAllInOrder()
}
