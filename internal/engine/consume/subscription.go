package consume

import (
	"cmp"
	"time"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/engine/registry"
	"jetmesh/mesh"
)

// A Subscription is the merged and validated form of all mesh.Subscription values of one name, with the defaults filled
// in.
type Subscription struct {
	Name, Title  string
	MaxRetries   int
	RetryFor     time.Duration
	Concurrency  int
	Limit        mesh.Limit
	Timeout      time.Duration
	AckWait      time.Duration
	Backoff      mesh.Backoff
	Start        mesh.Start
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
	Budget     *Budget           // shared memory limit; nil if only message counts bound the runner
	Routes     map[Route]Handler
	Databases  map[Route]handlerdb.Database // the database of each handler made with outbox.Handle
	Topics     map[Route]From               // the subscribed topics, each with its start
	ReadModels map[string]ReadModel         // by consumer
	Build      *readers.Build               // the shapes of the handlers' payloads; may be nil

	OnExhausted map[Route]Handler // nil unless a handler has such a function

	assigned registry.Assignment // operators' changes to the subscription, as last read

	members           map[Route]*shareMember // of the handlers that take turns on their pool
	sharedConnections int                    // the size of their share at the start
}

// A Route selects the events of one handler. Its type may be AnyType.
type Route struct{ Consumer, EventType string }

// Handler returns the handler for an event. A handler for the exact type takes precedence over the consumer's handler
// for AnyType.
func (s *Subscription) Handler(e *mesh.Event) (Handler, bool) {
	if h, ok := s.Routes[Route{e.Consumer, e.Type}]; ok {
		return h, true
	}
	h, ok := s.Routes[Route{e.Consumer, mesh.AnyType}]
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
func (s *Subscription) database(e *mesh.Event) handlerdb.Database {
	if s.Databases == nil {
		return nil
	}
	return s.Databases[s.route(e)]
}

// route returns the route of the event's handler, if it has one.
func (s *Subscription) route(e *mesh.Event) Route {
	r := Route{e.Consumer, e.Type}
	if _, own := s.Routes[r]; !own {
		r.EventType = mesh.AnyType
	}
	return r
}

// retries returns the retry limit for an event. The event's own MaxRetries overrides the subscription's.
func (s *Subscription) retries(e *mesh.Event) int {
	return max(cmp.Or(e.MaxRetries, s.MaxRetries), 0)
}
