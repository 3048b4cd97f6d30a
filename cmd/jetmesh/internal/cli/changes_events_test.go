package cli

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestChangeASecondServiceWantsTheEvent(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Deploy("loyalty", clitest.ServiceCode{Name: "loyalty", Consumers: "loyalty"})
	c.Traffic("mail")
	first, second := meshtest.Event("mail"), meshtest.Event("loyalty")
	first.IdempotencyKey = "order:placed:1"
	second.IdempotencyKey = "order:placed:1"
	c.Check(pgx.BeginFunc(t.Context(), c.Pool, func(tx pgx.Tx) error {
		written, err := outbox.New(nil).Write(t.Context(), tx, first, second)
		if !errors.As(err, new(*outbox.TakenError)) {
			return fmt.Errorf("one key for two consumers: %v", err)
		}
		c.ExpectEffect(written[0].Row.ID)
		second.IdempotencyKey = "loyalty:order:placed:1"
		again, err := outbox.New(nil).Write(t.Context(), tx, second)
		if err == nil {
			c.ExpectEffect(again[0].Row.ID)
		}
		return err
	}))
	c.Works("mail")
	c.EachOnce()
}

func TestChangeEventsWereHandledWrongly(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail", Types: []string{"order.paid"}, Inbox: c.Inbox()})
	c.Traffic("mail")
	wrong := c.WriteOne("mail", "order.paid", "1")
	for _, id := range []string{wrong, c.WriteOne("mail", "order.paid", "2"), c.WriteOne("mail", "order.created", "1")} {
		c.AwaitStatus(id, outbox.StatusDispatched)
	}
	c.Mu.Lock()
	delete(c.Effects, wrong)
	c.Mu.Unlock()
	refill := []string{"subs", "resend", "mail", "--owner", "--subscriber", "mail", "--from", "1h", "--type", "order.paid", "--aggregate-id", "1"}
	c.Jetmesh(exitOK, "1 event sent", refill...)
	c.Drained()
	if c.Lookup(c.Effects, wrong) != 0 {
		t.Error("the handler ran despite its note")
	}
	c.Jetmesh(exitOK, "1 inbox note deleted", append(refill, "--forget-notes")...)
	if row, _ := c.Row(wrong); row.Status != outbox.StatusDispatched {
		t.Errorf("the row is %s", row.Status)
	}
	c.EachOnce()
}
