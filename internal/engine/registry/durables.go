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
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// Metadata of a subscription's durable, by which relays know which consumers have a route. They are
// stored on the server: renaming one orphans every durable there is.
const (
	metaKind      = "mesh.kind"
	metaConsumers = "mesh.consumers"
)

// Durables lists the durables of all subscriptions, sorted by name, in one round trip per 256 durables. If the error is
// an [*meshtype.UnansweredError], the list is valid but omits the durables that the error names.
func (reg *Registry) Durables(ctx context.Context) ([]meshtype.Durable, error) {
	infos, unanswered, err := reg.bus.JS.Durables(ctx, reg.bus.Names.EventsStream())
	if err != nil {
		return nil, err
	}
	var list []meshtype.Durable
	for _, info := range infos {
		if d, ok := DurableOf(info); ok {
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b meshtype.Durable) int { return strings.Compare(a.Name, b.Name) })
	reg.addFairQueues(ctx, list)
	unanswered = slices.DeleteFunc(unanswered, func(name string) bool {
		return !strings.HasPrefix(name, reg.bus.Names.OwnerDurable(""))
	})
	if len(unanswered) > 0 {
		return list, &meshtype.UnansweredError{Durables: unanswered}
	}
	return list, nil
}

// DurableOf converts a JetStream consumer's info. It returns false if the consumer does not belong to a subscription.
func DurableOf(info *jetstream.ConsumerInfo) (meshtype.Durable, bool) {
	cfg := info.Config
	subscription, named := strings.CutPrefix(cfg.Durable, mesh.Names{}.OwnerDurable(""))
	if !named || cfg.Metadata[metaKind] != meshtype.KindOwner {
		return meshtype.Durable{}, false
	}
	d := meshtype.Durable{
		Name: cfg.Durable, Subscription: subscription, Kind: cfg.Metadata[metaKind], Ordered: OrderOf(cfg).Ordered, Filters: FiltersOf(cfg),
		Pending: info.NumPending, AckPending: info.NumAckPending, Waiting: info.NumWaiting,
		Delivered: info.Delivered.Stream, AckFloor: info.AckFloor.Stream, Answered: info.AckFloor.Consumer, Deliveries: info.Delivered.Consumer, Created: info.Created,
		OrderSet: OrderOf(cfg).Set, HeldBefore: cfg.Metadata[metaHeldBefore] == "true", FairBy: FairBy(cfg),
	}
	d.AckWait = info.Config.AckWait
	d.AtAckLimit = info.Config.MaxAckPending > 0 && info.NumAckPending >= info.Config.MaxAckPending
	if last := info.AckFloor.Last; last != nil {
		d.AckedAt = *last
	}
	d.Paused = info.Paused
	if d.Paused && cfg.PauseUntil != nil {
		d.PausedUntil = *cfg.PauseUntil
	}
	if text := cfg.Metadata[metaConsumers]; text != "" {
		d.Consumers = strings.Split(text, ",")
	}
	return d, true
}

// FiltersOf returns a consumer's filter subjects, from either FilterSubjects or FilterSubject.
func FiltersOf(cfg jetstream.ConsumerConfig) []string {
	if len(cfg.FilterSubjects) == 0 && cfg.FilterSubject != "" {
		return []string{cfg.FilterSubject}
	}
	return cfg.FilterSubjects
}

// Owners maps each owned consumer to its owner's durable. If the error is an [*meshtype.UnansweredError], the map is valid but
// omits the consumers of the durables that the error names.
func (reg *Registry) Owners(ctx context.Context) (map[string]string, error) {
	list, err := reg.Durables(ctx)
	if err != nil && !errors.As(err, new(*meshtype.UnansweredError)) {
		return nil, err
	}
	owners := map[string]string{}
	for _, d := range list {
		for _, consumer := range d.Consumers {
			owners[consumer] = d.Name
		}
	}
	return owners, err
}

// Owner returns the durable of the subscription that owns a consumer. It follows the consumer's claim, and lists all
// durables only if that leads to none.
func (reg *Registry) Owner(ctx context.Context, consumer string) (d meshtype.Durable, found bool, err error) {
	owns := func(d meshtype.Durable) bool { return slices.Contains(d.Consumers, consumer) }
	if !bounds.ValidName(consumer, bounds.MaxConsumer) {
		return d, false, nil
	}
	if name, err := reg.ClaimedBy(ctx, consumer); err == nil && name != "" {
		if d, _, err := reg.Durable(ctx, reg.bus.Names.OwnerDurable(name)); err != nil || owns(d) {
			return d, err == nil, err
		}
	}
	list, err := reg.Durables(ctx)
	if i := slices.IndexFunc(list, owns); i >= 0 {
		return list[i], true, nil
	}
	return d, false, err
}

// An OutcomeReader is the durable through which one outbox reads the outcomes of its events.
type OutcomeReader struct {
	Source     string // the outbox's source id
	Pending    uint64 // outcomes not yet delivered
	AckPending int    // delivered, their rows not yet settled
	Waiting    int    // open pull requests; above 0 while the outbox has an active relay
	Created    time.Time
}

// SuccessorKey is in the metadata of an outcomes durable whose outbox was dropped and created again. Its value is the
// new outbox's source id. If a backup brings the old outbox back, its relay overwrites the metadata.
const SuccessorKey = "mesh.successor"

// HasSuccessor reports whether an outcomes durable has [SuccessorKey]. Nothing should wait for its outbox.
func HasSuccessor(info *jetstream.ConsumerInfo) bool { return info.Config.Metadata[SuccessorKey] != "" }

// OutcomeReaders lists the outboxes that have had a relay on this mesh and have no successor, in no order. It is one round
// trip per 256 outboxes. With an [*meshtype.UnansweredError] the list is valid and lacks those named there.
func (reg *Registry) OutcomeReaders(ctx context.Context) ([]OutcomeReader, error) {
	infos, unanswered, err := reg.bus.JS.Durables(ctx, reg.bus.Names.OutcomesStream())
	if err != nil {
		return nil, err
	}
	var list []OutcomeReader
	for _, info := range infos {
		if source, ok := strings.CutPrefix(info.Config.Durable, reg.bus.Names.OutcomesDurable("")); ok && !HasSuccessor(info) {
			list = append(list, OutcomeReader{Source: source, Pending: info.NumPending, AckPending: info.NumAckPending, Waiting: info.NumWaiting, Created: info.Created})
		}
	}
	if len(unanswered) > 0 {
		err = &meshtype.UnansweredError{Durables: unanswered}
	}
	return list, err
}

// Durable looks up one durable by name, which is much cheaper than [Registry.Durables]. found is false if no subscription
// has that durable.
func (reg *Registry) Durable(ctx context.Context, name string) (d meshtype.Durable, found bool, err error) {
	info, err := reg.DurableInfo(ctx, name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return d, false, nil
	}
	if err != nil {
		return d, false, err
	}
	d, found = DurableOf(info)
	return d, found, nil
}

// DurableInfo asks the server for a durable's state.
func (reg *Registry) DurableInfo(ctx context.Context, name string) (*jetstream.ConsumerInfo, error) {
	c, err := reg.bus.JS.Consumer(ctx, reg.bus.Names.EventsStream(), name)
	if err != nil {
		return nil, fmt.Errorf("mesh: look up durable %s: %w", name, err)
	}
	return c.CachedInfo(), nil
}
