package service

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// Handlers runs the subscriptions of a mesh, for a program that makes its own connection and does without [Run]:
//
//	m.Handle(subscriptions...)
//	err := service.HandlersOf(m).Run(ctx)
//
// Its methods are safe for concurrent use.
type Handlers struct{ engine *engine.Engine }

// HandlersOf returns the handlers of a mesh. Each call returns the same ones.
func HandlersOf(m *mesh.Mesh) Handlers { return Handlers{engine.Of(m)} }

// Run verifies the topology, binds or creates each subscription's durable, and runs the handlers until ctx ends. It
// then drains: it stops fetching, gives running handlers up to DrainTimeout on a detached context, stores their
// outcomes, acks, and returns nil. An interrupted handler does not count as an attempt; its event is redelivered.
//
// Run returns an error if a setting, the topology or a durable is invalid, a [*mesh.PermissionError] if the NATS user may
// neither ack events nor store their outcomes, and [nats.ErrConnectionClosed] if the connection is closed permanently.
// It retries after other network and server failures. A mesh runs only once.
func (h Handlers) Run(ctx context.Context) error { return h.engine.Run(ctx) }

// WaitStarted waits until [Handlers.Run] has started every subscription. From then on each has its durable and is
// registered for its topics, so one that starts with new events misses none. It returns an error if Run returns first,
// or ctx ends. It may be called before Run.
func (h Handlers) WaitStarted(ctx context.Context) error { return h.engine.WaitStarted(ctx) }

// Place claims the names and consumers of subs and creates their durables, without running a handler. From then on the
// server tracks their positions. A new subscriber also subscribes to its topics. Of an existing durable, only the order changes.
func (h Handlers) Place(ctx context.Context, subs ...mesh.Subscription) error {
	return h.engine.Place(ctx, subs...)
}

// Collector returns a Prometheus collector for the mesh's subscriptions. Register it once:
//
//	prometheus.MustRegister(service.HandlersOf(m).Collector())
//
// Label values come from the registered handlers, never from events. A scrape makes one request to the server at most
// every 5 s, and a few for all dead letters at most every 30 s. It waits up to 3 s for the replies, then continues
// without them. Several meshes in one process need [prometheus.WrapRegistererWith] around their registries.
func (h Handlers) Collector() prometheus.Collector { return h.engine.Collector() }
