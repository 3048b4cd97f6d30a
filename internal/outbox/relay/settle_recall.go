package relay

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/retry"
)

// RecallOutcomes has a replicated durable of outcomes redeliver its unacked messages after each reconnect, and after
// each signal that a pull has failed. It returns when ctx ends. Only the active relay reads that durable, and a row
// applies an outcome once, so a needless redelivery is harmless.
func RecallOutcomes(ctx context.Context, b *bus.Bus, durable *jetstream.ConsumerInfo, pullFailed <-chan struct{}) {
	if durable.Cluster == nil || len(durable.Cluster.Replicas) == 0 {
		return
	}
	connected := b.Conn.StatusChanged(nats.CONNECTED)
	defer b.Conn.RemoveStatusListener(connected)
	for {
		select {
		case <-ctx.Done():
			return
		case <-pullFailed:
		case _, open := <-connected:
			if !open {
				connected = nil
			}
		}
		for began := time.Now(); bus.Unreachable(nakUnacked(ctx, b, durable)) && time.Since(began) < maxElection; {
			if retry.Sleep(ctx, interval) != nil {
				return
			}
		}
	}
}

func nakUnacked(ctx context.Context, b *bus.Bus, durable *jetstream.ConsumerInfo) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := b.JS.Consumer(ctx, durable.Stream, durable.Name)
	if err != nil || c.CachedInfo().NumAckPending == 0 {
		return err
	}
	return recall.NakLatest(ctx, b, c.CachedInfo())
}
