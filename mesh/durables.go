package mesh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Metadata of a subscription's durable, by which relays know which consumers have a route. They are
// stored on the server: renaming one orphans every durable there is.
const (
	metaKind      = "mesh.kind" // KindOwner or KindTap
	metaConsumers = "mesh.consumers"
)

// Kinds of a [Durable]. They are stored in its metadata.
const (
	KindOwner = "owner" // its outcome is the event's status
	KindTap   = "tap"   // listens beside the owner
)

// A Durable is the server's state of one subscription: its position in the events stream.
type Durable struct {
	Name         string    `json:"name"`
	Subscription string    `json:"subscription"`
	Kind         string    `json:"kind"` // KindOwner or KindTap
	Consumers    []string  `json:"consumers"`
	Ordered      bool      `json:"ordered"` // it keeps the order of each aggregate
	Filters      []string  `json:"filters"`
	Pending      uint64    `json:"pending"`    // messages not yet delivered
	AckPending   int       `json:"ackPending"` // delivered and not answered for good: running, or waiting for a retry
	Waiting      int       `json:"waiting"`    // pulls that wait for messages; above 0 while somebody consumes
	Delivered    uint64    `json:"delivered"`  // stream sequence of the last message delivered
	AckFloor     uint64    `json:"ackFloor"`   // stream sequence up to which everything is answered for good
	Answered     uint64    `json:"answered"`   // deliveries up to AckFloor
	Deliveries   uint64    `json:"deliveries"` // since it was made, redeliveries included
	Created      time.Time `json:"created"`
	Paused       bool      `json:"paused"` // by an operator, who said until when
	PausedUntil  time.Time `json:"pausedUntil,omitzero"`
}

// Lag is the number of the subscription's pending and unacked messages.
func (d *Durable) Lag() uint64 { return d.Pending + uint64(d.AckPending) }

// An UnansweredError names durables that exist but whose settings cannot be read at the moment: their leader was lost and the
// next one is not elected yet, which takes some seconds. It is never a reason to take them for deleted.
type UnansweredError struct{ Durables []string }

func (e *UnansweredError) Error() string {
	return fmt.Sprintf("mesh: durables %s have no leader at the moment, try again in a few seconds", strings.Join(e.Durables, ", "))
}

// Durables lists the durables of all subscriptions, by name. mesh.Mesh.Durables has the full contract.
func (reg *Registry) Durables(ctx context.Context) ([]Durable, error) {
	infos, unanswered, err := reg.bus.JS.Durables(ctx, reg.bus.Names.EventsStream())
	if err != nil {
		return nil, err
	}
	var list []Durable
	for _, info := range infos {
		if d, ok := durableOf(info); ok {
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b Durable) int { return strings.Compare(a.Name, b.Name) })
	unanswered = slices.DeleteFunc(unanswered, func(name string) bool {
		return !strings.HasPrefix(name, reg.bus.Names.OwnerDurable("")) && !strings.HasPrefix(name, reg.bus.Names.TapDurable(""))
	})
	if len(unanswered) > 0 {
		return list, &UnansweredError{Durables: unanswered}
	}
	return list, nil
}

// durableOf reports false for a consumer that is no subscription's.
func durableOf(info *jetstream.ConsumerInfo) (Durable, bool) {
	cfg := info.Config
	prefix, ok := map[string]string{KindOwner: Names{}.OwnerDurable(""), KindTap: Names{}.TapDurable("")}[cfg.Metadata[metaKind]]
	subscription, named := strings.CutPrefix(cfg.Durable, prefix)
	if !ok || !named {
		return Durable{}, false
	}
	d := Durable{
		Name: cfg.Durable, Subscription: subscription, Kind: cfg.Metadata[metaKind], Ordered: cfg.Metadata[metaOrdered] == "true", Filters: filtersOf(cfg),
		Pending: info.NumPending, AckPending: info.NumAckPending, Waiting: info.NumWaiting,
		Delivered: info.Delivered.Stream, AckFloor: info.AckFloor.Stream, Answered: info.AckFloor.Consumer, Deliveries: info.Delivered.Consumer, Created: info.Created,
	}
	if d.Paused = info.Paused; d.Paused && cfg.PauseUntil != nil {
		d.PausedUntil = *cfg.PauseUntil
	}
	if text := cfg.Metadata[metaConsumers]; text != "" {
		d.Consumers = strings.Split(text, ",")
	}
	return d, true
}

// filtersOf are the subjects a consumer filters, however it was configured.
func filtersOf(cfg jetstream.ConsumerConfig) []string {
	if len(cfg.FilterSubjects) == 0 && cfg.FilterSubject != "" {
		return []string{cfg.FilterSubject}
	}
	return cfg.FilterSubjects
}

// Owners lists the consumers that have an owner, and the owner's durable. mesh.Mesh.Owners has the full contract.
func (reg *Registry) Owners(ctx context.Context) (map[string]string, error) {
	list, err := reg.Durables(ctx)
	if err != nil && !errors.As(err, new(*UnansweredError)) {
		return nil, err
	}
	owners := map[string]string{}
	for _, d := range list {
		if d.Kind != KindOwner {
			continue
		}
		for _, consumer := range d.Consumers {
			owners[consumer] = d.Name
		}
	}
	return owners, err
}

// An OutcomeReader is the durable through which one outbox reads the outcomes of its events.
type OutcomeReader struct {
	Source     string // of the outbox
	Pending    uint64 // outcomes not yet delivered
	AckPending int    // delivered, their rows not yet settled
	Waiting    int    // pulls that wait for outcomes; above 0 while a relay of that outbox works
	Created    time.Time
}

// OutcomeReaders lists the outboxes that have had a relay on this mesh, in no order. It is one round trip per 256
// outboxes. With an [*UnansweredError] the list is valid and lacks those named there.
func (reg *Registry) OutcomeReaders(ctx context.Context) ([]OutcomeReader, error) {
	infos, unanswered, err := reg.bus.JS.Durables(ctx, reg.bus.Names.OutcomesStream())
	if err != nil {
		return nil, err
	}
	var list []OutcomeReader
	for _, info := range infos {
		if source, ok := strings.CutPrefix(info.Config.Durable, reg.bus.Names.OutcomesDurable("")); ok {
			list = append(list, OutcomeReader{Source: source, Pending: info.NumPending, AckPending: info.NumAckPending, Waiting: info.NumWaiting, Created: info.Created})
		}
	}
	if len(unanswered) > 0 {
		err = &UnansweredError{Durables: unanswered}
	}
	return list, err
}

// Durable looks up the durable of a name. mesh.Mesh.Durable has the full contract.
func (reg *Registry) Durable(ctx context.Context, name string) (d Durable, found bool, err error) {
	info, err := reg.durableInfo(ctx, name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return d, false, nil
	}
	if err != nil {
		return d, false, err
	}
	d, found = durableOf(info)
	return d, found, nil
}

func (reg *Registry) durableInfo(ctx context.Context, name string) (*jetstream.ConsumerInfo, error) {
	c, err := reg.bus.JS.Consumer(ctx, reg.bus.Names.EventsStream(), name)
	if err != nil {
		return nil, fmt.Errorf("mesh: look up durable %s: %w", name, err)
	}
	return c.CachedInfo(), nil
}
