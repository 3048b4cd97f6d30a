package main

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/outbox"
)

// expectEffect counts an event that the test has written itself.
func (c *changingMesh) expectEffect(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written = append(c.written, id)
}

func TestChangeASecondServiceWantsTheEvent(t *testing.T) {
	c := newChangingMesh(t)
	c.deploy("mail", serviceCode{name: "mail", consumers: "mail"})
	c.deploy("loyalty", serviceCode{name: "loyalty", consumers: "loyalty"})
	c.traffic("mail")
	first, second := meshtest.Event("mail"), meshtest.Event("loyalty")
	first.IdempotencyKey = "order:placed:1"
	second.IdempotencyKey = "order:placed:1"
	c.check(pgx.BeginFunc(t.Context(), c.Pool, func(tx pgx.Tx) error {
		written, err := outbox.New(nil).Write(t.Context(), tx, first, second)
		if !errors.As(err, new(*outbox.TakenError)) {
			return fmt.Errorf("one key for two consumers: %v", err)
		}
		c.expectEffect(written[0].Row.ID)
		second.IdempotencyKey = "loyalty:order:placed:1"
		again, err := outbox.Write(t.Context(), tx, second)
		c.expectEffect(again.Row.ID)
		return err
	}))
	c.works("mail")
	c.eachOnce()
}

func TestChangeEventsWereHandledWrongly(t *testing.T) {
	c := newChangingMesh(t)
	c.deploy("mail", serviceCode{name: "mail", consumers: "mail", types: []string{"order.paid"}, inbox: c.inbox()})
	c.traffic("mail")
	wrong := c.write("mail", "order.paid", "1")
	for _, id := range []string{wrong, c.write("mail", "order.paid", "2"), c.write("mail", "order.created", "1")} {
		c.AwaitStatus(id, outbox.StatusDispatched)
	}
	c.mu.Lock()
	delete(c.effects, wrong)
	c.mu.Unlock()
	refill := []string{"subs", "refill", "mail", "--owner", "--consumer", "mail", "--from", "1h", "--type", "order.paid", "--aggregate-id", "1"}
	c.jetmesh(exitOK, "1 events sent", refill...)
	c.drained()
	if c.count(c.effects, wrong) != 0 {
		t.Error("the handler ran despite its note")
	}
	c.jetmesh(exitOK, "1 inbox notes deleted", append(refill, "--forget-notes")...)
	if row, _ := c.Row(wrong); row.Status != outbox.StatusDispatched {
		t.Errorf("the row is %s", row.Status)
	}
	c.eachOnce()
}
