package command_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"jetmesh/internal/lab/testkit/exampletest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A refund that fails is looked at by a person, replayed, and done.
func Example() {
	m, stop := exampletest.Mesh() // on a connection to NATS
	defer stop()
	ctx, end := context.WithCancel(context.Background())
	defer end()

	commands := command.Commands{Mesh: m}
	enqueued, err := commands.Enqueue(ctx, command.Command{Consumer: "payment", Type: "payment.refund", AggregateType: "order", AggregateID: "O-1",
		IdempotencyKey: "refund-O-1", Payload: []byte(`{"cents":1200}`)})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("status:", enqueued.Command.Status)

	ended := make(chan struct{}, 2)
	x := command.NewExecutor(m, command.ExecutorConfig{})
	x.Handle(command.On("payment", "payment.refund", func(_ context.Context, d command.Delivery[struct{ Cents int }]) error {
		defer func() { ended <- struct{}{} }()
		if d.Attempt == 1 {
			return mesh.Permanent(errors.New("no such account"))
		}
		fmt.Println("refunded:", d.AggregateID, d.Data.Cents)
		return nil
	}))
	done := make(chan error)
	go func() { done <- x.Run(ctx) }()

	<-ended
	failed := awaitCommand(commands, enqueued.Command.ID, command.StatusFailed)
	fmt.Println("status:", failed.Status, "by", failed.ErrorMessage)
	if _, _, err := commands.Replay(ctx, failed.ID, command.Action{By: "ada", Reason: "the account was opened"}); err != nil {
		log.Fatal(err)
	}
	<-ended
	c := awaitCommand(commands, failed.ID, command.StatusSucceeded)
	fmt.Println("status:", c.Status, "after", c.RetryCount, "failure")
	end()
	if err := <-done; err != nil {
		log.Fatal(err)
	}
	// Output:
	// status: pending
	// status: failed by no such account
	// refunded: O-1 1200
	// status: succeeded after 1 failure
}

func awaitCommand(c command.Commands, id, status string) command.Command {
	for {
		cmd, _, err := c.Get(context.Background(), id)
		if err != nil {
			log.Fatal(err)
		}
		if cmd.Status == status {
			return cmd
		}
	}
}
