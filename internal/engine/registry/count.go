package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
)

// countBetween counts the stored messages that match filters in the inclusive range from..to. It uses a temporary
// consumer. Concurrent publishes may inflate the count.
func countBetween(ctx context.Context, stream jetstream.Stream, filters []string, from, to uint64) (uint64, error) {
	if from > to {
		return 0, nil
	}
	beyond, err := countFrom(ctx, stream, filters, to+1)
	if err != nil {
		return 0, err
	}
	all, err := countFrom(ctx, stream, filters, from)
	return all - min(beyond, all), err
}

// snapshotResetVersion is the first version whose clusters leave a durable's unacked messages out of a snapshot, and
// set it back to its ack floor instead.
const snapshotResetVersion = "2.15.0"

// RepeatedAfterSnapshot counts the acked messages that a durable would deliver again if its stream were restored from a
// snapshot.
func (reg *Registry) RepeatedAfterSnapshot(ctx context.Context, d *jetstream.ConsumerInfo) (uint64, error) {
	clustered := d.Cluster != nil && d.Cluster.Name != "" // the connected server may be a leaf node
	if d.NumAckPending == 0 || !clustered || !bus.VersionAtLeast(reg.bus.Conn.ConnectedServerVersion(), snapshotResetVersion) {
		return 0, nil
	}
	stream, err := reg.bus.JS.Stream(ctx, d.Stream)
	if err != nil {
		return 0, fmt.Errorf("mesh: open stream %s: %w", d.Stream, err)
	}
	if stream.CachedInfo().Config.Retention == jetstream.WorkQueuePolicy {
		return 0, nil // a work queue has already deleted the acked messages
	}
	delivered, err := countBetween(ctx, stream, FiltersOf(d.Config), d.AckFloor.Stream+1, d.Delivered.Stream)
	return delivered - min(delivered, uint64(d.NumAckPending)), err
}

// countConsumerTTL is when the server removes a counting consumer that was not deleted.
const countConsumerTTL = 10 * time.Second

func countFrom(ctx context.Context, stream jetstream.Stream, filters []string, from uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*countConsumerTTL)
	defer cancel()
	c, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		FilterSubjects: filters, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from,
		AckPolicy: jetstream.AckNonePolicy, HeadersOnly: true, MemoryStorage: true, InactiveThreshold: countConsumerTTL,
	})
	if err != nil {
		return 0, fmt.Errorf("mesh: count messages: %w", err)
	}
	info := c.CachedInfo()
	if err := stream.DeleteConsumer(ctx, info.Name); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return 0, fmt.Errorf("mesh: count messages: %w", err)
	}
	return info.NumPending, nil
}
