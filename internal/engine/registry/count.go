package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/retry"
)

// countBetween counts the stored messages of some subjects from one sequence to another, both
// included, by a consumer of the given name, or of a random one. Messages published meanwhile may inflate the count by their number.
func countBetween(ctx context.Context, stream jetstream.Stream, name string, filters []string, from, to uint64) (uint64, error) {
	if from > to {
		return 0, nil
	}
	beyond, err := countFrom(ctx, stream, name, filters, to+1)
	if err != nil {
		return 0, err
	}
	all, err := countFrom(ctx, stream, name, filters, from)
	return all - min(beyond, all), err
}

// snapshotsResetDurables is the first version whose clusters leave a durable's unacked messages out of a snapshot, and set it back to
// its ack floor instead.
const snapshotsResetDurables = "2.15.0"

// RepeatedAfterSnapshot counts the acked messages that a durable would deliver again if its stream were restored from a snapshot.
func (reg *Registry) RepeatedAfterSnapshot(ctx context.Context, d *jetstream.ConsumerInfo) (uint64, error) {
	if d.NumAckPending == 0 || reg.bus.Conn.ConnectedClusterName() == "" || !bus.VersionAtLeast(reg.bus.Conn.ConnectedServerVersion(), snapshotsResetDurables) {
		return 0, nil
	}
	stream, err := reg.bus.JS.Stream(ctx, d.Stream)
	if err != nil {
		return 0, fmt.Errorf("mesh: open stream %s: %w", d.Stream, err)
	}
	if stream.CachedInfo().Config.Retention == jetstream.WorkQueuePolicy {
		return 0, nil // it has deleted them
	}
	delivered, err := countBetween(ctx, stream, "", FiltersOf(d.Config), d.AckFloor.Stream+1, d.Delivered.Stream)
	return delivered - min(delivered, uint64(d.NumAckPending)), err
}

// countKept is the life of a consumer that only counts, should it not be deleted.
const countKept = 10 * time.Second

func countFrom(ctx context.Context, stream jetstream.Stream, name string, filters []string, from uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*countKept)
	defer cancel()
	for {
		c, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
			Name: name, FilterSubjects: filters, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from,
			AckPolicy: jetstream.AckNonePolicy, HeadersOnly: true, MemoryStorage: true, InactiveThreshold: countKept,
		})
		if errors.Is(err, jetstream.ErrConsumerExists) && retry.Sleep(ctx, 50*time.Millisecond) == nil {
			continue // another process counts under this name, or was killed while it did
		}
		if err != nil {
			return 0, fmt.Errorf("mesh: count messages: %w", err)
		}
		info := c.CachedInfo()
		if err := stream.DeleteConsumer(ctx, info.Name); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
			return 0, fmt.Errorf("mesh: count messages: %w", err)
		}
		return info.NumPending, nil
	}
}
