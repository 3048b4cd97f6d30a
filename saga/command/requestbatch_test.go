//go:build full

package command_test

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/saga/command"
)

func TestExecutorObeysMaxRequestBatch(t *testing.T) {
	t.Parallel()
	server, _ := natstest.StartSmallBatches(t)
	e := at(t, server.URL())
	cfg := quick()
	cfg.Concurrency = 8
	e.execute(cfg, command.On("payment", "payment.refund", func(context.Context, command.Delivery[struct{}]) error { return nil }))
	e.awaitStatus(e.enqueue(refund()).ID, command.StatusSucceeded)
	meshtest.Await(t, "the hint to be delivered", func() bool {
		c, err := e.m.JetStream().Consumer(t.Context(), e.m.Names.CommandsStream(), e.m.Names.ExecutorDurable("payment"))
		return err == nil && c.CachedInfo().Delivered.Consumer > 0
	})
}
