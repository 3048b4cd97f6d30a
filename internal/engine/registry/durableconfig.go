package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// DurableConfig returns the configuration of a subscription's durable. See [StartAtCheckpoint] for its start position.
func DurableConfig(n mesh.Names, subscription string, consumers []string, ackWait time.Duration, order Order) jetstream.ConsumerConfig {
	filters := []string{n.ReplayFilter(subscription)}
	for _, c := range consumers {
		filters = append(filters, n.ConsumerFilter(c))
	}
	cfg := jetstream.ConsumerConfig{
		Durable:        n.OwnerDurable(subscription),
		Description:    bounds.Clip("owner of "+strings.Join(consumers, ", "), maxDescription),
		FilterSubjects: filters,
		DeliverPolicy:  jetstream.DeliverAllPolicy,
		AckPolicy:      jetstream.AckExplicitPolicy,
		AckWait:        ackWait,
		// No BackOff: it distorts the delay of a nak. Attempts are counted in records,
		// since a message that reaches MaxDeliver is stuck for ever.
		MaxDeliver:    -1,
		MaxAckPending: natsconn.MaxAckPending,
		Metadata:      map[string]string{metaKind: meshtype.KindOwner, metaConsumers: strings.Join(consumers, ",")},
	}
	SetOrder(&cfg, order)
	return cfg
}

// CompareDurable returns an error that names the settings in which a durable differs from the wanted ones.
func CompareDurable(want, got jetstream.ConsumerConfig) error {
	var diff topology.Differences
	got.FilterSubjects = FiltersOf(got)
	slices.Sort(want.FilterSubjects)
	slices.Sort(got.FilterSubjects)
	diff.Check("filter_subjects", got.FilterSubjects, want.FilterSubjects)
	diff.Check("ack_policy", got.AckPolicy, want.AckPolicy)
	diff.Check("ack_wait", got.AckWait, want.AckWait)
	diff.Check("backoff", got.BackOff, want.BackOff)
	diff.Check("max_deliver", got.MaxDeliver, want.MaxDeliver)
	diff.Check("max_ack_pending", natsconn.WantedAckPending(got), natsconn.WantedAckPending(want))
	diff.Check("headers_only", got.HeadersOnly, want.HeadersOnly)
	if len(diff) == 0 {
		return nil
	}
	err := fmt.Errorf("mesh: durable %s differs from the subscription: %s", want.Durable, strings.Join(diff, "; "))
	if consumers := want.Metadata[metaConsumers]; consumers != got.Metadata[metaConsumers] {
		_, name, _ := strings.Cut(want.Durable, "_")
		had := strings.Split(got.Metadata[metaConsumers], ",")
		if slices.Contains(except(strings.Split(consumers, ","), had), name) { // a subscription is named after its consumer by default
			return fmt.Errorf("%w; if the subscription was renamed, keep consumer %s in its routes and set Subscription.Name to %q, "+
				"because a subscriber with a new name can get handled events again. Only to add a new consumer, run `jetmesh subs filter %[3]s --subscribers %[4]s`",
				err, strings.Join(had, ", "), name, consumers)
		}
		err = fmt.Errorf("%w; to change its consumers run `jetmesh subs filter %s --subscribers %s`", err, name, consumers)
		err = fmt.Errorf("%w, or, if a consumer goes to another subscription, `jetmesh subs move %s OTHER --subscribers CONSUMER`", err, name)
	}
	return err
}

// maxDescription leaves room for an ellipsis within the 4,096 bytes that a server allows a consumer's description.
const maxDescription = 4093

// makeDurable creates a subscription's durable, starting after its checkpoint.
func (reg *Registry) makeDurable(ctx context.Context, f meshtype.Checkpoint, ackWait time.Duration) error {
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	cfg := DurableConfig(reg.bus.Names, f.Subscription, f.Consumers, ackWait, Order{f.Ordered, f.OrderSet})
	SetFairBy(&cfg, f.FairBy)
	if err := StartAtCheckpoint(ctx, &f, stream, &cfg); err != nil {
		return err
	}
	CopyPause(&f, &cfg, reg.bus.Now())
	if _, err := stream.CreateConsumer(ctx, cfg); err != nil {
		return fmt.Errorf("mesh: create durable %s: %w", cfg.Durable, err)
	}
	return nil
}

// DeleteDurable deletes a durable. A missing one is no error.
func (reg *Registry) DeleteDurable(ctx context.Context, name string) error {
	err := reg.bus.JS.DeleteConsumer(ctx, reg.bus.Names.EventsStream(), name)
	if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return fmt.Errorf("mesh: delete durable %s: %w", name, err)
	}
	return nil
}
