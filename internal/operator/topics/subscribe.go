package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Subscribed is the result of [Operator.Subscribe].
type Subscribed struct {
	Consumer string    `json:"consumer"`
	Type     string    `json:"eventType"`
	Changed  bool      `json:"changed"`        // false if the consumer already subscribed; its start and progress stay
	Start    time.Time `json:"start,omitzero"` // the start in force; zero means the oldest event
	// Subscription is the name of the subscription that owns the consumer. If it is empty, the events wait until the
	// consumer has an owner.
	Subscription string  `json:"subscription,omitempty"`
	Known        bool    `json:"known"`  // an outbox has published this type, so the name is not a typo
	Purged       []Purge `json:"purged"` // purged events after the start, which the subscriber misses
	// RepeatsUntil is set if the consumer had subscribed before, and now starts before it was unsubscribed at this time.
	// It may handle the events up to then again, if their copies and inbox notes were purged, or a rebuild has left
	// them out.
	RepeatsUntil time.Time `json:"repeatsUntil,omitzero"`
	// LateHistory means that the consumer's owner is ordered, and this type's past events may precede ones that it has
	// handled. If they do, relays withhold them. [Operator.Rebuild] delivers all of them in order.
	LateHistory bool `json:"lateHistory,omitempty"`
}

// Subscribe makes every outbox copy the events of a type to a consumer, beginning at from. It also resubscribes a
// consumer that an operator has unsubscribed, which a handler cannot do. If the consumer already subscribes, nothing
// changes: use [Operator.Rebuild] to deliver events again. But if the type's history is withheld, [mesh.FromNow] gives that up.
// A tap cannot subscribe.
func (o Operator) Subscribe(ctx context.Context, consumer, eventType string, from mesh.From) (Subscribed, error) {
	return o.subscribe(ctx, consumer, eventType, from, false)
}

// SubscribeInAnyOrder is [Operator.Subscribe] for handlers that are right in any order. The type's history is delivered even
// after newer events. That includes a history that is withheld, which keeps its start.
func (o Operator) SubscribeInAnyOrder(ctx context.Context, consumer, eventType string, from mesh.From) (Subscribed, error) {
	return o.subscribe(ctx, consumer, eventType, from, true)
}

func (o Operator) subscribe(ctx context.Context, consumer, eventType string, from mesh.From, anyOrder bool) (Subscribed, error) {
	result := Subscribed{Consumer: consumer, Type: eventType, Purged: []Purge{}}
	if err := errors.Join(check.Consumer(consumer), check.Type("eventType", eventType)); err != nil {
		return result, err
	}
	if consumer == store.CommandsConsumer {
		return result, check.Errorf("consumer", "%s is reserved for compensation commands", consumer)
	}
	start, err := o.start(ctx, consumer, eventType, from)
	if err != nil {
		return result, err
	}
	owner, err := o.ownerUnlessTap(ctx, consumer)
	if err != nil {
		return result, err
	}
	result.Subscription = owner.Subscription
	inOrder := owner.Ordered && !anyOrder && from != mesh.FromNow && !flowstate.IsConsumer(consumer) && !advice.LateHistory.Ignored()
	reports, err := o.store().NamedReports(ctx)
	if err != nil {
		return result, err
	}
	withheldUntil := subscribers.WithheldUntil(reports, consumer, eventType)
	stored, err := o.store().Update(ctx, []string{consumer}, func(s *subscribers.Subscriber) bool {
		entry, known := s.Topics[eventType]
		result.Changed = !known || entry.Removed
		result.RepeatsUntil = time.Time{}
		if entry.Removed && from != mesh.FromNow && start.Before(entry.ChangedAt) {
			result.RepeatsUntil = entry.ChangedAt
		}
		result.LateHistory = result.Changed && inOrder && s.WouldMisorder(eventType, start, reports)
		switch {
		case !known && len(reports) == 0:
			// NATS may have lost a subscriber that no relay has written back yet. Do not record this as an operator's
			// change, which would reset the subscriber's position in the log.
			s.Set(eventType, subscribers.Topic{Start: start, InOrder: inOrder})
		case result.Changed:
			s.Change(eventType, subscribers.Topic{Start: start, InOrder: inOrder}, o.Mesh.Now())
		case !withheldUntil.IsZero() && (from == mesh.FromNow || anyOrder):
			if from == mesh.FromNow {
				entry.Start = withheldUntil
			}
			result.Changed = true
			s.Change(eventType, subscribers.Topic{Start: entry.Start}, o.Mesh.Now())
		}
		return result.Changed
	})
	if err != nil {
		return result, err
	}
	result.Start = stored[0].Topics[eventType].Start
	result.Known = slices.ContainsFunc(reports, func(r subscribers.Report) bool {
		return r.Types[eventType].Published > 0 || r.OmittedTypes > 0
	})
	if result.Changed {
		result.Purged = purgesSince(start, reports, eventType)
	}
	return result, nil
}

// ownerUnlessTap returns the durable that owns a consumer, if any. It refuses a tap, by either of its names. A consumer that
// taps merely listen to is accepted, because its owner may be deployed later.
func (o Operator) ownerUnlessTap(ctx context.Context, consumer string) (meshtype.Durable, error) {
	registry := engine.Of(o.Mesh).Registry
	owner, owned, err := registry.Owner(ctx, consumer)
	if err != nil {
		return owner, err
	}
	all, err := registry.Taps(ctx)
	for own, t := range all {
		if len(t.Types) > 0 && (own == consumer || !owned && own == taps.Consumer(consumer, t.Source)) {
			return owner, check.Errorf("consumer", "%s is a tap, and a tap cannot subscribe: name an ordinary subscriber", consumer)
		}
	}
	return owner, err
}

// ownersOf returns the durables of owners by consumer.
func ownersOf(durables []meshtype.Durable) map[string]meshtype.Durable {
	owners := map[string]meshtype.Durable{}
	for _, d := range durables {
		for _, consumer := range d.Consumers {
			owners[consumer] = d
		}
	}
	return owners
}

// Unsubscribed is the result of [Operator.Unsubscribe].
type Unsubscribed struct {
	Consumer string `json:"consumer"`
	Type     string `json:"eventType"`
	Changed  bool   `json:"changed"` // false if the consumer was already unsubscribed
}

// Unsubscribe stops the copying of a type to a consumer, and lets outboxes purge the events that it has not received.
// A retention that its code has declared holds until [Operator.SetRetention].
// Copies that exist are still delivered. A handler that still declares the subscription does not renew it. If the
// consumer has never subscribed to the type, the error is [ErrNotSubscribed]. It refuses a type that the definition of
// a running flow handler awaits, or an open flow in o.DB.
func (o Operator) Unsubscribe(ctx context.Context, consumer, eventType string) (Unsubscribed, error) {
	result := Unsubscribed{Consumer: consumer, Type: eventType}
	if err := errors.Join(check.Consumer(consumer), check.Type("eventType", eventType)); err != nil {
		return result, err
	}
	if flowstate.IsConsumer(consumer) { // other consumers need no database
		if err := o.refuseReplaced(ctx); err != nil {
			return result, err
		}
	}
	if _, err := o.Mesh.Events(ctx); err != nil { // the reply syncs the mesh's clock with the server
		return result, err
	}
	stored, err := o.store().Get(ctx, consumer)
	if err != nil {
		return result, err
	}
	if _, known := stored[0].Topics[eventType]; !known {
		return result, fmt.Errorf("%w: %s does not subscribe to %s; `jetmesh topics ls` lists the subscribers", ErrNotSubscribed, consumer, eventType)
	}
	awaited, err := o.flowsAwait(ctx, consumer, eventType)
	if err != nil {
		return result, err
	}
	if awaited && !stored[0].Topics[eventType].Removed {
		return result, check.Errorf("eventType", "%s is awaited by the flows of %s: first deploy the definition without that Await, and let its flows finish", eventType, consumer)
	}
	removed, err := o.store().Remove(ctx, consumer, []string{eventType}, o.Mesh.Now())
	result.Changed = len(removed) > 0
	return result, err
}

func (o Operator) refuseReplaced(ctx context.Context) error {
	return operator.Operator{DB: o.DB, Mesh: o.Mesh, Schema: operator.Schema(o.Schema)}.RefuseReplaced(ctx)
}

const selectAwaiting = `select exists (select from {{schema}}.flow where definition = $1 and state in ('running', 'dead') and progress::text ~ $2)`

// flowsAwait reports whether a running definition or an open flow in o.DB has a step that awaits the type.
func (o Operator) flowsAwait(ctx context.Context, consumer, eventType string) (bool, error) {
	awaited, err := upkeep.RunsFlows(ctx, o.Mesh, consumer, eventType)
	definition, ofFlows := strings.CutPrefix(consumer, flowstate.Consumer(""))
	if awaited || err != nil || !ofFlows || o.DB == nil {
		return awaited, err
	}
	schema := cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := schema.Check(); err != nil {
		return false, err
	}
	inStep := `"(awaits":|or":\[[^]]*)"` + regexp.QuoteMeta(eventType) + `"`
	err = readcommitted.DB{Pool: o.DB}.QueryRow(ctx, schema.SQL(selectAwaiting), definition, inStep).Scan(&awaited)
	if store.SQLState(err) == pgerrcode.UndefinedTable {
		return false, errUnmigrated(schema)
	}
	if err != nil {
		return false, fmt.Errorf("topics: look for flows of %s: %w", definition, err)
	}
	return awaited, nil
}

// TypesOf returns the sorted event types that a consumer subscribes to.
func (o Operator) TypesOf(ctx context.Context, consumer string) ([]string, error) {
	if err := check.Consumer(consumer); err != nil {
		return nil, err
	}
	stored, err := o.store().Get(ctx, consumer)
	if err != nil {
		return nil, err
	}
	return stored[0].Active(), nil
}
