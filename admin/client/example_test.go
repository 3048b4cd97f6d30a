package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"

	"jetmesh/admin/client"
)

// An event is written and skipped, found again, and replayed by a job with all others of its consumer.
func Example() {
	url, token, stop := adminServer() // jetmesh serve --roles admin, and a token of jetmesh token create
	defer stop()
	c, err := client.New(client.Config{URL: url, Token: token})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	written, err := c.EnqueueEvent(ctx, client.EventNew{Consumer: "mail", EventType: "order.created", AggregateType: "order", AggregateId: "O-1",
		Payload: json.RawMessage(`{"total": 12}`)})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := c.SkipEvent(ctx, written.Record.Id, client.Action{Reason: "the mail server is away"}); err != nil {
		log.Fatal(err)
	}

	for event, err := range c.Events(ctx, client.ListEventsParams{Consumer: []string{"mail"}}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.EventType, event.AggregateId, event.Status)
	}

	job, err := c.ReplayEvents(ctx, client.EventReplayBatch{Filter: &client.EventFilter{Consumer: client.Values{"mail"}, Status: client.Values{"skipped"}}, Reason: "it is back"})
	if err != nil {
		log.Fatal(err)
	}
	job, err = c.Wait(ctx, job.Id, func(j client.Job) { log.Printf("%d of %d", j.Done, j.Total) })
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("job", job.State, job.Replayed, "of", job.Total)

	_, err = c.GetEvent(ctx, "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e")
	if e, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println(e.Status, e.Code)
	}
	// Output:
	// order.created O-1 skipped
	// job succeeded 1 of 1
	// 404 not_found
}

// A refused request returns an *Error with the HTTP status and a stable code.
func ExampleError() {
	url, _, stop := adminServer()
	defer stop()
	c, err := client.New(client.Config{URL: url}) // without a token
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	_, err = c.GetOverview(context.Background())
	if e, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println(e.Status)
	}
	// Output: 401
}

// Events fetches page after page while the loop runs.
func ExampleClient_Events() {
	url, token, stop := adminServer()
	defer stop()
	c, err := client.New(client.Config{URL: url, Token: token})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	for _, order := range []string{"O-1", "O-2", "O-3"} {
		_, err := c.EnqueueEvent(ctx, client.EventNew{Consumer: "mail", EventType: "order.placed", AggregateType: "order",
			AggregateId: order, Payload: json.RawMessage(`{}`)})
		if err != nil {
			log.Fatal(err)
		}
	}

	for event, err := range c.Events(ctx, client.ListEventsParams{Consumer: []string{"mail"}, Limit: 2}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.AggregateId)
	}
	// Output:
	// O-3
	// O-2
	// O-1
}
