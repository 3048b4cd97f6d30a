package mesh

import (
	"context"
	"time"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A plan is a mesh.Subscription after those of its name were merged and checked, with the defaults filled in.
type plan struct {
	Name, Title  string
	MaxRetries   int
	Concurrency  int
	Limit        meshtype.Limit
	Timeout      time.Duration
	AckWait      time.Duration
	Backoff      event.Backoff
	Start        meshtype.Start
	Ordered      bool
	AwaitHandler time.Duration

	tap       bool
	passer    *passer         // nil unless it is a tap that passes over event types
	until     time.Time       // from then on a queue delivers the tap's events; zero: never
	budget    *sibling.Budget // nil: only counts bound the messages that it holds
	routes    map[route]callHandler
	databases map[route]sibling.Database // of the handlers made with outbox.Once

	assigned registry.Assignment // as its runner has read it
}

// A route selects the events of one handler. Its type may be AnyType.
type route struct{ consumer, eventType string }

// A callHandler is a mesh.Handler as the engine calls it.
type callHandler func(context.Context, Call) error

// A Call is one attempt at an event. Package mesh makes the handler's Delivery from it.
type Call struct {
	Event        *event.Event
	Subscription string
	Attempt      int
	Redelivered  bool
	Note         *string // receives the handler's note
	Stopping     <-chan struct{}
	PublishedAt  time.Time // zero for a replay or a refill
}

// handler finds the handler of an event, the type's own before the consumer's AnyType.
func (s *plan) handler(e *event.Event) (callHandler, bool) {
	if h, ok := s.routes[route{e.Consumer, e.Type}]; ok {
		return h, true
	}
	h, ok := s.routes[route{e.Consumer, event.AnyType}]
	return h, ok
}

func (s *plan) consumers() []string {
	var coded []string
	for r := range s.routes {
		coded = append(coded, r.consumer)
	}
	return s.assigned.Apply(coded)
}
