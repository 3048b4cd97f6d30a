package meshaccess

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// Engine returns the layers of a mesh.
func Engine(m *mesh.Mesh) engine.Layers { return Private.Layers(m) }

// Private is implemented in mesh/private.go. A parameter of type any stands for a generic type.
var Private = sibling.Mesh.(interface {
	Layers(*mesh.Mesh) engine.Layers
	// Beside returns a second mesh with the connection and settings of m, for a built-in subscription. A zero log means
	// that of m.
	Beside(m *mesh.Mesh, purpose string, log zerolog.Logger) (*mesh.Mesh, error)
	// Owns reports whether m was given a handler for this route that is no tap.
	Owns(m *mesh.Mesh, consumer, eventType string) bool

	// Check reports the invalid settings that [mesh.Mesh.Run] would report.
	Check([]mesh.Subscription) error
	// Reusable returns the subscriptions without their AtEnd functions, so that one Run after another can use them. end
	// calls those functions. FromNow then means the time of the first call, however long a Run waits.
	Reusable([]mesh.Subscription) (reusable []mesh.Subscription, end func())
	// PassesOver reports whether a subscription skips the event types that it has never handled.
	// Shapes derives what a subscription's handlers read, and what a flow or its participant writes.
	Shapes(mesh.Subscription) ([]shape.Reader, []shape.Writer)

	// InDatabase makes the handlers wait for a connection of db before their attempt begins.
	InDatabase(s mesh.Subscription, db sibling.Database) mesh.Subscription
	// Database returns the database that InDatabase has set, or nil.
	Database(mesh.Subscription) sibling.Database
	// Databases returns the database of each route that has one, or that of a task.
	Databases(mesh.Subscription) []sibling.Database
	// ReadModel returns a subscription without handlers, which Run adds to the one that owns the consumer.
	ReadModel(consumer string, model consume.ReadModel) mesh.Subscription
	// ReadModelOf returns the consumer of a subscription that ReadModel has made, or else "".
	ReadModelOf(s mesh.Subscription) string
	// Task returns a subscription without handlers, for work that Run does beside them. Two tasks cannot share a claim.
	Task(claims []string, run func(ctx context.Context, log *zerolog.Logger, started func()) error) mesh.Subscription
	IsTask(mesh.Subscription) bool
	// Within makes s share a memory budget with other subscriptions.
	Within(s mesh.Subscription, b *sibling.Budget) mesh.Subscription
	// Around wraps each handler of s.
	Around(s mesh.Subscription, wrap func(mesh.Handler) mesh.Handler) mesh.Subscription
	// OnExhausted attaches fn to the handlers of s. fn finds its [sibling.LastCall] in its context. A nil fn is reported.
	OnExhausted(s mesh.Subscription, fn mesh.Handler) mesh.Subscription
	// MaySend asks the [sibling.HeldEvent] of d.
	MaySend(ctx context.Context, d *mesh.Delivery[[]byte]) bool
	// SetWaiting tells the [sibling.HeldEvent] of d.
	SetWaiting(d *mesh.Delivery[[]byte], waiting bool)
	// BuiltIn keeps the application's middleware away from the handlers of s.
	BuiltIn(s mesh.Subscription) mesh.Subscription
	// WithShapes sets a function that gets the handlers' readers, and returns the result of Shapes.
	WithShapes(s mesh.Subscription, fn func([]shape.Reader) ([]shape.Reader, []shape.Writer)) mesh.Subscription
	// AlsoSubscribed subscribes the consumer's handler of AnyType to a published type. find returns the start; the zero
	// time means the oldest event.
	AlsoSubscribed(s mesh.Subscription, consumer, eventType string, find func(context.Context) time.Time) mesh.Subscription

	// Handler converts a handler to the engine's type.
	Handler(mesh.Handler) consume.Handler
	// TimeOf checks a consumer's start, and returns the time of [mesh.FromTime]. The other starts have the zero time.
	TimeOf(f mesh.From, consumer, eventType string) (time.Time, error)
	// TopicShape derives what a [mesh.Topic] writes. ok is false for any other value.
	TopicShape(topic any) (w shape.Writer, ok bool)

	// Seat returns the place of a *[mesh.Delivery] in its batch, or nil.
	Seat(delivery any) *gather.Seat
	// DeferDecodeError makes the handler of a *[mesh.Route] run even if the payload does not decode. Before it uses Data, that
	// handler must return the DecodeError of its *[mesh.Delivery], if there is one.
	DeferDecodeError(route any)
	DecodeError(delivery any) error
	// Now returns the time by the clock of the mesh that made a *[mesh.Delivery].
	Now(delivery any) time.Time
})
