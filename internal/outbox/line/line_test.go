package line_test

import (
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

func TestEditTakesThePlaceOfItsOriginal(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(3)
	_, err := meshtest.Replace(t.Context(), e.op, ids[0], operator.Edit{Payload: []byte("10")}, operator.Action{})
	e.must(err)
	e.write("a", 1)
	e.awaitRows(unsettled, 0)
	e.expectBooked("a", 10, 2, 3, 4)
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
	_, err := e.op.Move(t.Context(), mesh.Move{From: "ledger", To: "books"}, operator.MoveOptions{NoInbox: true})
	e.must(err)
	moved := e.subscription()
	moved.Name = "books"
	e.Handle(moved)
	e.relay()
	e.write("a", 1)
	e.awaitRows(held, 3)
	_, err = engine.Of(e.mesh).Registry.PauseSubscription(t.Context(), "books", time.Now().Add(time.Hour), "")
	e.must(err)
	e.setFails(nil)
	e.replay(ids[0])
	e.write("a", 1)
	e.awaitRows(exhausted, 0)
	e.expectBooked("a")
	_, err = engine.Of(e.mesh).Registry.ResumeSubscription(t.Context(), "books")
	e.must(err)
	e.expectAllInOrder()
}
