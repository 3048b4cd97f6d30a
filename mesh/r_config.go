package mesh

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/mesh/meshtype"
)

// durableConfig is the configuration of a subscription's durable; where it begins is not set.
func durableConfig(n meshtype.Names, kind, subscription string, consumers []string, ackWait time.Duration, ordered bool) jetstream.ConsumerConfig {
	filters := []string{n.ReplayFilter(subscription)}
	for _, c := range consumers {
		filters = append(filters, n.ConsumerFilter(c))
	}
	cfg := jetstream.ConsumerConfig{
		Durable:        wire.DurableName(n, kind, subscription),
		Description:    bounds.Clip(kind+" of "+strings.Join(consumers, ", "), maxDescription),
		FilterSubjects: filters,
		DeliverPolicy:  jetstream.DeliverAllPolicy,
		AckPolicy:      jetstream.AckExplicitPolicy,
		AckWait:        ackWait,
		// No BackOff: it distorts the delay of a nak. Attempts are counted in records,
		// since a message that reaches MaxDeliver is stuck for ever.
		MaxDeliver:    -1,
		MaxAckPending: natsconn.MaxAckPending,
		Metadata:      map[string]string{metaKind: kind, metaConsumers: strings.Join(consumers, ",")},
	}
	if ordered {
		cfg.Metadata[metaOrdered] = "true"
	}
	return cfg
}

func compareDurable(want, got jetstream.ConsumerConfig) error {
	var diff topology.Differences
	got.FilterSubjects = filtersOf(got)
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
		err = fmt.Errorf("%w; to change its consumers run `jetmesh subs filter %s --consumers %s`", err, name, consumers)
		if want.Metadata[metaKind] == meshtype.KindOwner {
			err = fmt.Errorf("%w, or, if a consumer goes to another subscription, `jetmesh subs move %s OTHER --consumers CONSUMER`", err, name)
		}
	}
	return err
}

// maxDescription leaves room for an ellipsis within the 4,096 bytes that a server allows a consumer's description.
const maxDescription = 4093
