package mesh

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/jsonx/shape"
)

// private serves the other packages of this module. Package internal/private/meshaccess describes its methods.
type private struct{}

func init() { sibling.Mesh = private{} }

func (private) Layers(m *Mesh) engine.Layers {
	return engine.Layers{Bus: m.bus, Topology: m.topology, Ledger: m.ledger, Registry: m.registry, DeadLetters: m.dead, Pool: m.pool}
}

func (private) Check(subs []Subscription) error {
	_, err := merge(subs, Config{})
	return err
}

func (private) Reusable(subs []Subscription) (reusable []Subscription, end func()) {
	var ends []func()
	now := time.Now()
	for _, s := range subs {
		ends = append(ends, s.atEnd...)
		s.atEnd = nil
		s.topics = maps.Clone(s.topics)
		for r, from := range s.topics {
			if from.Now && from.Asked.IsZero() {
				from.Asked = now
				s.topics[r] = from
			}
		}
		reusable = append(reusable, s)
	}
	return reusable, func() {
		for _, fn := range ends {
			fn()
		}
	}
}

func (private) Shapes(s Subscription) ([]shape.Reader, []shape.Writer) { return s.shapes() }

func (private) InDatabase(s Subscription, db sibling.Database) Subscription {
	if s.task != nil {
		s.task.db = db
	}
	s.databases = map[consume.Route]sibling.Database{}
	for r := range s.routes {
		s.databases[r] = db
	}
	return s
}

func (private) Database(s Subscription) sibling.Database {
	for _, db := range s.databases {
		return db
	}
	return nil
}

func (private) Databases(s Subscription) []sibling.Database {
	if s.task != nil && s.task.db != nil {
		return []sibling.Database{s.task.db}
	}
	return slices.Collect(maps.Values(s.databases))
}

func (private) ReadModel(consumer string, model consume.ReadModel) Subscription {
	return Subscription{Name: consumer, readModel: &readModel{consumer, model}}
}

func (private) ReadModelOf(s Subscription) string {
	if s.readModel == nil {
		return ""
	}
	return s.readModel.consumer
}

func (private) Task(claims []string, run func(context.Context, *zerolog.Logger, func()) error) Subscription {
	return Subscription{task: &task{claims: claims, run: run}}
}

func (private) IsTask(s Subscription) bool { return s.task != nil }

func (private) Within(s Subscription, b *sibling.Budget) Subscription {
	s.budget = b
	return s
}

func (private) Around(s Subscription, wrap func(Handler) Handler) Subscription { return s.around(wrap) }

func (private) OnExhausted(s Subscription, fn Handler) Subscription { return s.withOnExhausted(fn) }

func (private) MaySend(ctx context.Context, d *Delivery[[]byte]) bool {
	return d.state.held == nil || d.state.held.MaySend(ctx)
}

func (private) SetWaiting(d *Delivery[[]byte], waiting bool) {
	if d.state.held != nil {
		d.state.held.SetWaiting(waiting)
	}
}

func (private) BuiltIn(s Subscription) Subscription {
	s.builtIn = true
	return s
}

func (private) WithShapes(s Subscription, fn func([]shape.Reader) ([]shape.Reader, []shape.Writer)) Subscription {
	s.addShapes = fn
	return s
}

func (private) AlsoSubscribed(s Subscription, consumer, eventType string, find func(context.Context) time.Time) Subscription {
	all, r := consume.Route{Consumer: consumer, EventType: AnyType}, consume.Route{Consumer: consumer, EventType: eventType}
	topics := map[consume.Route]consume.From{r: {Find: &find}}
	maps.Copy(topics, s.topics)
	s.routes = maps.Clone(s.routes)
	s.databases = maps.Clone(s.databases)
	s.topics = topics
	s.routes[r] = s.routes[all]
	if db := s.databases[all]; db != nil {
		s.databases[r] = db
	}
	return s
}

func (private) Handler(h Handler) consume.Handler { return h.adapt(Payloads{}) }

func (private) TimeOf(f From, consumer, eventType string) (time.Time, error) {
	return f.at, f.check(consume.Route{Consumer: consumer, EventType: eventType})
}

func (private) TopicShape(topic any) (shape.Writer, bool) {
	if t, ok := topic.(interface{ shape() shape.Writer }); ok {
		return t.shape(), true
	}
	return shape.Writer{}, false
}

// anyDelivery is a [Delivery] of any payload.
type anyDelivery interface{ engineState() *attemptState }

func (private) Seat(d any) *gather.Seat { return d.(anyDelivery).engineState().seat }

func (private) DeferDecodeError(route any) { route.(interface{ deferErrors() }).deferErrors() }

func (private) DecodeError(d any) error { return d.(anyDelivery).engineState().undecodable }

func (private) Now(d any) time.Time {
	if clock := d.(anyDelivery).engineState().clock; clock != nil {
		return clock.Now()
	}
	return time.Now()
}
