package topicwatch

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/identity"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/obs/advice"
	"jetmesh/outbox"
)

// WrittenWithin is how long a written event shows that a type is still written for its consumer, though also published.
const WrittenWithin = 24 * time.Hour

// DevExample is the service of the example in `jetmesh dev`. It writes order.placed for itself, and misses nothing if a
// user publishes a type of that name.
const DevExample = "dev-example"

// A Route is a consumer's handler of one event type.
type Route struct{ Consumer, Type string }

// keptTypes tells of each published type whether a log still has events of it.
func (m *Mesh) keptTypes() map[string]bool {
	kept := map[string]bool{}
	for _, r := range m.Reports {
		for eventType, t := range r.Types {
			kept[eventType] = kept[eventType] || t.Kept > 0
		}
	}
	return kept
}

// notSubscribed returns the routes of published types to which their consumers have never subscribed, each with the
// subscriptions that run it.
func (m *Mesh) notSubscribed(processes []roster.Process) map[Route][]string {
	published := m.keptTypes()
	registered := map[Route]bool{}
	for _, s := range m.Subscribers {
		for eventType := range s.Topics {
			registered[Route{s.Consumer, eventType}] = true
		}
	}
	routes := map[Route][]string{}
	for _, p := range processes {
		if p.Service == DevExample {
			continue
		}
		for _, s := range p.Subscriptions {
			for consumer, types := range s.Routes {
				consumer = cmp.Or(m.taps[consumer].Source, consumer) // a tap gets what its source subscribes to
				for _, eventType := range types {
					if r := (Route{consumer, eventType}); published[eventType] && !registered[r] && !m.unreadable.Has(consumer) {
						routes[r] = append(routes[r], s.Name)
					}
				}
			}
		}
	}
	return routes
}

// lastWrittenSQL skips through the index outbox_kind, to the newest event of each aggregate type.
const lastWrittenSQL = `
select r.consumer, r.event_type, (` + identity.SelectSource + `), coalesce((
	with recursive kinds as (
		(select aggregate_type, created_at from {{schema}}.outbox where consumer = any(array[r.consumer]) and event_type = r.event_type
		order by consumer desc, aggregate_type desc, created_at desc limit 1)
		union all
		select o.* from kinds k, lateral (
			select aggregate_type, created_at from {{schema}}.outbox
			where consumer = any(array[r.consumer]) and event_type = r.event_type and aggregate_type < k.aggregate_type
			order by consumer desc, aggregate_type desc, created_at desc limit 1) o)
	select max(created_at) from kinds), 'epoch')
from unnest($1::text[], $2::text[]) r (consumer, event_type)`

// ReadUnwritten returns the routes that take only written events of a type that this outbox publishes, and does not
// write for them. It calls read, which runs a function in a transaction, only if there may be such a route.
func (m *Mesh) ReadUnwritten(ctx context.Context, read func(context.Context, func(pgx.Tx) error) error, schema outbox.Schema, processes []roster.Process) (map[Route]bool, error) {
	return m.readUnwritten(ctx, read, schema, maps.Keys(m.notSubscribed(processes)))
}

// ReadMissed is like [Mesh.ReadUnwritten], for routes that no process lists, such as those of webhook endpoints.
func (m *Mesh) ReadMissed(ctx context.Context, read func(context.Context, func(pgx.Tx) error) error, schema outbox.Schema, routes map[Route]bool) (map[Route]bool, error) {
	published := m.keptTypes()
	routes = maps.Clone(routes)
	maps.DeleteFunc(routes, func(r Route, _ bool) bool { return !published[r.Type] || m.unreadable.Has(r.Consumer) })
	for _, s := range m.Subscribers {
		for _, eventType := range s.Active() {
			delete(routes, Route{s.Consumer, eventType})
		}
	}
	return m.readUnwritten(ctx, read, schema, maps.Keys(routes))
}

func (m *Mesh) readUnwritten(ctx context.Context, read func(context.Context, func(pgx.Tx) error) error, schema outbox.Schema, routes iter.Seq[Route]) (map[Route]bool, error) {
	var consumers, types []string
	for r := range routes {
		consumers = append(consumers, r.Consumer)
		types = append(types, r.Type)
	}
	if len(types) == 0 {
		return nil, nil
	}
	unwritten := map[Route]bool{}
	err := read(ctx, func(tx pgx.Tx) error {
		var r Route
		var source string
		var written time.Time
		rows, _ := tx.Query(ctx, schema.SQL(lastWrittenSQL), consumers, types) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&r.Consumer, &r.Type, &source, &written}, func() error {
			unwritten[r] = m.publishesInstead(source, r.Type, written)
			return nil
		})
		return err
	})
	return unwritten, err
}

// publishesInstead reports whether an outbox publishes a type, and has stopped writing it: its last written event is
// from before the published ones, or from long before the newest.
func (m *Mesh) publishesInstead(source, eventType string, written time.Time) bool {
	return slices.ContainsFunc(m.Reports, func(r subscribers.Report) bool {
		t := r.Types[eventType]
		return r.Source == source && t.Kept > 0 && (t.Oldest.Sub(written) > clockskew.Topics || t.Newest.Sub(written) > WrittenWithin)
	})
}

// WrittenOnly returns a problem for each consumer that handles a published type without subscribing to it, unless some
// service may write the type for it. None does if the route is unwritten, or its subscription has never had an event.
func (m *Mesh) WrittenOnly(durables []meshtype.Durable, processes []roster.Process, unwritten map[Route]bool) (problems []Problem) {
	if advice.WrittenOnly.Ignored() {
		return nil
	}
	unused := map[string]bool{}
	for _, d := range durables {
		unused[d.Subscription] = d.Deliveries == 0 && d.Pending == 0 && d.AckFloor == 0
	}
	missed := map[string][]string{}
	for r, subscriptions := range m.notSubscribed(processes) {
		if unwritten[r] || slices.ContainsFunc(subscriptions, func(name string) bool { return unused[name] }) {
			missed[r.Consumer] = append(missed[r.Consumer], r.Type)
		}
	}
	for _, consumer := range slices.Sorted(maps.Keys(missed)) {
		types := slices.Sorted(slices.Values(missed[consumer]))
		problems = append(problems, Problem{
			Reason: NotSubscribed, Consumer: consumer,
			Text:   fmt.Sprintf("it gets no published events of %s, because its handler takes only written ones", joinFirstFew(types)),
			Advice: "if it should get them, make its handler with the topic's Subscriber in place of For or a Route",
		})
	}
	return problems
}
