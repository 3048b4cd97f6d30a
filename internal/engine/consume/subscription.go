package consume

import (
	"cmp"
	"context"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/readers"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A Subscription is the merged and validated form of all mesh.Subscription values of one name, with the defaults filled
// in.
type Subscription struct {
	Name, Title  string
	MaxRetries   int
	RetryFor     time.Duration
	Concurrency  int
	Limit        meshtype.Limit
	Timeout      time.Duration
	AckWait      time.Duration
	Backoff      event.Backoff
	Start        meshtype.Start
	Unordered    bool // what the code says
	AwaitHandler time.Duration

	Ordered  bool // what applies
	orderSet bool // by an operator

	SetsConcurrency bool // Concurrency is not a default
	SetsAckWait     bool
	AnyDatabase     bool
	FairBy          string
	Batches         *Batches // nil unless a handler takes batches

	Sources    map[string]string // by consumer of a tap: the consumer whose events it gets
	Budget     *sibling.Budget   // shared memory limit; nil if only message counts bound the runner
	Routes     map[Route]Handler
	Databases  map[Route]sibling.Database // the database of each handler made with outbox.Handle
	Topics     map[Route]From             // the subscribed topics, each with its start
	ReadModels map[string]ReadModel       // by consumer
	Build      *readers.Build             // the shapes of the handlers' payloads; may be nil

	OnExhausted map[Route]Handler // nil unless a handler has such a function

	assigned registry.Assignment // operators' changes to the subscription, as last read

	members           map[Route]*shareMember // of the handlers that take turns on their pool
	sharedConnections int                    // the size of their share at the start
}

// A Route selects the events of one handler. Its type may be AnyType.
type Route struct{ Consumer, EventType string }

// A Handler is a mesh.Handler as the engine calls it.
type Handler func(context.Context, Call) error

// A Call describes one attempt to handle an event. Package mesh builds the handler's Delivery from it.
type Call struct {
	Log          *zerolog.Logger // of the subscription
	Event        *event.Event
	Subscription string
	Attempt      int
	MaxAttempts  int
	Redelivered  bool
	Note         *string // receives the text given to mesh.Delivery.Note
	Stopping     <-chan struct{}
	Held         sibling.HeldEvent
	PublishedAt  time.Time // zero for a replay or a refill
	Clock        interface{ Now() time.Time }
}

// Handler returns the handler for an event. A handler for the exact type takes precedence over the consumer's handler
// for AnyType.
func (s *Subscription) Handler(e *event.Event) (Handler, bool) {
	if h, ok := s.Routes[Route{e.Consumer, e.Type}]; ok {
		return h, true
	}
	h, ok := s.Routes[Route{e.Consumer, event.AnyType}]
	return h, ok
}

// Consumers returns the sorted consumers of the subscription, after the moves that operators have made.
func (s *Subscription) Consumers() []string {
	var coded []string
	for r := range s.Routes {
		coded = append(coded, r.Consumer)
	}
	return s.assigned.Apply(coded)
}

// database returns the database of the event's handler, or nil if the handler was not made with outbox.Handle.
func (s *Subscription) database(e *event.Event) sibling.Database {
	if s.Databases == nil {
		return nil
	}
	return s.Databases[s.route(e)]
}

// route returns the route of the event's handler, if it has one.
func (s *Subscription) route(e *event.Event) Route {
	r := Route{e.Consumer, e.Type}
	if _, own := s.Routes[r]; !own {
		r.EventType = event.AnyType
	}
	return r
}

// retries returns the retry limit for an event. The event's own MaxRetries overrides the subscription's.
func (s *Subscription) retries(e *event.Event) int {
	return max(cmp.Or(e.MaxRetries, s.MaxRetries), 0)
}
